package payload

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// projectSchema returns a copy of the schema without the record fields that the Go type t lacks. When used as the
// reader schema, the result is unaffected by changes to unused columns or to Debezium's source metadata.
func projectSchema(schema *avro.Schema, t reflect.Type) (*avro.Schema, error) {
	var p schemaProjection
	root := p.projectNode(*schema.Root().ExpandReferences(), t)
	switch {
	case !p.droppedFields:
		return schema, nil
	case p.unmatchedFieldErr != nil: // a misspelled field would silently stay zero if its column were dropped
		return nil, p.unmatchedFieldErr
	}
	return root.Schema()
}

type schemaProjection struct {
	droppedFields     bool
	unmatchedFieldErr error // reports a Go field that the Avro record lacks
}

func (p *schemaProjection) projectNode(n avro.SchemaNode, t reflect.Type) avro.SchemaNode {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	n.Branches = slices.Clone(n.Branches)
	for i, branch := range n.Branches {
		n.Branches[i] = p.projectNode(branch, t)
	}
	if n.Type != "record" || t.Kind() != reflect.Struct {
		return n
	}
	wanted := avroFields(t)
	var kept []avro.SchemaField
	var names []string
	for _, f := range n.Fields {
		names = append(names, f.Name)
		i := slices.IndexFunc(wanted, func(w reflect.StructField) bool { return avroName(w) == f.Name })
		if i < 0 {
			p.droppedFields = true
			continue
		}
		// Remove fields only from the Debezium [Envelope] and its rows, not from column types. Several columns may share a
		// named Avro type but decode it into different Go types.
		if t.PkgPath() == packagePath {
			f.Type = p.projectNode(f.Type, wanted[i].Type)
		}
		kept, wanted = append(kept, f), slices.Delete(wanted, i, i+1)
	}
	if len(wanted) > 0 && t.PkgPath() != packagePath {
		p.unmatchedFieldErr = fmt.Errorf("the field %s of %v matches no field of the Avro record %s, which has %s; name its column with a tag such as `avro:\"name\"`, or exclude it with `avro:\"-\"`",
			wanted[0].Name, t, n.Name, strings.Join(names, ", "))
	}
	n.Fields = kept
	return n
}

// avroFields returns the fields of t that Avro decodes into, including those of embedded and inlined structs.
func avroFields(t reflect.Type) (fields []reflect.StructField) {
	for f := range t.Fields() {
		inner, tag := f.Type, strings.Split(f.Tag.Get("avro"), ",")
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case tag[0] == "-":
		case inner.Kind() == reflect.Struct && inner != t && (f.Anonymous && tag[0] == "" || slices.Contains(tag[1:], "inline")):
			fields = append(fields, avroFields(inner)...)
		case f.IsExported():
			fields = append(fields, f)
		}
	}
	return fields
}

func avroName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("avro"), ",")
	return cmp.Or(name, f.Name)
}
