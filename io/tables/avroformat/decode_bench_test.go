//go:build bench

package avroformat

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
)

var eventFields = []struct {
	schema string
	column value.Type
	json   string
}{
	{`"long"`, value.BigInt.Type(), `123456`},
	{`"long"`, value.BigInt.Type(), `23456`},
	{`"string"`, value.Text.Type(), `"shop-123"`},
	{`"long"`, value.BigInt.Type(), `12345`},
	{`"long"`, value.BigInt.Type(), `654321`},
	{`{"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}`, numeric(10, 2), `123.45`},
	{`"string"`, value.Text.Type(), `"https://www.site12.example/Cat12/item/12345?utm_source=ad1&page=2"`},
	{`{"type": "long", "logicalType": "local-timestamp-micros"}`, value.Timestamp.Type(), `"2024-03-01T00:01:02.345"`},
}

// BenchmarkDecodeRecords converts an event to a row: through JSON, directly, and directly with two used columns. A wide
// event repeats the eight fields six times.
func BenchmarkDecodeRecords(b *testing.B) {
	for _, copies := range []int{1, 6} {
		var fields []testField
		var members []string
		for i, f := range slices.Repeat(eventFields, copies) {
			fields = append(fields, testField{schema: f.schema, column: &f.column, isUsed: i == 2 || i == 7})
			members = append(members, fmt.Sprintf(`"f%d":%s`, i, f.json))
		}
		c := newConverters(b, fields)
		data, err := c.codec.AppendBinary(nil, "{"+strings.Join(members, ",")+"}")
		if err != nil {
			b.Fatal(err)
		}

		run := func(name string, convert func() (value.Row, error)) {
			b.Run(fmt.Sprintf("%s of %d", name, len(fields)), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := convert(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("json", func() (value.Row, error) { return c.throughJSON(c.whole, data) })
		run("all", func() (value.Row, error) { return c.directly(c.whole, data) })
		run("two", func() (value.Row, error) { return c.directly(c.narrow, data) })
	}
}
