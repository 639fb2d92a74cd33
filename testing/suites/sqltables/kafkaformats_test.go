package sqltables_test

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

type fields = map[string]any

type registry struct {
	*srfake.Registry
	t        *testing.T
	versions map[string]int
	lastID   int
}

func newRegistry(t *testing.T, opts ...srfake.Option) *registry {
	r := &registry{Registry: srfake.New(opts...), t: t, versions: map[string]int{}}
	t.Cleanup(r.Close)
	return r
}

func (r *registry) options(format string) string {
	return fmt.Sprintf(", format = '%s', registry_url = '%s'", format, r.URL())
}

// add registers the next version of a subject, and returns the header of its data.
func (r *registry) add(subject string, s sr.Schema) string {
	r.lastID++
	r.versions[subject]++
	r.SeedSchema(subject, r.versions[subject], r.lastID, s)
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(r.lastID)))
}

// avro registers a schema, and returns the function that encodes its values with the Avro library.
func (r *registry) avro(subject, schema string) func(v any) []byte {
	header := r.add(subject, sr.Schema{Schema: schema})
	parsed := avro.MustParse(schema)
	return func(v any) []byte {
		data, err := parsed.AppendEncode([]byte(header), v)
		sqljob.Must(r.t, err)
		return data
	}
}

// protobuf registers a file, given the text of its descriptor.
func (r *registry) protobuf(subject, descriptor string, references ...sr.SchemaReference) (header string) {
	var file descriptorpb.FileDescriptorProto
	sqljob.Must(r.t, prototext.Unmarshal([]byte(descriptor), &file))
	data, err := proto.Marshal(&file)
	sqljob.Must(r.t, err)
	return r.add(subject, sr.Schema{Schema: base64.StdEncoding.EncodeToString(data), Type: sr.TypeProtobuf, References: references})
}

func avroRecord(name, fields string) string {
	return `{"type": "record", "name": "` + name + `", "fields": [` + fields + `]}`
}

func (c *cluster) send(key, value []byte) {
	c.sendRecord(&kgo.Record{Key: key, Value: value})
}

func (c *cluster) sendRecord(r *kgo.Record) {
	r.Topic = "in"
	sqljob.Must(c.t, c.client.ProduceSync(context.Background(), r).FirstErr())
}

// firstOutput returns the first record of the topic "out".
func (c *cluster) firstOutput() *kgo.Record {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.brokers), kgo.ConsumeTopics("out"))
	sqljob.Must(c.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fetches := consumer.PollRecords(ctx, 1)
	sqljob.Must(c.t, fetches.Err())
	return fetches.Records()[0]
}

// A typeCase is a field, the type of its column, its encoded value, and the text of the column.
type typeCase[V any] struct {
	schema, column string
	value          V
	want           string
}

// columnsOf returns the declarations of the columns c0, c1 and so on, and the output of selecting their row.
func columnsOf[V any](cases []typeCase[V]) (columns, output string) {
	var declarations, names, texts []string
	for i, c := range cases {
		names = append(names, fmt.Sprint("c", i))
		declarations = append(declarations, names[i]+" "+c.column)
		if strings.ContainsAny(c.want, `,"`) {
			c.want = `"` + strings.ReplaceAll(c.want, `"`, `""`) + `"`
		}
		texts = append(texts, c.want)
	}
	return strings.Join(declarations, ", "), strings.Join(names, ",") + "\n" + strings.Join(texts, ",") + "\n"
}

