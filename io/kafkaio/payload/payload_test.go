package payload_test

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
)

// A visit is the test value for JSON and Avro. The Protobuf tests use apipb.Mixin, which has the same fields.
type visit struct {
	Name string `json:"name" avro:"name"`
	Root string `json:"root" avro:"root"`
}

const (
	jsonSchema  = `{"type": "object"}`
	avroSchema  = `{"type": "record", "name": "visit", "fields": [{"name": "name", "type": "string"}, {"name": "root", "type": "string", "default": "/"}]}`
	protoSchema = `syntax = "proto3"; package google.protobuf; message Api {} message Method {} message Mixin { string name = 1; string root = 2; }`
)

var visits = avro.MustParse(avroSchema)

// The wire format matches that of clients in other languages.
func TestWireFormat(t *testing.T) {
	const text = `{"name":"ann","root":"/a"}`
	v, m := visit{"ann", "/a"}, &apipb.Mixin{Name: "ann", Root: "/a"}
	first := `package google.protobuf; message Mixin {}`

	t.Run("JSON", func(t *testing.T) { checkWireFormat(t, payload.JSON[visit](), v, "", text) })
	t.Run("Avro", func(t *testing.T) { checkWireFormat(t, payload.Avro[visit](visits), v, "06616e6e 042f61", "") })
	t.Run("Protobuf", func(t *testing.T) { checkWireFormat(t, payload.Protobuf[apipb.Mixin](), m, "0a03616e6e 12022f61", "") })

	t.Run("JSON with a registry", func(t *testing.T) {
		checkWireFormat(t, withRegisteredSchema(t, payload.JSON[visit](), sr.TypeJSON, jsonSchema), v, "00 00000107", text)
	})
	t.Run("Avro with a registry", func(t *testing.T) {
		checkWireFormat(t, withRegisteredSchema(t, payload.Avro[visit](visits), sr.TypeAvro, avroSchema), v, "00 00000107 06616e6e 042f61", "")
	})
	t.Run("Protobuf with a registry", func(t *testing.T) {
		checkWireFormat(t, withRegisteredSchema(t, payload.Protobuf[apipb.Mixin](), sr.TypeProtobuf, protoSchema), m, "00 00000107 0204 0a03616e6e 12022f61", "")
	})
	t.Run("Protobuf with a registry, the first message", func(t *testing.T) {
		checkWireFormat(t, withRegisteredSchema(t, payload.Protobuf[apipb.Mixin](), sr.TypeProtobuf, first), m, "00 00000107 00 0a03616e6e 12022f61", "")
	})
}

// checkWireFormat checks that v is encoded as the hexadecimal bytes argument followed by text, and that it decodes to v again.
func checkWireFormat[T any](t *testing.T, f payload.Format[T], v T, bytes, text string) {
	t.Helper()
	b, err := f.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.ReplaceAll(bytes, " ", "") + hex.EncodeToString([]byte(text))
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("%v is written as\n%s, want\n%s", v, got, want)
	}
	got, err := f.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if !equal(got, v) {
		t.Errorf("%v is read as %v", v, got)
	}
}

func equal(a, b any) bool {
	if m, ok := a.(proto.Message); ok {
		return proto.Equal(m, b.(proto.Message))
	}
	return reflect.DeepEqual(a, b)
}

func TestErrorsNameTheRecordAndTheCause(t *testing.T) {
	plain, known := payload.JSON[visit](), withRegisteredSchema(t, payload.JSON[visit](), sr.TypeJSON, jsonSchema)
	messages := withRegisteredSchema(t, payload.Protobuf[apipb.Mixin](), sr.TypeProtobuf, protoSchema)
	schema := withRegisteredSchema(t, payload.Avro[visit](visits), sr.TypeAvro, avroSchema)
	for name, c := range map[string]struct {
		decode func(r kafkaio.Record) error
		value  string
		say    []string
	}{
		"JSON with a wrong field type":        {value(t, plain), `{"name": 5}`, []string{"cannot unmarshal number"}},
		"JSON with a schema ID":               {value(t, plain), "\x00\x00\x00\x01\x07{}", []string{"zero byte", "use Format.Registered"}},
		"no schema ID":                        {value(t, known), "{}", []string{"there is no schema ID"}},
		"Avro with trailing bytes":            {value(t, schema), "\x00\x00\x00\x01\x07\x02a\x02b\x02c", []string{"2 bytes are left"}},
		"wrong Protobuf message type":         {value(t, messages), "\x00\x00\x00\x01\x07\x02\x02", []string{"the message is google.protobuf.Method, not google.protobuf.Mixin"}},
		"Protobuf message index out of range": {value(t, messages), "\x00\x00\x00\x01\x07\x02\x0e", []string{"the message is an unknown message type"}},
		"corrupt Protobuf message index":      {value(t, messages), "\x00\x00\x00\x01\x07\x08", []string{"corrupt Protobuf message index"}},
	} {
		t.Run(name, func(t *testing.T) {
			err := c.decode(kafkaio.Record{Topic: "visits", Partition: 3, Offset: 17, Value: []byte(c.value)})
			wantError(t, err, append(c.say, "topic visits, partition 3, offset 17: value: ")...)
		})
	}
	err := value(t, plain)(kafkaio.Record{Topic: "visits"})
	wantError(t, err, "offset 0: value: missing from the record")
	_, err = plain.Key(t.Context(), kafkaio.Record{Topic: "visits", Key: []byte("{")})
	wantError(t, err, "offset 0: key: unexpected end of JSON input")
}

