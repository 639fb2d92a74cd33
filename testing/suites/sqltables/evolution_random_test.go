package sqltables_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/lists"
)

var evolutions = flag.Uint64("evolutions", 0, "the number of random histories of schemas for each format; 0 means 12 in a thorough run and 4 otherwise")

// An evolvingField is a field in one version of a schema. Its type has the name that Avro uses.
type evolvingField struct {
	number, renames        int
	typ                    string
	isOptional, isRepeated bool
	fields                 []evolvingField
}

func (f evolvingField) name() string { return fmt.Sprintf("f%dv%d", f.number, f.renames) }

var evolvingTypes = map[string]struct{ sql, protobuf, avroDefault string }{
	"boolean": {"boolean", "BOOL", "true"}, "int": {"int", "INT32", "%d"}, "long": {"bigint", "INT64", "%d"},
	"float": {"real", "FLOAT", "%d"}, "double": {"double precision", "DOUBLE", "%d"},
	"string": {"text", "STRING", `"d%d"`}, "bytes": {"bytea", "BYTES", `"d%d"`},
}

const evolvingVersions = 6

// An evolution makes the changes that a format regards as compatible.
type evolution struct {
	*rand.Rand
	promotions map[string][]string
	lastNumber int
}

func (e *evolution) newField(depth int) evolvingField {
	e.lastNumber++
	types := []string{"boolean", "int", "long", "float", "double", "string", "bytes"}
	f := evolvingField{number: e.lastNumber, typ: types[e.IntN(len(types))], isRepeated: e.IntN(4) == 0}
	if depth < 2 && e.IntN(3) == 0 {
		f.typ = "record"
		f.fields = []evolvingField{e.newField(depth + 1), e.newField(depth + 1)}
	}
	f.isOptional = !f.isRepeated && (f.fields != nil || e.IntN(3) == 0)
	return f
}

// next drops, renames, promotes, adds and reorders fields at every depth.
func (e *evolution) next(record []evolvingField, depth int) (next []evolvingField) {
	for _, f := range record {
		if e.IntN(8) == 0 {
			continue
		}
		if e.IntN(4) == 0 {
			f.renames++
		}
		if wider := e.promotions[f.typ]; wider != nil && e.IntN(5) == 0 {
			f.typ = wider[e.IntN(len(wider))]
		}
		if f.fields != nil {
			f.fields = e.next(f.fields, depth+1)
		}
		next = append(next, f)
	}
	if next == nil || e.IntN(2) == 0 {
		next = append(next, e.newField(depth))
	}
	e.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })
	return next
}

func (e *evolution) row(record []evolvingField) fields {
	row := fields{}
	for _, f := range record {
		switch {
		case f.isRepeated:
			row[f.name()] = []any{e.value(f), e.value(f)}[:e.IntN(3)]
		case f.isOptional && e.IntN(4) == 0:
			row[f.name()] = nil
		default:
			row[f.name()] = e.value(f)
		}
	}
	return row
}

func (e *evolution) value(f evolvingField) any {
	if f.fields != nil {
		return e.row(f.fields)
	}
	n := int32(e.Uint32()) >> e.IntN(40)
	text := []string{"", "a", `\x41`, `é"`}[e.IntN(4)]
	return fields{"boolean": n < 0, "int": n, "long": int64(n), "float": float32(n) / 10, "double": float64(n) / 10, "string": text, "bytes": []byte(text)}[f.typ]
}

func evolvingColumns(record []evolvingField) string {
	return strings.Join(lists.Map(record, func(f evolvingField) string {
		typ := evolvingTypes[f.typ].sql
		if f.fields != nil {
			typ = "struct(" + evolvingColumns(f.fields) + ")"
		}
		if f.isRepeated {
			typ += "[]"
		}
		return f.name() + " " + typ
	}), ", ")
}