func TestAvroTypesAreReadAndWritten(t *testing.T) {
	t.Parallel()
	huge, _ := new(big.Rat).SetString("-123456789012345678901234567890.12")
	cases := []typeCase[any]{
		{`"boolean"`, "boolean", true, "true"},
		{`"long"`, "bigint", int64(math.MinInt64), "-9223372036854775808"},
		{`"float"`, "real", float32(0.1), "0.1"},
		{`"double"`, "double precision", math.Inf(-1), "-Infinity"},
		{`"string"`, "text", "é\t", "é\t"},
		{`"bytes"`, "bytea", []byte{0, 0xff}, `\x00ff`},
		{`{"type": "enum", "name": "Color", "symbols": ["RED", "BLUE"]}`, "text", "BLUE", "BLUE"},
		{`["null", "Color"]`, "text", "RED", "RED"},
		{`["null", "long"]`, "bigint", nil, ""},
		{`["null", "string", "double", "long"]`, "jsonb", int64(1<<53 + 1), "9007199254740993"},
		{`[{"type": "int", "logicalType": "date"}, "null"]`, "date", -1, "1969-12-31"},
		{`{"type": "int", "logicalType": "time-millis"}`, "time", 3_600_001, "01:00:00.001"},
		{`{"type": "long", "logicalType": "timestamp-millis"}`, "timestamptz", -1, "1970-01-01 00:59:59.999+01"},
		{`{"type": "long", "logicalType": "local-timestamp-nanos"}`, "timestamp", 1000, "1970-01-01 00:00:00.000001"},
		{`{"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 4}`, "numeric", big.NewRat(-5, 1000), "-0.0050"},
		{`{"type": "fixed", "name": "D", "size": 16, "logicalType": "decimal", "precision": 38, "scale": 2}`, "numeric", huge, huge.FloatString(2)},
		{`{"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}`, "uuid", [16]byte{15: 1}, "00000000-0000-0000-0000-000000000001"},
		{`{"type": "array", "items": ["null", "int"]}`, "int[]", []any{1, nil}, "{1,NULL}"},
		{`{"type": "map", "values": "long"}`, "jsonb", fields{"a": 1}, `{"a": 1}`},
		{avroRecord("shop.Link", `{"name": "n", "type": "int"}, {"name": "next", "type": ["null", "Link"]}`), "struct(n int, next jsonb)",
			fields{"n": 1, "next": fields{"n": 2, "next": nil}}, `{"n": 1, "next": {"n": 2, "next": null}}`},
	}
	schemaFields := []string{`{"name": "absent", "type": {"type": "int", "logicalType": "date"}, "default": 7}`}
	record := fields{"absent": 7}
	for i, c := range cases {
		schemaFields = append(schemaFields, fmt.Sprintf(`{"name": "c%d", "type": %s}`, i, c.schema))
		record[fmt.Sprint("c", i)] = c.value
	}
	c, r := newCluster(t), newRegistry(t)
	data := r.avro("out-value", avroRecord("All", strings.Join(schemaFields, ",")))(record)
	c.send(nil, data)

	columns, want := columnsOf(cases)
	tables := "SET timezone = 'Europe/Berlin';" + c.table("t", columns, r.options("avro")+", to_end = true") + c.table("o", columns, r.options("avro"))
	sqljob.Equal(t, sqljob.Run(t, tables+"SELECT * FROM t"), want)
	sqljob.Run(t, tables+"INSERT INTO o SELECT * FROM t")
	sqljob.Equal(t, fmt.Sprintf("%x", c.firstOutput().Value), fmt.Sprintf("%x", data))
}

func TestAvroSchemasEvolveAcrossARestart(t *testing.T) {
	t.Setenv("REGISTRY_PASSWORD", secret)
	c, dir := newCluster(t), t.TempDir()
	r := newRegistry(t, srfake.WithAuth("Basic "+base64.StdEncoding.EncodeToString([]byte("job:"+secret))))
	script := c.table("t", "id bigint PRIMARY KEY, cents bigint, note text", r.options("avro")+", lenient_columns = 'note', registry_user = 'job', registry_password = env('REGISTRY_PASSWORD')") +
		"CREATE MATERIALIZED VIEW v AS SELECT id / 100 AS k, sum(cents) AS cents, max(note) AS note FROM t GROUP BY 1"

	key := r.avro("in-key", avroRecord("Key", `{"name": "id", "type": "int"}`))
	first := r.avro("in-value", avroRecord("Order", `{"name": "cents", "type": "int"}`))
	c.send(key(fields{"id": 1}), first(fields{"cents": 1}))
	c.send([]byte("2"), first(fields{"cents": 2}))
	job := sqljob.Serve(t, script, dir)
	job.AwaitRow("v/0", `{"k":0,"cents":3,"note":null}`)
	job.StopAndCheckSecret(secret, dir)

	// The key has another schema, a field is renamed, and a new field has a type from another subject.
	r.add("note", sr.Schema{Schema: `{"type": "enum", "name": "shop.Note", "symbols": ["a", "b"]}`})
	second := r.add("in-value", sr.Schema{
		Schema:     avroRecord("Order", `{"name": "note", "type": "shop.Note"}, {"name": "amount", "aliases": ["cents"], "type": "long"}`),
		References: []sr.SchemaReference{{Name: "shop.Note", Subject: "note", Version: 1}},
	})
	newKey := r.avro("in-key", `"long"`)
	c.send(newKey(1), nil)
	c.send(newKey(3), binary.AppendVarint([]byte(second+"\x02"), 40))
	sqljob.Serve(t, script, dir).AwaitRow("v/0", `{"k":0,"cents":42,"note":"b"}`)
}

