package payload_test

import (
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
)

// A Kafka Connect converter may include the schema alongside the payload.
func TestRowsOfDebezium(t *testing.T) {
	row := payload.DebeziumRow(payload.JSON[payload.Envelope[visit]]())
	for _, c := range []struct {
		what, value string
		want        *visit
	}{
		{"a new row", `{"op": "c", "before": null, "after": {"name": "ann", "root": "/a"}, "ts_ms": 7}`, &visit{"ann", "/a"}},
		{"a row of the snapshot", `{"op": "r", "after": {"name": "ann"}}`, &visit{Name: "ann"}},
		{"an update", `{"op": "u", "before": {"name": "ann"}, "after": {"name": "bob"}}`, &visit{Name: "bob"}},
		{"a deletion", `{"op": "d", "before": {"name": "ann"}, "after": null}`, nil},
		{"an update with a schema", `{"schema": {"type": "struct"}, "payload": {"op": "u", "after": {"name": "bob"}}}`, &visit{Name: "bob"}},
		{"a deletion with a schema", `{"schema": {"type": "struct"}, "payload": {"op": "d", "after": null}}`, nil},
		{"a tombstone", "", nil},
	} {
		r := kafkaio.Record{Key: []byte(`{"id":1}`)}
		if c.value != "" {
			r.Value = []byte(c.value)
		}
		got, err := row(t.Context(), r)
		if err != nil || got.Key != `{"id":1}` || !equal(got.Value, c.want) {
			t.Errorf("%s is read as %v: %v, %v; want %v", c.what, got.Key, got.Value, err, c.want)
		}
	}
}

// Some producers write the JSON value null for a deleted row.
func TestNullIsNoRow(t *testing.T) {
	r := kafkaio.Record{Key: []byte("ann"), Value: []byte(" null\n")}
	if row, err := payload.JSON[visit]().Row(t.Context(), r); err != nil || row.Key != "ann" || row.Value != nil {
		t.Errorf("got %v, %v", row, err)
	}
	if v, err := payload.JSON[visit]().Value(t.Context(), r); err == nil {
		t.Errorf("its value is %v", v)
	}
	if v, err := payload.JSON[*visit]().Value(t.Context(), r); err != nil || v != nil {
		t.Errorf("as a pointer, its value is %v, %v", v, err)
	}
}

func TestRecordsThatAreNoRows(t *testing.T) {
	row := payload.DebeziumRow(payload.JSON[payload.Envelope[visit]]())
	for value, say := range map[string]string{
		`{"op": "t"}`:          `value: op "t" does not refer to a single row; remove such records with transforms.Filter`,
		`{"op": "u"}`:          `value: the event has op "u" but no row after the change`,
		`{"name": "ann"}`:      `value: not a Debezium change event: it has no op`,
		`{"op": "c", "after":`: `value: unexpected end of JSON input`,
	} {
		_, err := row(t.Context(), kafkaio.Record{Topic: "visits", Offset: 17, Key: []byte("k"), Value: []byte(value)})
		wantError(t, err, "topic visits, partition 0, offset 17: ", say)
	}
	for value, say := range map[string]string{
		`{"op": "c", "after": {}}`: "key: missing from the record",
		`{"op": "t"}`:              `value: op "t" does not refer to a single row`, // Debezium gives it no key
	} {
		_, err := row(t.Context(), kafkaio.Record{Topic: "visits", Value: []byte(value)})
		wantError(t, err, "topic visits, partition 0, offset 0: ", say)
	}
}

// This is Debezium's schema for a table, without the fields that the test does not read.
func TestRowsOfDebeziumInAvro(t *testing.T) {
	format := payload.Avro[payload.Envelope[visit]](avro.MustParse(`{"type": "record", "name": "Envelope", "fields": [
		{"name": "before", "type": ["null", {"type": "record", "name": "Value", "fields": [{"name": "name", "type": "string"}, {"name": "root", "type": "string"}]}], "default": null},
		{"name": "after", "type": ["null", "Value"], "default": null},
		{"name": "op", "type": "string"}]}`))
	for _, want := range []payload.Envelope[visit]{{Op: "c", After: &visit{"ann", "/a"}}, {Op: "d", Before: &visit{"ann", "/a"}}} {
		value, err := format.Encode(want)
		if err != nil {
			t.Fatal(err)
		}
		got, err := payload.DebeziumRow(format)(t.Context(), kafkaio.Record{Key: []byte("k"), Value: value})
		if err != nil || !equal(got.Value, want.After) {
			t.Errorf("%v is read as %v, %v", want, got.Value, err)
		}
	}
}
