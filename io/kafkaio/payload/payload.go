// Package payload encodes and decodes the keys and values of Kafka records as JSON, Avro or Protobuf, with or
// without a schema registry.
//
// A [Format] is a [message.Codec] for [message.Read]. It also provides functions for [transforms.TryMap], which
// decode keys, rows of compacted topics and Debezium change events.
//
// Invariant: a value is decoded with its writer schema, or decoding fails. An unavailable registry never produces
// dead letters: the job fails and restarts from its last checkpoint.
package payload

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/message/avrocodec"
	"github.com/millrace/millrace/io/message/protocodec"
)

// A Format converts between the bytes of a key or value and a T. It is immutable and safe for concurrent use. Create
// one with [JSON], [Avro] or [Protobuf].
type Format[T any] struct {
	schemaType           sr.SchemaType
	codecWithoutRegistry schemaCodec[T]
	codecForSchemas      func(schemas []string) (schemaCodec[T], error)
	registry             *registry[T] // nil without a schema registry
	keyCanonicalizer     *keyCanonicalizer
}

type schemaCodec[T any] struct {
	decode func(b []byte) (T, error)
	// encode appends v to b.
	encode func(b []byte, v T) ([]byte, error)
}

// Avro returns the format of Avro values. The fields of schema must match those of T; see [avro.Schema.Decode] for
// struct tags.
//
// With a registry, values written with another version of the schema are resolved: fields that T lacks are skipped,
// and fields that the value lacks get their default from schema. Without a registry, all values must have been
// written with schema.
//
// If T is an [Envelope], schema may be the full schema that Debezium registers: the fields and columns that T lacks
// are skipped.
func Avro[T any](schema *avro.Schema) Format[T] {
	reader := schema
	var invalid error
	if _, ok := envelopeOf[T](); ok {
		reader, invalid = projectSchema(schema, reflect.TypeFor[T]())
	}
	resolve := func(written *avro.Schema) (schemaCodec[T], error) {
		if invalid != nil {
			return schemaCodec[T]{}, invalid
		}
		resolved, err := avro.Resolve(written, reader)
		return avroSchemaCodec[T](resolved, written), err
	}
	baseCodec := avroSchemaCodec[T](schema, schema)
	if reader != schema {
		resolved, err := resolve(schema)
		if baseCodec.decode = resolved.decode; err != nil {
			baseCodec.decode = func([]byte) (v T, _ error) { return v, err }
		}
	}
	return Format[T]{schemaType: sr.TypeAvro, codecWithoutRegistry: baseCodec, keyCanonicalizer: new(keyCanonicalizer), codecForSchemas: func(schemas []string) (schemaCodec[T], error) {
		written, err := parseAvro(schemas)
		if err != nil {
			return schemaCodec[T]{}, err
		}
		return resolve(written)
	}}
}

// parseAvro returns the last of schemas, which may refer to the earlier ones.
func parseAvro(schemas []string) (last *avro.Schema, err error) {
	var cache avro.SchemaCache
	for _, s := range schemas {
		if last, err = cache.Parse(s); err != nil {
			return nil, err
		}
	}
	return last, nil
}

func avroSchemaCodec[T any](read, write *avro.Schema) schemaCodec[T] {
	return schemaCodecOf(avrocodec.New[T](read), avrocodec.New[T](write))
}

func schemaCodecOf[T any](read, write message.Codec[T]) schemaCodec[T] {
	return schemaCodec[T]{
		func(b []byte) (v T, err error) {
			err = read.Unmarshal(context.Background(), b, &v)
			return v, err
		},
		func(b []byte, v T) ([]byte, error) {
			encoded, err := write.Marshal(v)
			if len(b) == 0 || encoded == nil { // nil is a tombstone, which has no schema ID
				return encoded, err
			}
			return append(b, encoded...), err
		},
	}
}

// Protobuf returns the format of messages of a generated type, such as *shop.Order for Protobuf[shop.Order]. With a
// registry, a message of another type is an error.
//
// A nil message is encoded as nil, which is a tombstone. A message with only default values is not a tombstone: without
// a registry, its encoding is empty but not nil.
//
// Convert messages to your own struct before grouping them, because generated types have fields that cannot be
// checkpointed.
func Protobuf[M any, P interface {
	*M
	proto.Message
}]() Format[P] {
	l := schemaCodecOf(protocodec.New[M, P](), protocodec.New[M, P]())
	l.decode = func(b []byte) (P, error) { // the codec's pointer argument would cost an allocation
		m := P(new(M))
		return m, proto.Unmarshal(b, m)
	}
	return Format[P]{schemaType: sr.TypeProtobuf, codecWithoutRegistry: l, keyCanonicalizer: new(keyCanonicalizer), codecForSchemas: func(schemas []string) (schemaCodec[P], error) {
		return l.forProtoMessage(schemas[len(schemas)-1], P(nil).ProtoReflect().Descriptor().FullName())
	}}
}

// Decode decodes b and does not retain it. With a registry, it fetches unknown schemas and fails if the registry
// does not respond.
func (f Format[T]) Decode(b []byte) (T, error) { return f.decode(context.Background(), b) }

func (f Format[T]) decode(ctx context.Context, b []byte) (T, error) {
	if f.registry == nil {
		return f.codecWithoutRegistry.decode(b)
	}
	return f.registry.decode(ctx, b)
}

// Encode encodes v as the Key or Value of a record. With a registry, the result starts with the schema ID.
func (f Format[T]) Encode(v T) ([]byte, error) {
	if f.registry == nil {
		return f.codecWithoutRegistry.encode(nil, v)
	}
	return f.registry.encode(v)
}

// Unmarshal implements [message.Codec]. A nil value, which is a tombstone, is an error.
func (f Format[T]) Unmarshal(ctx context.Context, data []byte, v *T) (err error) {
	if data == nil {
		return errTombstone
	}
	*v, err = f.decode(ctx, data)
	return err
}

// Marshal implements [message.Codec]. It is the same as [Format.Encode].
func (f Format[T]) Marshal(v T) ([]byte, error) { return f.Encode(v) }

// Value decodes the value of r, for use with [transforms.TryMap]. Errors include the topic, partition and offset. A
// tombstone is an error: filter tombstones out first, or use [Format.Row]. JSON null is also an error, unless T is a
// pointer or another nullable type.
func (f Format[T]) Value(ctx context.Context, r kafkaio.Record) (T, error) {
	return f.decodeKeyOrValue(ctx, &r, "value", r.Value)
}

// Key is like [Format.Value] for the key of r.
func (f Format[T]) Key(ctx context.Context, r kafkaio.Record) (T, error) {
	return f.decodeKeyOrValue(ctx, &r, "key", r.Key)
}

var (
	errTombstone         = errors.New("the record is a tombstone, which has no value")
	errMissingFromRecord = errors.New("missing from the record")
	errUnexpectedNull    = errors.New("unexpected JSON null; decode into a pointer, or use Row, which treats null as a tombstone")
)

func (f Format[T]) decodeKeyOrValue(ctx context.Context, r *kafkaio.Record, name string, b []byte) (v T, err error) {
	if err = errMissingFromRecord; b != nil {
		v, err = f.decode(ctx, b)
	}
	if err != nil {
		err = recordError(r, name, err)
	}
	return v, err
}

// recordError annotates err with the record's topic, partition and offset, and with the invalid part (key or value). It
// is not inlined, to avoid compiling a copy for each value type.
//
//go:noinline
func recordError(r *kafkaio.Record, part string, err error) error {
	return fmt.Errorf("topic %s, partition %d, offset %d: %s: %w", r.Topic, r.Partition, r.Offset, part, err)
}
