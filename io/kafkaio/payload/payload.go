// Package payload reads and writes the keys and values of Kafka records as JSON, Avro or
// Protobuf, with or without a schema registry.
//
// A [Format] has functions for the verbs that exist already. With [transforms.TryMap], a record that
// cannot be decoded ends the run. With a [transforms.DeadLetters], it becomes a dead
// letter:
//
//	orders := payload.JSON[Order]()
//	var bad transforms.DeadLetters[kafkaio.Record]
//	good := transforms.TryMap(records, orders.Value, bad.To())
//
// The invariant: a value is decoded with the schema that it was written with, or there is an
// error. If the registry does not answer, that is no fault of the record: the run fails, and
// goes on from its last checkpoint.
package payload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/io/kafkaio"
)

// A Format turns the bytes of a key or a value into a T, and back. It does not change, and
// many tasks can use it at once. Get one from [JSON], [Avro] or [Protobuf].
type Format[T any] struct {
	kind     sr.SchemaType
	plain    layout[T]
	bind     func(schemas []string) (layout[T], error)
	registry *registry[T] // nil if there is none
}

// A layout reads and writes values of one schema.
type layout[T any] struct {
	decode func(b []byte) (T, error)
	// encode appends v to b.
	encode func(b []byte, v T) ([]byte, error)
}

// JSON returns the format of values that [json.Unmarshal] and [json.Marshal] know.
func JSON[T any]() Format[T] {
	l := layout[T]{decodeJSON[T], func(b []byte, v T) ([]byte, error) {
		text, err := json.Marshal(v)
		if len(b) == 0 {
			return text, err
		}
		return append(b, text...), err
	}}
	return Format[T]{kind: sr.TypeJSON, plain: l, bind: func([]string) (layout[T], error) { return l, nil }}
}

func decodeJSON[T any](b []byte) (v T, err error) {
	if isNull(b) && !holdsNil(reflect.TypeFor[T]()) {
		return v, errNull // json.Unmarshal would leave v as it is
	}
	if err = json.Unmarshal(b, &v); err != nil && len(b) > 0 && b[0] == 0 {
		err = fmt.Errorf("%w: values that begin with a zero byte were written with a schema registry: use Format.Registered", err)
	}
	return v, err
}

// isNull reports whether the value of a record is the JSON value null. With a registry, that comes behind the ID of the schema.
func (f Format[T]) isNull(b []byte) bool {
	const header = 5
	if f.registry != nil && len(b) > header && b[0] == 0 {
		b = b[header:]
	}
	return f.kind == sr.TypeJSON && isNull(b)
}

// isNull reports whether b is the JSON value null. Some producers write it for "none".
func isNull(b []byte) bool { return string(bytes.TrimSpace(b)) == "null" }

// holdsNil reports whether a value of type t can say that there is none, or decodes itself.
func holdsNil(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return true
	}
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

// Avro returns the format of Avro values. The schema has the fields that T has; its tags are
// described in [avro.Schema.Decode].
//
// With a registry, a value may have been written with another version of the schema. It is
// then resolved: fields that T does not have are skipped, and fields that the value does not
// have get the default of schema. Without one, all values must have been written with schema.
func Avro[T any](schema *avro.Schema) Format[T] {
	return Format[T]{kind: sr.TypeAvro, plain: avroLayout[T](schema, schema), bind: func(schemas []string) (layout[T], error) {
		var cache avro.SchemaCache
		var written *avro.Schema
		for _, s := range schemas {
			var err error
			if written, err = cache.Parse(s); err != nil {
				return layout[T]{}, err
			}
		}
		resolved, err := avro.Resolve(written, schema)
		return avroLayout[T](resolved, written), err
	}}
}

func avroLayout[T any](read, write *avro.Schema) layout[T] {
	return layout[T]{
		func(b []byte) (v T, err error) {
			rest, err := read.Decode(b, &v)
			if err == nil && len(rest) > 0 {
				err = fmt.Errorf("%d bytes are left after the value: it was written with another schema", len(rest))
			}
			return v, err
		},
		func(b []byte, v T) ([]byte, error) { return write.AppendEncode(b, &v) },
	}
}

// Protobuf returns the format of messages of a generated type, such as *shop.Order for
// Protobuf[shop.Order]. With a registry, a message of another type is an error.
//
// Before messages are grouped, turn them into a struct of your own: generated types have
// fields that no checkpoint can store.
func Protobuf[M any, P interface {
	*M
	proto.Message
}]() Format[P] {
	l := layout[P]{
		func(b []byte) (P, error) {
			m := P(new(M))
			return m, proto.Unmarshal(b, m)
		},
		func(b []byte, m P) ([]byte, error) { return proto.MarshalOptions{}.MarshalAppend(b, m) },
	}
	return Format[P]{kind: sr.TypeProtobuf, plain: l, bind: func(schemas []string) (layout[P], error) {
		return l.within(schemas[len(schemas)-1], P(nil).ProtoReflect().Descriptor().FullName())
	}}
}

// Decode returns the value that b has. It keeps no part of b. With a registry, it asks for a
// schema that it has not seen yet, and fails if there is no answer.
func (f Format[T]) Decode(b []byte) (T, error) { return f.decode(context.Background(), b) }

func (f Format[T]) decode(ctx context.Context, b []byte) (T, error) {
	if f.registry == nil {
		return f.plain.decode(b)
	}
	return f.registry.decode(ctx, b)
}

// Encode returns the bytes of v, for the Key or the Value of a record. With a registry, they
// begin with the ID of the schema.
func (f Format[T]) Encode(v T) ([]byte, error) {
	if f.registry == nil {
		return f.plain.encode(nil, v)
	}
	return f.registry.encode(v)
}

// Value decodes the value of r. It is a function for [transforms.TryMap], with or without
// a [transforms.DeadLetters]. An error names the topic, the partition and the
// offset. A tombstone has no value, so it is an error: filter them out before, or use [Format.Row].
// So is the JSON value null, unless T is a pointer, or another type that can hold it.
func (f Format[T]) Value(ctx context.Context, r kafkaio.Record) (T, error) {
	return f.part(ctx, &r, "value", r.Value)
}

// Key decodes the key of r, as [Format.Value] does the value.
func (f Format[T]) Key(ctx context.Context, r kafkaio.Record) (T, error) {
	return f.part(ctx, &r, "key", r.Key)
}

var (
	errNone = errors.New("the record has none")
	errNull = errors.New("it is the JSON value null; decode a pointer if there may be none, or use Row, which takes it for a tombstone")
)

func (f Format[T]) part(ctx context.Context, r *kafkaio.Record, name string, b []byte) (v T, err error) {
	if err = errNone; b != nil {
		v, err = f.decode(ctx, b)
	}
	if err != nil {
		err = of(r, name, err)
	}
	return v, err
}

// of says which part of which record err is about. Inlined, it would be compiled for each type of value.
//
//go:noinline
func of(r *kafkaio.Record, part string, err error) error {
	return fmt.Errorf("topic %s, partition %d, offset %d: %s: %w", r.Topic, r.Partition, r.Offset, part, err)
}