func TestARegistryOutageSkipsNothing(t *testing.T) {
	t.Parallel()
	c, r, dir := newCluster(t), newRegistry(t), t.TempDir()
	var status atomic.Int32
	r.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		code := int(status.Load())
		if code != 0 {
			w.WriteHeader(code)
		}
		return code != 0
	})
	encode := r.avro("in-value", avroRecord("R", `{"name": "n", "type": "int"}`))
	valid := encode(fields{"n": 1})
	for _, data := range []string{string(valid), `{"n": 1}`, string(valid[:5]), string(valid) + "x", r.add("other", sr.Schema{Schema: "{}", Type: sr.TypeJSON}), string(valid)} {
		c.send(nil, []byte(data))
	}

	script := c.table("t", "n int", r.options("avro")+", on_error = 'skip'") + "CREATE MATERIALIZED VIEW v AS SELECT n AS k, sum(n) AS n FROM t GROUP BY 1"
	for _, code := range []int32{http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusNotFound} {
		status.Store(code)
		job := sqljob.Serve(t, script, dir)
		job.AwaitOutput("schema registry request failed")
		job.Kill()
		sqljob.Lacks(t, job.Output(), "a row is skipped")
	}
	status.Store(0)
	job := sqljob.Serve(t, script, dir)
	job.AwaitRow("v/1", `{"k":1,"n":2}`)
	sqljob.Contains(t, job.Output(), "total=4")
}

func TestAvroUpsertsOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	encode := r.avro("out-value", avroRecord("R", `{"name": "id", "type": "int"}, {"name": "v", "type": "long"}`))
	key := r.avro("out-key", `"int"`)
	r.avro("out-key", `"long"`)
	c.send(key(1), encode(fields{"id": 1, "v": 1}))
	c.send(key(2), encode(fields{"id": 2, "v": 2}))
	c.send(key(1), nil)

	const columns = "id int PRIMARY KEY, v bigint, at timestamptz METADATA FROM 'timestamp'"
	options := r.options("avro") + ", to_end = true"
	sqljob.Run(t, c.table("t", columns, options)+c.table("o", columns, options)+"INSERT INTO o SELECT id, 2 * v, timestamptz '2200-01-01' FROM t",
		"-runner", "kafka", "-brokers", c.brokers, "-app", "avro", "-key-groups", "2")
	sqljob.Equal(t, sqljob.Run(t, c.table("o", columns, options)+"SELECT * FROM o"), "id,v,at\n2,4,2200-01-01 00:00:00+00\n")
	sqljob.Equal(t, string(c.firstOutput().Key[:5]), string(key(1)[:5]))
}

// Kafka Connect registers such a schema for an optional key.
func TestAnAvroKeyIsANullablePrimitive(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	key := r.avro("out-key", `["null", "long"]`)(int64(5))
	c.send(key, r.avro("out-value", avroRecord("Row", `{"name": "id", "type": "long"}`))(fields{"id": 5}))
	tables := c.table("t", "id bigint PRIMARY KEY", r.options("avro")+", to_end = true") + c.table("o", "id bigint PRIMARY KEY", r.options("avro"))
	sqljob.Run(t, tables+"INSERT INTO o SELECT * FROM t")
	sqljob.Equal(t, fmt.Sprintf("%x", c.firstOutput().Key), fmt.Sprintf("%x", key))
}

