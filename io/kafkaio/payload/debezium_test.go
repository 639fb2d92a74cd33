package payload_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
)

const unavailable = "__debezium_unavailable_value"

type article struct {
	Title  string            `json:"title"`
	Body   string            `json:"body,omitempty"`
	Note   *string           `json:"note"`
	Image  []byte            `json:"image,omitempty"`
	Tags   []string          `json:"tags,omitempty"`
	Pages  [][]byte          `json:"pages,omitempty"`
	Counts []int32           `json:"counts,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	Doc    json.RawMessage   `json:"doc,omitempty"`
}

// toastable returns, for each column, a stored value and the placeholder that Debezium sends for an unchanged value of
// that type.
func toastable() map[string][2]any {
	return map[string][2]any{
		"body": {"long", unavailable}, "note": {"long", unavailable}, "doc": {`{"a":1}`, unavailable},
		"image": {[]byte("long"), []byte(unavailable)}, "tags": {[]string{"a"}, []string{unavailable}},
		"pages": {[][]byte{{1}}, [][]byte{[]byte(unavailable)}}, "counts": {[]int{1}, []rune(unavailable)},
		"labels": {map[string]string{"a": "b"}, map[string]string{unavailable: unavailable}},
	}
}

func changeOf(op string, before, after map[string]any) kafkaio.Record {
	value, _ := json.Marshal(map[string]any{"op": op, "before": before, "after": after})
	return kafkaio.Record{Key: []byte("1"), Value: value}
}

func TestOnlyAPartialRowMayHaveAPlaceholder(t *testing.T) {
	format := payload.JSON[payload.Envelope[article]]()
	row := payload.DebeziumRow(format)
	for column, v := range toastable() {
		stored, update := map[string]any{"title": "a", column: v[0]}, map[string]any{"title": "a", column: v[1]}
		for _, before := range []map[string]any{nil, {"title": "a", column: nil}, update} {
			change := changeOf("u", before, update)
			_, err := row(t.Context(), change)
			wantError(t, err, "unchanged TOAST", "payload.DebeziumPartialRow")

			sent, _ := format.Value(t.Context(), change)
			if got, err := payload.DebeziumPartialRow(format)(t.Context(), change); err != nil || !equal(got.Value, sent.After) {
				t.Errorf("%s: got %v, %v", column, got.Value, err)
			}
		}
		want, _ := row(t.Context(), changeOf("c", nil, stored))
		if got, err := row(t.Context(), changeOf("u", stored, update)); err != nil || !equal(got, want) {
			t.Errorf("%s with the full row before: got %v, %v", column, got.Value, err)
		}
	}
}

// envelopeSchema returns a schema like those that Debezium registers through Confluent's Avro converter.
func envelopeSchema(moreColumns, moreSource string) string {
	return fmt.Sprintf(`{"type":"record","name":"Envelope","namespace":"db.public.visits","connect.name":"db.public.visits.Envelope","connect.version":2,"fields":[
		{"name":"before","default":null,"type":["null",{"type":"record","name":"Value","connect.name":"db.public.visits.Value","fields":[
			{"name":"id","type":{"type":"int","connect.default":0},"default":0}, %s
			{"name":"name","type":["null","string"],"default":null},
			{"name":"root","type":[{"type":"string","connect.default":"/"},"null"],"default":"/"},
			{"name":"at","type":["null",{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}],"default":null}]}]},
		{"name":"after","type":["null","Value"],"default":null},
		{"name":"source","type":{"type":"record","name":"Source","namespace":"io.debezium.connector.postgresql","fields":[%s {"name":"version","type":"string"}]}},
		{"name":"transaction","type":["null",{"type":"record","name":"block","namespace":"event","fields":[{"name":"id","type":"string"}]}],"default":null},
		{"name":"op","type":"string"},
		{"name":"ts_ms","type":["null","long"],"default":null}]}`, moreColumns, moreSource)
}

func TestTheAvroSchemaThatDebeziumRegisters(t *testing.T) {
	older, current := envelopeSchema("", ""), envelopeSchema(`{"name":"unused","type":"long"},`, `{"name":"lsn","type":"long"},`)
	fake, client := schemaRegistry(t)
	fake.SeedSchema("visits-value", 1, 1, sr.Schema{Schema: older})
	fake.SeedSchema("visits-value", 2, 2, sr.Schema{Schema: current})
	plain := payload.Avro[payload.Envelope[visit]](avro.MustParse(current))
	known, err := plain.Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	encode := func(header, schema string) []byte {
		b, err := avro.MustParse(schema).AppendEncode([]byte(header), map[string]any{
			"op": "c", "after": map[string]any{"id": 1, "unused": 2, "name": nil, "root": "/a"}, "source": map[string]any{"version": "3", "lsn": 4},
		})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for i, c := range []struct {
		format payload.Format[payload.Envelope[visit]]
		value  []byte
	}{{plain, encode("", current)}, {known, encode("\x00\x00\x00\x00\x02", current)}, {known, encode("\x00\x00\x00\x00\x01", older)}} {
		got, err := payload.DebeziumRow(c.format)(t.Context(), kafkaio.Record{Key: []byte("k"), Value: c.value})
		if err != nil || !equal(got.Value, &visit{Root: "/a"}) {
			t.Errorf("case %d: got %v, %v", i, got.Value, err)
		}
	}
	_, err = payload.Avro[payload.Envelope[Customer]](avro.MustParse(current)).Decode(encode("", current))
	wantError(t, err, "field Name of payload_test.Customer matches no field", "id, unused, name")
}

func avroKey(fields string) sr.Schema {
	return sr.Schema{Schema: `{"type":"record","name":"Key","fields":[` + fields + `]}`}
}

func TestANewKeySchemaKeepsTheKeyOfARow(t *testing.T) {
	const a, b, region = `{"name":"a","type":"int"}`, `{"name":"b","type":"int"}`, `{"name":"region","type":"int","default":0}`
	const v1, v2 = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02"
	proto := func(text string) sr.Schema { return sr.Schema{Type: sr.TypeProtobuf, Schema: text} }
	for name, c := range map[string]struct {
		old, new  sr.Schema
		key, want string
	}{
		"widened and renamed": {avroKey(a), avroKey(`{"name":"id","type":"long"}`), v2 + "\x02", v1 + "\x02"},
		"reordered":           {avroKey(a + "," + b), avroKey(b + "," + a), v2 + "\x04\x02", v1 + "\x02\x04"},
		"nullable":            {avroKey(a), avroKey(`{"name":"a","type":["null","int"]}`), v2 + "\x02\x06", v1 + "\x06"},
		"added, default":      {avroKey(a), avroKey(a + "," + region), v2 + "\x02\x00", v1 + "\x02"},
		"added, another row":  {avroKey(a), avroKey(a + "," + region), v2 + "\x02\x02", v2 + "\x02\x02"},
		"stored key":          {avroKey(a), avroKey(b), v1 + "\x02", v1 + "\x02"},
		"Protobuf":            {proto("message Key {}"), proto("message Key { }"), v2 + "\x00\x08\x01", v1 + "\x00\x08\x01"},
		"JSON Schema":         {sr.Schema{Type: sr.TypeJSON, Schema: "{}"}, sr.Schema{Type: sr.TypeJSON, Schema: `{"title":"k"}`}, v2 + "{}", v1 + "{}"},
	} {
		fake, client := schemaRegistry(t)
		fake.SeedSchema("visits-value", 1, 9, sr.Schema{Schema: avroSchema})
		fake.SeedSchema("visits-key", 1, 1, c.old)
		fake.SeedSchema("visits-key", 2, 2, c.new)
		format, err := payload.Avro[visit](visits).Registered(t.Context(), client, "visits-value")
		if err != nil {
			t.Fatal(err)
		}
		ctx, _ := logged(t)
		if row, err := format.Row(ctx, kafkaio.Record{Topic: "visits", Key: []byte(c.key)}); err != nil || row.Key != c.want {
			t.Errorf("%s: got %q, %v; want %q", name, row.Key, err, c.want)
		}
		if row, err := format.WithKeys(payload.KeyOptions{SchemaID: 2}).Row(ctx, kafkaio.Record{Topic: "visits", Key: []byte(c.want)}); err != nil || row.Key != v2+c.key[len(v2):] {
			t.Errorf("%s, for a table with keys of version 2: got %q, %v", name, row.Key, err)
		}
	}
}

func TestBinaryKeysWithoutASubjectStayDistinct(t *testing.T) {
	const key = "\x00\x00\x00\x01\x07\x00\x00\x01" // an int64 that begins like a schema ID
	row, err := withRegisteredSchema(t, payload.JSON[visit](), sr.TypeJSON, jsonSchema).Row(t.Context(), kafkaio.Record{Topic: "visits", Key: []byte(key)})
	if err != nil || row.Key != key {
		t.Errorf("got %q, %v", row.Key, err)
	}
}

func TestKeysWhoseSubjectIsForbiddenMustBeDeclaredVerbatim(t *testing.T) {
	fake, client := schemaRegistry(t)
	fake.SeedSchema("visits-value", 1, 9, sr.Schema{Schema: avroSchema})
	fake.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		isKeySubject := strings.Contains(r.URL.Path, "visits-key")
		if isKeySubject {
			w.WriteHeader(http.StatusForbidden)
		}
		return isKeySubject
	})
	format, err := payload.Avro[visit](visits).Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	tombstone := kafkaio.Record{Topic: "visits", Key: []byte("\x00\x00\x00\x00\x01\x02")}
	_, err = format.Row(t.Context(), tombstone)
	wantError(t, err, "grant read access", "KeyOptions.Verbatim")
	if row, err := format.WithKeys(payload.KeyOptions{Verbatim: true}).Row(t.Context(), tombstone); err != nil || row.Key != string(tombstone.Key) {
		t.Errorf("got %q, %v", row.Key, err)
	}
}

func TestAKeySchemaChangeThatCannotBeUndoneNeedsAnOption(t *testing.T) {
	read := func(opts payload.KeyOptions, schemas ...string) (err error) {
		row := payload.DebeziumRow(payload.JSON[payload.Envelope[visit]]().WithKeys(opts))
		for _, name := range schemas {
			_, err = row(t.Context(), kafkaio.Record{Key: fmt.Appendf(nil, `{"schema":{"name":%q},"payload":{"id":1}}`, name)})
		}
		return err
	}
	wantError(t, read(payload.KeyOptions{}, "a", "b"), "under two keys", "AllowMixedSchemas")
	if err := read(payload.KeyOptions{}, "a", "a"); err != nil {
		t.Error(err)
	}
	if err := read(payload.KeyOptions{AllowMixedSchemas: true}, "a", "b"); err != nil {
		t.Error(err)
	}
}
