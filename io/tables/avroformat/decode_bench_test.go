//go:build bench

package avroformat

import (
	"testing"

	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// BenchmarkAppendJSON converts an event of eight fields, which a table then decodes like any other JSON.
func BenchmarkAppendJSON(b *testing.B) {
	const schema = `{"type": "record", "name": "Event", "fields": [
		{"name": "id", "type": "long"}, {"name": "uid", "type": "long"}, {"name": "shop", "type": "string"},
		{"name": "item", "type": "long"}, {"name": "cents", "type": "long"},
		{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}},
		{"name": "url", "type": "string"}, {"name": "ts", "type": {"type": "long", "logicalType": "local-timestamp-micros"}}]}`
	c, err := compile([]schemaregistry.Schema{{Text: schema}}, schemas.Options{})
	if err != nil {
		b.Fatal(err)
	}
	data, err := c.AppendBinary(nil, `{"id":123456,"uid":23456,"shop":"shop-123","item":12345,"cents":654321,"price":123.45,`+
		`"url":"https://www.site12.example/Cat12/item/12345?utm_source=ad1&page=2","ts":"2024-03-01T00:01:02.345"}`)
	if err != nil {
		b.Fatal(err)
	}

	var object []byte
	b.ReportAllocs()
	for b.Loop() {
		object, _, err = c.AppendJSON(object[:0], data)
		if err != nil {
			b.Fatal(err)
		}
	}
}