// evolvingAvro returns a schema whose fields have their previous name as an alias. The library sees only two schemas, so
// its reader has all other names.
func evolvingAvro(name string, record []evolvingField, isReader bool) string {
	return avroRecord(name, strings.Join(lists.Map(record, func(f evolvingField) string {
		typ := `"` + f.typ + `"`
		otherwise := strings.ReplaceAll(evolvingTypes[f.typ].avroDefault, "%d", fmt.Sprint(f.number))
		if f.fields != nil {
			typ = evolvingAvro(fmt.Sprint("R", f.number), f.fields, isReader)
		}
		if f.isRepeated {
			typ = `{"type": "array", "items": ` + typ + `}`
			otherwise = "[]"
		} else if f.isOptional {
			typ = `["null", ` + typ + `]`
			otherwise = "null"
		}
		var aliases []string
		for i := range evolvingVersions {
			if i == f.renames-1 || isReader && i != f.renames {
				aliases = append(aliases, `"`+evolvingField{number: f.number, renames: i}.name()+`"`)
			}
		}
		return fmt.Sprintf(`{"name": %q, "aliases": [%s], "type": %s, "default": %s}`, f.name(), strings.Join(aliases, ","), typ, otherwise)
	}), ","))
}

func evolvingProtobuf(name string, record []evolvingField) string {
	text := fmt.Sprintf("{name: %q ", name)
	oneofs := 0
	for _, f := range record {
		typ := "type: TYPE_" + evolvingTypes[f.typ].protobuf
		if f.fields != nil {
			text += "nested_type " + evolvingProtobuf("M"+f.name(), f.fields)
			typ = "type_name: 'M" + f.name() + "'"
		}
		if f.isRepeated {
			typ += " label: LABEL_REPEATED"
		} else if f.isOptional {
			text += "oneof_decl {name: '_" + f.name() + "'} "
			typ += fmt.Sprint(" proto3_optional: true oneof_index: ", oneofs)
			oneofs++
		}
		text += fmt.Sprintf("field {name: %q number: %d %s} ", f.name(), f.number, typ)
	}
	return text + "} "
}

// A formatLibrary registers a writer's schema. Its result encodes a row, and reads that data with the reader's schema. The
// result is nil if the reader cannot read that version.
type formatLibrary func(r *registry, writer, reader []evolvingField) func(row fields) (data []byte, read any)

func avroLibrary(r *registry, writer, reader []evolvingField) func(fields) ([]byte, any) {
	schema := evolvingAvro("Row", writer, false)
	encode := r.avro("in-value", schema)
	resolved, err := avro.Resolve(avro.MustParse(schema), avro.MustParse(evolvingAvro("Row", reader, true)))
	if err != nil {
		return nil
	}
	return func(row fields) (data []byte, read any) {
		data = encode(row)
		_, err := resolved.Decode(data[5:], &read)
		sqljob.Must(r.t, err)
		return data, read
	}
}

func protobufLibrary(r *registry, writer, reader []evolvingField) func(fields) ([]byte, any) {
	const start = "name: 'row.proto' syntax: 'proto3' message_type "
	messageOf := func(record []evolvingField) *dynamicpb.Message {
		var descriptor descriptorpb.FileDescriptorProto
		sqljob.Must(r.t, prototext.Unmarshal([]byte(start+evolvingProtobuf("Row", record)), &descriptor))
		file, err := protodesc.NewFile(&descriptor, nil)
		sqljob.Must(r.t, err)
		return dynamicpb.NewMessage(file.Messages().Get(0))
	}
	header := r.protobuf("in-value", start+evolvingProtobuf("Row", writer)) + "\x00"
	return func(row fields) ([]byte, any) {
		text, err := json.Marshal(row)
		sqljob.Must(r.t, err)
		written := messageOf(writer)
		sqljob.Must(r.t, protojson.Unmarshal(text, written))
		data, err := proto.Marshal(written)
		sqljob.Must(r.t, err)
		read := messageOf(reader)
		sqljob.Must(r.t, proto.Unmarshal(data, read))
		return append([]byte(header), data...), read
	}
}

