package protoformat

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// maxDepth limits the nesting of messages.
const maxDepth = 1000

var (
	instantMicros  = logical.Time{Kind: value.TimestampTZ, Unit: time.Microsecond}
	durationMicros = logical.Time{Kind: value.Interval, Unit: time.Microsecond}
)

// AppendJSON implements [schemas.Codec].
func (c *codec) AppendJSON(b, data []byte) ([]byte, *schemas.Shape, error) {
	indexes, data, err := new(sr.ConfluentHeader).DecodeIndex(data, maxDepth)
	if err != nil || len(indexes) == 0 {
		return nil, nil, errors.New("invalid Protobuf message index")
	}
	var descriptor protoreflect.MessageDescriptor
	messages := c.file.Messages()
	for _, i := range indexes {
		if i < 0 || i >= messages.Len() {
			return nil, nil, fmt.Errorf("the schema has no message at the index %v", indexes)
		}
		descriptor = messages.Get(i)
		messages = descriptor.Messages()
	}
	if c.readsOnlyWritten && descriptor != c.written {
		return nil, nil, fmt.Errorf("%w: %s instead of %s", schemas.ErrOtherMessage, descriptor.FullName(), c.written.FullName())
	}

	m := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(data, m); err != nil {
		return nil, nil, err
	}
	return appendMessage(b, m), c.shapes[descriptor.FullName()], nil
}

func appendMessage(b []byte, m protoreflect.Message) []byte {
	descriptor := m.Descriptor()
	fields := descriptor.Fields()
	part := func(i int) protoreflect.Value { return m.Get(fields.Get(i)) }
	switch name := descriptor.FullName(); {
	case name == timestampName:
		return appendSeconds(b, instantMicros, part(0).Int(), part(1).Int())
	case name == durationName:
		return appendSeconds(b, durationMicros, part(0).Int(), part(1).Int())
	case name == timeOfDayName:
		return appendSeconds(b, durationMicros, part(0).Int()*3600+part(1).Int()*60+part(2).Int(), part(3).Int())
	case name == dateName:
		return fmt.Appendf(b, `"%04d-%02d-%02d"`, part(0).Int(), part(1).Int(), part(2).Int())
	case name == decimalName:
		return logical.AppendDecimal(b, part(0).Bytes(), part(2).Int())
	case name == "google.protobuf.Value":
		if set := m.WhichOneof(descriptor.Oneofs().Get(0)); set != nil && set.Enum() == nil {
			return appendField(b, m, set)
		}
		return append(b, "null"...)
	case isWrapper(descriptor), isJSON(descriptor):
		return appendField(b, m, fields.Get(0))
	}

	b = append(b, '{')
	for i := range fields.Len() {
		b = append(value.AppendQuoted(logical.Separate(b), string(fields.Get(i).Name())), ':')
		b = appendField(b, m, fields.Get(i))
	}
	return append(b, '}')
}

func appendSeconds(b []byte, t logical.Time, seconds, nanos int64) []byte {
	whole, wholeFits := value.MulInts(seconds, value.Second)
	micros, sumFits := value.AddInts(whole, nanos/1000)
	if !wholeFits || !sumFits {
		return fmt.Appendf(b, `"%d, which is out of range"`, seconds)
	}
	return t.Append(b, micros)
}

func appendField(b []byte, m protoreflect.Message, f protoreflect.FieldDescriptor) []byte {
	switch {
	case f.IsMap():
		return appendMap(b, f.MapValue(), m.Get(f).Map())
	case f.IsList():
		b = append(b, '[')
		list := m.Get(f).List()
		for i := range list.Len() {
			b = appendValue(logical.Separate(b), f, list.Get(i))
		}
		return append(b, ']')
	case f.HasPresence() && !m.Has(f) && !f.HasDefault():
		return append(b, "null"...)
	}
	return appendValue(b, f, m.Get(f))
}

// appendMap sorts the entries, so that equal records become equal rows.
func appendMap(b []byte, f protoreflect.FieldDescriptor, entries protoreflect.Map) []byte {
	var keys []protoreflect.MapKey
	for key := range entries.Range {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(x, y protoreflect.MapKey) int { return strings.Compare(x.String(), y.String()) })

	b = append(b, '{')
	for _, key := range keys {
		b = append(value.AppendQuoted(logical.Separate(b), key.String()), ':')
		b = appendValue(b, f, entries.Get(key))
	}
	return append(b, '}')
}

func appendValue(b []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return appendMessage(b, v.Message())
	case protoreflect.BoolKind:
		return strconv.AppendBool(b, v.Bool())
	case protoreflect.StringKind:
		return value.AppendQuoted(b, v.String())
	case protoreflect.BytesKind:
		return logical.AppendBytes(b, v.Bytes())
	case protoreflect.FloatKind:
		return logical.AppendFloat(b, v.Float(), 32)
	case protoreflect.DoubleKind:
		return logical.AppendFloat(b, v.Float(), 64)
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(b, v.Uint(), 10)
	case protoreflect.EnumKind:
		if symbol := f.Enum().Values().ByNumber(v.Enum()); symbol != nil {
			return value.AppendQuoted(b, string(symbol.Name()))
		}
		return strconv.AppendInt(b, int64(v.Enum()), 10)
	}
	return strconv.AppendInt(b, v.Int(), 10)
}
