package avroformat

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
)

func numeric(precision, scale int) value.Type {
	return value.Type{Kind: value.Numeric, Precision: precision, Scale: scale}
}

type testField struct {
	schema string
	// column is nil if the table does not declare the field.
	column          *value.Type
	isUsed, notNull bool
}

// converters converts the records of one schema to rows, with and without a splitter.
type converters struct {
	codec         codec
	splitter      schemas.Splitter
	whole, narrow *service.Decoder
	object        []byte
	members       []string
}

func newConverters(t testing.TB, fields []testField) *converters {
	table := &script.Table{Zone: time.FixedZone("", 3600)}
	var texts []string
	var columns []schemas.Column
	for i, f := range fields {
		name := fmt.Sprint("f", i)
		texts = append(texts, fmt.Sprintf(`{"name": "%s", "type": %s}`, name, strings.ReplaceAll(f.schema, "NAME", name)))
		if f.column != nil {
			column := value.Field{Name: name, Type: *f.column}
			columns = append(columns, schemas.Column{Field: column, Position: len(columns)})
			table.Columns = append(table.Columns, column)
			table.Used = append(table.Used, f.isUsed)
			table.NotNull = append(table.NotNull, f.notNull)
		}
	}

	schema := `{"type": "record", "name": "R", "fields": [` + strings.Join(texts, ",") + `]}`
	mismatch := func(_ string, _ bool, problem, _ string) error { return errors.New(problem) }
	compiled, err := compile([]schemaregistry.Schema{{Text: schema}}, schemas.Options{Mismatch: mismatch})
	if err != nil {
		t.Fatal(schema, err)
	}
	c := &converters{codec: compiled.(codec), whole: service.NewDecoder(table), narrow: service.NewDecoder(table)}
	c.narrow.OmitsUnused = true
	c.splitter = c.codec.NewSplitter(columns, table.Zone)
	return c
}

func (c *converters) row(d *service.Decoder, cells []service.Cell, object []byte) (_ value.Row, err error) {
	defer value.Catch(&err)
	c.members, err = d.Members(c.members[:0], value.View(object))
	if err != nil {
		return "", err
	}
	return d.Row(c.members, cells, value.View(object))
}

func (c *converters) throughJSON(d *service.Decoder, data []byte) (_ value.Row, err error) {
	c.object, _, err = c.codec.AppendJSON(c.object[:0], data)
	if err != nil {
		return "", err
	}
	return c.row(d, nil, c.object)
}

var errDeclined = errors.New("the splitter declines the data")

func (c *converters) directly(d *service.Decoder, data []byte) (value.Row, error) {
	cells, rest, ok := c.splitter.Split(data)
	if !ok {
		return "", errDeclined
	}
	return c.row(d, cells, rest)
}

// check compares both conversions, and reports whether the data is valid.
func (c *converters) check(t *testing.T, fields []testField, data []byte) (isValid bool) {
	t.Helper()
	for _, d := range []*service.Decoder{c.whole, c.narrow} {
		want, wantErr := c.throughJSON(d, data)
		got, err := c.directly(d, data)
		isValid = wantErr == nil
		if err == errDeclined && !isValid {
			continue
		}
		if got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("fields %v, data %q:\ngot  %q, %v\nwant %q, %v", fields, data, string(got), err, string(want), wantErr)
		}
	}
	return isValid
}

func longs(numbers ...int64) (encodings []string) {
	for _, n := range numbers {
		encodings = append(encodings, string(binary.AppendVarint(nil, n)))
	}
	return encodings
}

func withLengths(texts ...string) (encodings []string) {
	for _, text := range texts {
		encodings = append(encodings, longs(int64(len(text)))[0]+text)
	}
	return encodings
}