// plainValue converts a result of either library to a value whose JSON a table reads.
func plainValue(v any) any {
	switch v := v.(type) {
	case []byte:
		return fmt.Sprintf(`\x%x`, v)
	case []any:
		return append([]any{}, lists.Map(v, plainValue)...)
	case fields:
		for name, field := range v {
			v[name] = plainValue(field)
		}
	case protoreflect.List:
		elements := []any{}
		for i := range v.Len() {
			elements = append(elements, plainValue(v.Get(i).Interface()))
		}
		return elements
	case protoreflect.Message:
		row := fields{}
		for i := range v.Descriptor().Fields().Len() {
			if f := v.Descriptor().Fields().Get(i); v.Has(f) || !f.HasPresence() {
				row[string(f.Name())] = plainValue(v.Get(f).Interface())
			}
		}
		return row
	}
	return v
}

func TestEvolvedAvroMatchesItsLibrary(t *testing.T) {
	t.Parallel()
	checkEvolutions(t, "avro", avroLibrary, map[string][]string{
		"int": {"long", "float", "double"}, "long": {"float", "double"}, "float": {"double"}, "string": {"bytes"}, "bytes": {"string"},
	})
}

func TestEvolvedProtobufMatchesItsLibrary(t *testing.T) {
	t.Parallel()
	checkEvolutions(t, "protobuf", protobufLibrary, map[string][]string{
		"boolean": {"int", "long"}, "int": {"long", "boolean"}, "string": {"bytes"}, "bytes": {"string"},
	})
}

// checkEvolutions declares a table like one version of a schema, and reads records of the earlier and later versions.
func checkEvolutions(t *testing.T, format string, library formatLibrary, promotions map[string][]string) {
	for seed := range cmp.Or(*evolutions, thorough.Size[uint64](4, 12)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			e := &evolution{Rand: rand.New(rand.NewPCG(seed, 0)), promotions: promotions}
			versions := [][]evolvingField{{e.newField(0), e.newField(0), e.newField(0), e.newField(0)}}
			for i := range evolvingVersions - 1 {
				versions = append(versions, e.next(versions[i], 0))
			}
			reader := e.IntN(len(versions))

			c, r := newCluster(t), newRegistry(t)
			var records []*kgo.Record
			for i, writer := range versions {
				convert := library(r, writer, versions[reader])
				if convert == nil && i > reader { // a later version has a wider type
					continue
				}
				for range 4 {
					data, read := convert(e.row(writer))
					want, err := json.Marshal(plainValue(read))
					sqljob.Must(t, err)
					records = append(records, &kgo.Record{Topic: "in", Value: data}, &kgo.Record{Topic: "out", Value: want})
				}
			}
			sqljob.Must(t, c.client.ProduceSync(t.Context(), records...).FirstErr())

			columns := "n bigint METADATA FROM 'offset', " + evolvingColumns(versions[reader])
			names := lists.Map(versions[reader], evolvingField.name)
			lenient := ", lenient_columns = '" + strings.Join(names, ",") + "'" // later versions remove fields
			got := rowsOf(t, c.table("t", columns, r.options(format)+lenient+", to_end = true")+"SELECT * FROM t ORDER BY n")
			sqljob.Equal(t, got, rowsOf(t, c.table("o", columns, ", to_end = true")+"SELECT * FROM o ORDER BY n"))
			sqljob.Equal(t, fmt.Sprint(strings.Count(got, "\n")), fmt.Sprint(1+len(records)/2))
		})
	}
}

// rowsOf returns the output of a script without its warnings.
func rowsOf(t *testing.T, script string) string {
	t.Helper()
	lines := strings.SplitAfter(sqljob.Run(t, script), "\n")
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "WARN") }), "")
}