func TestRowsThatDoNotMatchTheSubject(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	r.avro("out-value", avroRecord("R", `{"name": "n", "type": {"type": "bytes", "logicalType": "decimal", "precision": 3, "scale": 1}}`))
	insert := func(columns, options, row string) string {
		return c.table("o", columns, r.options("avro")+options) + "INSERT INTO o VALUES (" + row + ")"
	}
	sqljob.Start(t, insert("n numeric", "", "1.25")).Fails("field n", "numeric(3,1)")
	sqljob.Start(t, insert("n numeric", "", "NULL")).Fails("null is not a valid Avro bytes")
	sqljob.Start(t, insert("n int, m int", "", "1, 2")).Fails("record R has no field m")
	sqljob.Start(t, insert("n int PRIMARY KEY", "", "1")).Fails(`subject "out-key" not found`, "key_format = 'plain'")
	sqljob.Run(t, insert("n numeric(3,1) PRIMARY KEY", ", key_format = 'plain'", "1.25"))
	sqljob.Equal(t, sqljob.Run(t, c.table("o", "n numeric PRIMARY KEY", r.options("avro")+", to_end = true")+"SELECT * FROM o"), "n\n1.3\n")
}

func TestProtobufTypesAreReadAndWritten(t *testing.T) {
	t.Parallel()
	// Each value is the wire type and the content of a field, or nil for an absent field.
	varint := func(n uint64) []byte { return protowire.AppendVarint([]byte{0}, n) }
	bytes := func(s string) []byte { return protowire.AppendString([]byte{2}, s) }
	cases := []typeCase[[]byte]{
		{`type: TYPE_INT32`, "int NOT NULL", nil, "0"},
		{`type: TYPE_UINT64`, "numeric", varint(math.MaxUint64), "18446744073709551615"},
		{`type: TYPE_SINT64`, "bigint", varint(3), "-2"},
		{`type: TYPE_BYTES`, "bytea", bytes("\xff"), `\xff`},
		{`type_name: "Color"`, "text", varint(1), "BLUE"},
		{`type: TYPE_INT32 label: LABEL_REPEATED`, "int[]", bytes("\x01\x02"), "{1,2}"},
		{`type_name: "C6Entry" label: LABEL_REPEATED`, "jsonb", bytes("\x0a\x01a\x10\x07"), `{"a": 7}`},
		{`type_name: ".common.Address"`, "struct(zip_code text)", bytes("\x0a\x01z"), `{"zip_code": "z"}`},
		{`type_name: "google.protobuf.Timestamp"`, "timestamptz", bytes("\x08\x01\x10\xe8\x07"), "1970-01-01 00:00:01.000001+00"},
		{`type_name: "google.protobuf.Timestamp"`, "timestamptz", nil, ""},
		{`type_name: "google.protobuf.Duration"`, "interval", bytes("\x08\x3d"), "00:01:01"},
		{`type_name: "google.protobuf.Int32Value"`, "int", bytes(""), "0"},
		{`type_name: "google.protobuf.Struct"`, "jsonb", bytes("\x0a\x07\x0a\x01a\x12\x02\x20\x01"), `{"a": true}`},
		{`type_name: "google.type.Date"`, "date", bytes("\x08\xea\x0f\x10\x02\x18\x03"), "2026-02-03"},
		{`type_name: "confluent.type.Decimal"`, "numeric", bytes("\x0a\x01\xfb\x18\x02"), "-0.05"},
		{`type: TYPE_STRING oneof_index: 0`, "text", nil, ""},
		{`type: TYPE_INT32 oneof_index: 0`, "int", varint(0), "0"},
		{`type: TYPE_INT32 oneof_index: 1 proto3_optional: true`, "int", nil, ""},
	}
	var schemaFields string
	data := []byte{2, 2} // the second message of the file
	for i, c := range cases {
		schemaFields += fmt.Sprintf("field {name: 'c%d' number: %d %s}\n", i, i+1, c.schema)
		if c.value != nil {
			data = append(protowire.AppendTag(data, protowire.Number(i+1), protowire.Type(c.value[0])), c.value[1:]...)
		}
	}
	c, r := newCluster(t), newRegistry(t)
	r.protobuf("address", `syntax: "proto3" package: "common" message_type {name: "Address" field {name: "zip_code" number: 1 type: TYPE_STRING}}`)
	header := r.protobuf("out-value", `syntax: "proto3" package: "shop"
		dependency: ["address.proto", "confluent/meta.proto", "confluent/type/decimal.proto", "google/type/date.proto", "google/protobuf/timestamp.proto",
			"google/protobuf/duration.proto", "google/protobuf/wrappers.proto", "google/protobuf/struct.proto"]
		enum_type {name: "Color" value {name: "RED" number: 0} value {name: "BLUE" number: 1}}
		message_type {name: "Other"}
		message_type {name: "All" `+schemaFields+` oneof_decl {name: "choice"} oneof_decl {name: "_c17"}
			nested_type {name: "C6Entry" options {map_entry: true}
				field {name: "key" number: 1 type: TYPE_STRING} field {name: "value" number: 2 type: TYPE_INT32}}}`,
		sr.SchemaReference{Name: "address.proto", Subject: "address", Version: 1})
	r.Intercept(func(_ http.ResponseWriter, request *http.Request) bool {
		if request.URL.Query().Get("format") != "serialized" {
			t.Errorf("%s does not ask for a descriptor", request.URL)
		}
		return false
	})
	c.send(nil, append([]byte(header), data...))

	columns, want := columnsOf(cases)
	tables := c.table("t", columns, r.options("protobuf")+", to_end = true") + c.table("o", columns, r.options("protobuf")+", message = 'shop.All'")
	sqljob.Equal(t, sqljob.Run(t, tables+"SELECT * FROM t"), want)
	sqljob.Run(t, tables+"INSERT INTO o SELECT * FROM t")
	sqljob.Equal(t, fmt.Sprintf("%x", c.firstOutput().Value), fmt.Sprintf("%x%x", header, data))

	// A schema that cannot be used is not a fault of the record.
	c.send(nil, []byte(r.add("text", sr.Schema{Schema: `syntax = "proto3"; message M {}`, Type: sr.TypeProtobuf})+"\x00"))
	sqljob.Start(t, c.table("t", columns, r.options("protobuf")+", on_error = 'skip'")+"SELECT * FROM t").Fails("offset 1", "format=serialized")
}