func floats(size int, numbers ...float64) (encodings []string) {
	for _, f := range append(numbers, 0.1, math.Copysign(0, -1), math.NaN(), -math.NaN(), math.Inf(1), math.Inf(-1)) {
		data := binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))
		if size == 4 {
			data = binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(f)))
		}
		encodings = append(encodings, string(data))
	}
	return encodings
}

func logicalType(base, name string) string {
	return fmt.Sprintf(`{"type": "%s", "logicalType": "%s"}`, base, name)
}

var (
	integers = longs(0, -1, 7, 32767, 32768, -32768, -32769, math.MaxInt32, math.MaxInt32+1, math.MinInt32, math.MaxInt64, math.MinInt64)
	instants = longs(0, -1, 19783, 1709251262345, 1709251262345678, -719162, -719163, 2932896, 2932897, -62135596800000, -62135596800001,
		253402300799999999, 253402300800000000, math.MaxInt64, math.MinInt64)
	decimals = withLengths("", "\x00", "\x30\x39", "\xff", "\x80\x00\x00\x00\x00\x00\x00\x00", "\x7f\xff\xff\xff\xff\xff\xff\xff",
		"\x00\x80\x00\x00\x00\x00\x00\x00\x00", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xfe", "\x02\x54\x0b\xe3\xff", "\x02\x54\x0b\xe4\x00")
	texts = withLengths("", "abc", "ab  ", "äöüß", "a\"\\\n\x00", "\xff", "null", "12", " 1.50", "t", "2024-02-29", "2024-02-29T01:02:03.5",
		"2024-02-29 01:02:03Z", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", `\x0a`, `{"a":1}`, "{\"a\":\"\xff\"}")
	timeTypes = []value.Type{value.Date.Type(), value.Timestamp.Type(), value.TimestampTZ.Type()}
	numerics  = []value.Type{numeric(0, 0), numeric(10, 2), numeric(5, 1), numeric(38, 18)}
)

// samples has Avro types, each with encoded values and the types of the columns that usually read it.
var samples = []struct {
	schema  string
	values  []string
	columns []value.Type
}{
	{`"boolean"`, []string{"\x00", "\x01", "\x02"}, []value.Type{value.Bool.Type()}},
	{`"int"`, integers, []value.Type{value.SmallInt.Type(), value.Int.Type()}},
	{`"long"`, integers, []value.Type{value.BigInt.Type()}},
	{`"float"`, floats(4, math.MaxFloat32, 1e-45), []value.Type{value.Real.Type()}},
	{`"double"`, floats(8, math.MaxFloat64, 5e-324), []value.Type{value.Double.Type()}},
	{`"string"`, texts, []value.Type{value.Text.Type(), {Kind: value.Text, Precision: 3}, value.Char.Type(), value.UUID.Type()}},
	{`"bytes"`, texts, []value.Type{value.Bytea.Type()}},
	{`{"type": "string", "connect.name": "io.debezium.data.Json"}`, texts, []value.Type{value.JSON.Type()}},
	{`{"type": "enum", "name": "NAME", "symbols": ["t", "other"]}`, longs(0, 1, 2), []value.Type{value.Text.Type()}},
	{`{"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}`, decimals, numerics},
	{`{"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 20}`, decimals, numerics},
	{`{"type": "fixed", "name": "NAME", "size": 2, "logicalType": "decimal", "precision": 4}`, []string{"\x00\x07", "\xff\x00"}, numerics},
	{logicalType("int", "date"), instants, timeTypes},
	{logicalType("long", "timestamp-millis"), instants, timeTypes},
	{logicalType("long", "timestamp-nanos"), instants, timeTypes},
	{logicalType("long", "local-timestamp-micros"), instants, timeTypes},
	{logicalType("long", "time-micros"), instants, []value.Type{value.Interval.Type()}},
	{`{"type": "long", "connect.name": "io.debezium.time.MicroDuration"}`, instants, []value.Type{value.Interval.Type()}},
	{`{"type": "array", "items": "long"}`, []string{"\x00", "\x04\x02\x04\x00"}, []value.Type{value.ArrayOf(value.Int.Type())}},
	{`{"type": "record", "name": "NAME", "fields": [{"name": "a", "type": "string"}]}`, texts,
		[]value.Type{{Kind: value.Struct, Fields: []value.Field{{Name: "a", Type: value.Text.Type()}}}}},
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

// randomSchema returns some fields, and the function that generates a record of them.
func randomSchema(r *rand.Rand) (fields []testField, record func() []byte) {
	var choices [][]string
	for range 1 + r.IntN(3) {
		s := pick(r, samples)
		f := testField{schema: s.schema, isUsed: r.IntN(2) == 0, notNull: r.IntN(4) == 0}
		switch r.IntN(5) {
		case 0:
		case 1:
			f.column = new(pick(r, pick(r, samples).columns))
		default:
			f.column = new(pick(r, s.columns))
		}

		values := s.values
		if r.IntN(3) == 0 {
			f.schema = `["null", ` + s.schema + `]`
			values = []string{"\x00"}
			for _, v := range s.values {
				values = append(values, "\x02"+v)
			}
		}
		fields = append(fields, f)
		choices = append(choices, values)
	}
	return fields, func() (data []byte) {
		for _, values := range choices {
			data = append(data, pick(r, values)...)
		}
		return data
	}
}

func TestSplitRecordsGiveTheRowsAndErrorsOfTheirJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	const recordCount = 30
	schemaCount := thorough.Size(400, 2000)
	valid := 0
	for range schemaCount {
		fields, record := randomSchema(r)
		c := newConverters(t, fields)
		for range recordCount {
			data := record()
			switch r.IntN(20) {
			case 0:
				data = data[:r.IntN(len(data))]
			case 1:
				data = append(data, 0)
			case 2:
				data[r.IntN(len(data))] = byte(r.IntN(256))
			}
			if c.check(t, fields, data) {
				valid++
			}
		}
	}
	if valid < schemaCount*recordCount/5 {
		t.Errorf("only %d records are valid", valid)
	}
}

func TestOnlyASchemaThatNeedsNoResolutionIsSplit(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("t-value", 1, 1, sr.Schema{Schema: `{"type": "record", "name": "R", "fields": [{"name": "n", "type": "long"}]}`})
	client, err := sr.NewClient(sr.URLs(registry.URL()))
	if err != nil {
		t.Fatal(err)
	}
	d := schemas.Decoder{Registry: schemas.NewRegistry(client, schemas.Format(Format()), schemas.Options{})}
	data := []byte{0, 0, 0, 0, 1, 2}

	for _, c := range []struct {
		column  value.Field
		isSplit bool
	}{
		{value.Field{Name: "n", Type: value.BigInt.Type()}, true},
		{value.Field{Name: "N", Type: value.BigInt.Type()}, false},
		{value.Field{Name: "n", Type: value.Bool.Type()}, false},
	} {
		reader := &schemas.Reader{Columns: func() []schemas.Column { return []schemas.Column{{Field: c.column}} }}
		if _, err := d.JSON(t.Context(), data); err != nil {
			t.Fatal(err)
		}
		if _, err := d.Resolve(t.Context(), reader); err != nil {
			t.Fatal(err)
		}
		if _, _, isSplit := d.Split(data, reader); isSplit != c.isSplit {
			t.Errorf("column %v: Split reports %v", c.column, isSplit)
		}
	}
}

func FuzzSplitAgreesWithJSON(f *testing.F) {
	for seed := range uint64(50) {
		_, record := randomSchema(rand.New(rand.NewPCG(seed, 0)))
		f.Add(seed, record())
	}
	f.Fuzz(func(t *testing.T, seed uint64, data []byte) {
		fields, _ := randomSchema(rand.New(rand.NewPCG(seed, 0)))
		newConverters(t, fields).check(t, fields, data)
	})
}
