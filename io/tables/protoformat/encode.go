package protoformat

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/big"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
)

// AppendBinary implements [schemas.Codec]. It respells the object as Protobuf's own JSON, which the library checks.
func (c *codec) AppendBinary(b []byte, object string) (_ []byte, err error) {
	defer value.Catch(&err)
	m := dynamicpb.NewMessage(c.written)
	if err := protojson.Unmarshal(c.respellMessage(nil, "", c.written, object), m); err != nil {
		return nil, err
	}

	if len(c.indexes) == 1 && c.indexes[0] == 0 { // the first message has a short form
		b = append(b, 0)
	} else {
		b = binary.AppendVarint(b, int64(len(c.indexes)))
		for _, i := range c.indexes {
			b = binary.AppendVarint(b, int64(i))
		}
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m) // equal keys need equal bytes
}

// must returns v, or calls [value.Fail].
func must[T any](v T, err error) T {
	if err != nil {
		value.Fail("%v", err)
	}
	return v
}

// respellMessage appends a message that is part of a column, or the whole row if the column is "".
func (c *codec) respellMessage(b []byte, column string, m protoreflect.MessageDescriptor, member string) []byte {
	text := logical.Text(member)
	switch name := m.FullName(); {
	case name == timestampName:
		return instantMicros.Append(b, must(instantMicros.Parse(text)))
	case name == durationName:
		return fmt.Appendf(b, `"%ss"`, big.NewRat(must(durationMicros.Parse(text)), value.Second).FloatString(6))
	case name == timeOfDayName:
		n := must(durationMicros.Parse(text))
		return fmt.Appendf(b, `{"hours":%d,"minutes":%d,"seconds":%d,"nanos":%d}`, n/value.Hour, n/value.Minute%60, n/value.Second%60, n%value.Second*1000)
	case name == dateName:
		year, month, day := time.UnixMicro(must(logical.Days.Parse(text)) * value.Day).UTC().Date()
		return fmt.Appendf(b, `{"year":%d,"month":%d,"day":%d}`, year, month, day)
	case name == decimalName:
		_, fraction, _ := strings.Cut(text, ".")
		unscaled := must(logical.Unscaled(text, len(text), len(fraction), 0))
		return fmt.Appendf(b, `{"value":%q,"scale":%d}`, base64.StdEncoding.EncodeToString(unscaled), len(fraction))
	case isWrapper(m):
		return c.respellValue(b, column, m.Fields().Get(0), member)
	case isJSON(m), member[0] != '{':
		return append(b, member...)
	}

	b = append(b, '{')
	for key, member := range value.Members(member) {
		f := fieldOf(m, key)
		column := cmp.Or(column, key)
		if member != "null" {
			b = append(value.AppendQuoted(logical.Separate(b), f.JSONName()), ':')
			b = c.respellField(b, column, f, member)
		} else if !f.HasPresence() || f.HasDefault() {
			c.checkLostNull(column, f)
		}
	}
	return append(b, '}')
}

// checkLostNull fails unless the table accepts that a NULL in a column is written as the default of field f.
func (c *codec) checkLostNull(column string, f protoreflect.FieldDescriptor) {
	problem := fmt.Sprintf("NULL is written to field %s, which readers would see as its default, such as 0", f.Name())
	if err := c.onChange(column, true, problem, "use coalesce, make the field optional and without a default"); err != nil {
		value.Fail("%v", err)
	}
}

func fieldOf(m protoreflect.MessageDescriptor, column string) protoreflect.FieldDescriptor {
	fields := m.Fields()
	if f := fields.ByName(protoreflect.Name(column)); f != nil {
		return f
	}
	for i := range fields.Len() {
		if columnname.Fold(string(fields.Get(i).Name())) == columnname.Fold(column) {
			return fields.Get(i)
		}
	}
	value.Fail("message %s has no field %s; register a version with that field, or remove the column", m.FullName(), column)
	return nil
}

func (c *codec) respellField(b []byte, column string, f protoreflect.FieldDescriptor, member string) []byte {
	switch {
	case f.IsMap() && member[0] == '{':
		b = append(b, '{')
		for key, element := range value.Members(member) {
			b = append(value.AppendQuoted(logical.Separate(b), key), ':')
			b = c.respellValue(b, column, f.MapValue(), element)
		}
		return append(b, '}')
	case f.IsList() && member[0] == '[':
		b = append(b, '[')
		for _, element := range value.Members(member) {
			b = c.respellValue(logical.Separate(b), column, f, element)
		}
		return append(b, ']')
	}
	return c.respellValue(b, column, f, member)
}

func (c *codec) respellValue(b []byte, column string, f protoreflect.FieldDescriptor, member string) []byte {
	switch {
	case member == "null":
	case f.Message() != nil:
		return c.respellMessage(b, column, f.Message(), member)
	case f.Kind() == protoreflect.StringKind:
		return value.AppendQuoted(b, logical.Text(member))
	case f.Kind() == protoreflect.BytesKind:
		return value.AppendQuoted(b, base64.StdEncoding.EncodeToString(must(logical.ParseBytes(logical.Text(member)))))
	}
	return append(b, member...)
}