func TestJSONWithASchemaID(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	c.send(nil, []byte(r.add("in-value", sr.Schema{Schema: "{}", Type: sr.TypeJSON})+`{"n": 1}`))
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "n int", r.options("json")+", to_end = true")+"SELECT * FROM t"), "n\n1\n")
}

func TestARegistryWithTLSAndAToken(t *testing.T) {
	t.Setenv("REGISTRY_TOKEN", secret)
	c, r := newCluster(t), newRegistry(t, srfake.WithAuth("Bearer "+secret))
	config, caFile, certFile := sqljob.TLS(t)
	server := httptest.NewUnstartedServer(r.Handler())
	server.TLS = config
	server.StartTLS()
	defer server.Close()

	c.send(nil, r.avro("in-value", avroRecord("R", `{"name": "n", "type": "int"}`))(fields{"n": 1}))
	options := fmt.Sprintf(", to_end = true, format = 'avro', registry_url = '%s', registry_tls_ca = '%s', registry_tls_cert = '%s', registry_token = env('REGISTRY_TOKEN')", server.URL, caFile, certFile)
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "n int", options)+"SELECT * FROM t"), "n\n1\n")
}

func TestRegistryOptions(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	for options, want := range map[string]string{
		", format = 'avro'": "needs the option registry_url",
		", subject = 's'":   "no effect without registry_url",
		r.options("avro") + ", registry_user = 'job'":                    "needs the option registry_password",
		r.options("avro") + ", registry_tls_ca = 'system'":               "must start with https",
		r.options("avro") + ", registry_token = '" + secret + "'":        "is a secret",
		strings.Replace(r.options("avro"), "//", "//job:"+secret+"@", 1): "must not have credentials",
	} {
		sqljob.Lacks(t, sqljob.Start(t, c.table("t", "n int", options)+"SELECT * FROM t").Fails(want).Output(), secret)
	}
}
