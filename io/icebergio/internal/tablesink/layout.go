package tablesink

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
)

// A table changes while rows are on their way to it, and maintenance removes its former schemas and partition specs.
// The ID of a removed spec can even be reused. The sink therefore relies only on the current schema, the current spec
// and its own records. A commit adapts rows to the table as it is then.

// namesPrefix, followed by the table's UUID, is the table property that holds fieldNames as JSON. The UUID makes the
// property inert in a table that copies it, whose field IDs may differ.
const namesPrefix = "millrace.field-names."

// fieldNames lists, by field ID, the names of the fields that jobs have matched to a column. It identifies a renamed
// column after the schemas with its former name are removed.
type fieldNames map[int][]string

func namesKey(t *table.Table) string { return namesPrefix + t.Metadata().TableUUID().String() }

func fieldNamesOf(t *table.Table) (fieldNames, error) {
	names := fieldNames{}
	if err := json.Unmarshal([]byte(t.Properties().Get(namesKey(t), "{}")), &names); err != nil {
		return nil, fmt.Errorf("the table property %s is damaged: %w; remove it", namesKey(t), err)
	}
	return names, nil
}

// assign records that the name belongs to columns[index], and no longer to its siblings. It reports whether that is new.
func (n fieldNames) assign(name string, columns []iceberg.NestedField, index int) bool {
	id := columns[index].ID
	if slices.Contains(n[id], name) {
		return false
	}
	for _, c := range columns {
		if i := slices.Index(n[c.ID], name); i >= 0 {
			n[c.ID] = slices.Delete(n[c.ID], i, i+1)
		}
	}
	n[id] = append(n[id], name)
	return true
}

func (n fieldNames) store(ctx context.Context, t *table.Table) error {
	value, _ := json.Marshal(n) // cannot fail
	return commitWithProperties(ctx, t.NewTransaction(), iceberg.Properties{namesKey(t): string(value)}, nil)
}

// A layout is the schema and the partition spec with which Parquet files were written.
type layout struct {
	Schema *iceberg.Schema        `json:"schema"`
	Spec   *iceberg.PartitionSpec `json:"spec"`
}

// fits reports whether files with the layout can be added to the table as they are. A nil layout is unknown.
func (l *layout) fits(t *table.Table) bool {
	if l == nil || !sameSpec(*l.Spec, t.Spec()) {
		return false
	}
	adapted, err := segmentHeader{Schema: l.Schema}.adapt(t)
	return err == nil && adapted.Schema.Equals(l.Schema)
}

func sameSpec(a, b iceberg.PartitionSpec) bool {
	if a.ID() != b.ID() || a.NumFields() != b.NumFields() {
		return false
	}
	for i, f := range a.Fields() {
		g := b.Field(i)
		if f.FieldID != g.FieldID || f.SourceID() != g.SourceID() || f.Transform.String() != g.Transform.String() {
			return false
		}
	}
	return true
}

// sameLayout reports whether two versions of a table have the same columns and the same partition spec.
func sameLayout(a, b *table.Table) bool {
	return sameSpec(a.Spec(), b.Spec()) && a.Schema().Equals(b.Schema())
}

// adapt returns the header in which each column that was dropped and added again has its new field ID. The encoding of
// the rows stays valid. A column that is only dropped keeps its ID, so readers ignore its values; see requireColumns.
func (h segmentHeader) adapt(t *table.Table) (segmentHeader, error) {
	names, err := fieldNamesOf(t)
	if err != nil {
		return h, err
	}
	fields, err := adaptFields(h.Schema.Fields(), t.Schema().Fields(), names)
	if err != nil {
		return h, err
	}
	key := slices.Clone(h.Key)
	for i, f := range h.Schema.Fields() {
		if k := slices.Index(h.Key, f.ID); k >= 0 {
			key[k] = fields[i].ID
		}
	}
	return segmentHeader{iceberg.NewSchema(0, fields...), key}, nil
}

func adaptFields(fields, columns []iceberg.NestedField, names fieldNames) ([]iceberg.NestedField, error) {
	adapted := slices.Clone(fields)
	for n, f := range fields {
		column, found := fieldWithID(columns, f.ID)
		if !found {
			column, found = successor(f, columns, adapted, names)
		}
		if !found {
			continue
		}
		t, err := adaptType(f.Type, column.Type, column.ID != f.ID, names)
		if err != nil {
			return nil, fmt.Errorf("the column %s: %w", column.Name, err)
		}
		adapted[n].Type = t
		if column.ID != f.ID {
			adapted[n].ID = column.ID
			adapted[n].Required = column.Required
		}
	}
	return adapted, nil
}

func fieldWithID(fields []iceberg.NestedField, id int) (iceberg.NestedField, bool) {
	i := slices.IndexFunc(fields, func(f iceberg.NestedField) bool { return f.ID == id })
	if i < 0 {
		return iceberg.NestedField{}, false
	}
	return fields[i], true
}

// successor returns the column that has a name of the dropped column, unless one of the other fields writes it.
func successor(dropped iceberg.NestedField, columns, fields []iceberg.NestedField, names fieldNames) (iceberg.NestedField, bool) {
	unused := slices.DeleteFunc(slices.Clone(columns), func(c iceberg.NestedField) bool {
		_, used := fieldWithID(fields, c.ID)
		return used
	})
	for _, name := range slices.Concat([]string{dropped.Name}, names[dropped.ID]) {
		if i := IndexOfField(unused, name); i >= 0 {
			return unused[i], true
		}
	}
	return iceberg.NestedField{}, false
}

// adaptType returns the type of a field for its column, which is new if replaced is set.
func adaptType(field, column iceberg.Type, replaced bool, names fieldNames) (_ iceberg.Type, err error) {
	switch c := column.(type) {
	case *iceberg.StructType:
		if f, ok := field.(*iceberg.StructType); ok {
			fields, err := adaptFields(f.FieldList, c.FieldList, names)
			return &iceberg.StructType{FieldList: fields}, err
		}
	case *iceberg.ListType:
		if f, ok := field.(*iceberg.ListType); ok {
			list := *c
			list.Element, err = adaptType(f.Element, c.Element, replaced, names)
			return &list, err
		}
	case *iceberg.MapType:
		if f, ok := field.(*iceberg.MapType); ok {
			m := *c
			m.KeyType, err = adaptType(f.KeyType, c.KeyType, replaced, names)
			if err != nil {
				return nil, err
			}
			m.ValueType, err = adaptType(f.ValueType, c.ValueType, replaced, names)
			return &m, err
		}
	default:
		if !replaced { // readers promote the type
			return field, nil
		}
		if primitiveFits(field, column) {
			return column, nil
		}
	}
	return nil, fmt.Errorf("it was dropped and added again with the type %v, but uncommitted rows have the type %v; "+
		"add it with the former type, or drop it and remove its field until the job has committed those rows", column, field)
}