func value[T any](t *testing.T, f payload.Format[T]) func(kafkaio.Record) error {
	return func(r kafkaio.Record) error {
		_, err := f.Value(t.Context(), r)
		return err
	}
}

func wantError(t *testing.T, err error, say ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("got no error, want one containing %q", say)
	}
	for _, s := range say {
		if !strings.Contains(err.Error(), s) {
			t.Errorf("the error is %q; it should contain %q", err, s)
		}
	}
}

// Using a schema registry adds no allocations to decoding a record.
func TestDecodingAllocatesWhatTheDecoderNeeds(t *testing.T) {
	t.Run("JSON", func(t *testing.T) {
		// The allocations of json.Unmarshal depend on the version of Go, so the baseline is the format without a registry.
		plain := payload.JSON[visit]()
		checkDecodeAllocations(t, withRegisteredSchema(t, payload.JSON[visit](), sr.TypeJSON, jsonSchema), visit{"ann", "/a"}, 5, func(b []byte) error {
			_, err := plain.Value(t.Context(), kafkaio.Record{Value: b})
			return err
		})
	})
	t.Run("Avro", func(t *testing.T) {
		checkDecodeAllocations(t, withRegisteredSchema(t, payload.Avro[visit](visits), sr.TypeAvro, avroSchema), visit{"ann", "/a"}, 5, func(b []byte) error {
			_, err := visits.Decode(b, new(visit))
			return err
		})
	})
	t.Run("Protobuf", func(t *testing.T) {
		checkDecodeAllocations(t, withRegisteredSchema(t, payload.Protobuf[apipb.Mixin](), sr.TypeProtobuf, protoSchema), &apipb.Mixin{Name: "ann", Root: "/a"}, 7, func(b []byte) error {
			return proto.Unmarshal(b, new(apipb.Mixin))
		})
	})
}

// checkDecodeAllocations checks that f allocates no more than decode, which receives the encoding of v without its header.
func checkDecodeAllocations[T any](t *testing.T, f payload.Format[T], v T, header int, decode func([]byte) error) {
	t.Helper()
	b, err := f.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	r := kafkaio.Record{Value: b}
	got := testing.AllocsPerRun(1000, func() { _, err = f.Value(t.Context(), r) })
	if err != nil {
		t.Fatal(err)
	}
	want := testing.AllocsPerRun(1000, func() { err = decode(b[header:]) })
	if err != nil {
		t.Fatal(err)
	}
	if got > want {
		t.Errorf("a value costs %v allocations, and the decoder alone %v", got, want)
	}
}

func TestMessagesOfASchema(t *testing.T) {
	names, positions := payload.MessagesOf(`
		syntax = "proto3"; // message Comment {}
		package shop.v1;
		option note = "message Text {";
		/* message Block {
		} */
		enum Size { SMALL = 0; }
		message Order {
			message Line { string message = 1; }
			oneof by { string a = 1; }
			message Payment { message Card {} }
		}
		service Shop { rpc Buy (Order) returns (Refund) {} }
		message Refund {}`)
	want := []string{"shop.v1.Order", "shop.v1.Order.Line", "shop.v1.Order.Payment", "shop.v1.Order.Payment.Card", "shop.v1.Refund"}
	if d := cmp.Diff(want, names); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([][]int{{0}, {0, 0}, {0, 1}, {0, 1, 0}, {1}}, positions); d != "" {
		t.Error(d)
	}
}

// The message indexes that precede a Protobuf message are parsed as the sr package parses them.
func FuzzPosition(f *testing.F) {
	for _, b := range []string{"", "\x00", "\x02\x04rest", "\x04\x00\x02rest", "\x08", "\x01", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		f.Add([]byte(b))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		position, rest, err := new(sr.ConfluentHeader).DecodeIndex(b, 0)
		got, same, gotErr := payload.CutMessageIndexes(b, position)
		if (err == nil) != (gotErr == nil) {
			t.Fatalf("%x: the error is %v, want %v", b, gotErr, err)
		}
		if err == nil && (!same || string(got) != string(rest)) {
			t.Errorf("%x is read as %v and %x; got remainder %x, indexes match: %v", b, position, rest, got, same)
		}
	})
}
