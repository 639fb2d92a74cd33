package protoformat

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// Shapes implements [schemas.Codec].
func (c *codec) Shapes() []*schemas.Shape { return c.roots }

// shapes has the shape of each message.
type shapes map[protoreflect.FullName]*schemas.Shape

// appendAll appends the shapes of the messages, and of those that they declare.
func (known shapes) appendAll(all []*schemas.Shape, messages protoreflect.MessageDescriptors) []*schemas.Shape {
	for i := range messages.Len() {
		m := messages.Get(i)
		if s := known.ofMessage(m); !slices.Contains(all, s) {
			all = append(all, s)
		}
		all = known.appendAll(all, m.Messages())
	}
	return all
}

func (known shapes) ofMessage(m protoreflect.MessageDescriptor) *schemas.Shape {
	name := m.FullName()
	if s := known[name]; s != nil {
		return s
	}
	s := &schemas.Shape{Name: strings.TrimPrefix(string(name), string(m.ParentFile().Package())+".")}
	known[name] = s

	switch {
	case name == timestampName || name == durationName || name == timeOfDayName || name == dateName:
		s.Kind = schemas.Time
	case name == decimalName:
		s.Kind = schemas.Decimal
	case isWrapper(m):
		*s = *known.ofValue(m.Fields().Get(0))
	case isJSON(m), name == "google.protobuf.Value":
		s.Kind = schemas.Document
	default:
		s.Kind = schemas.Record
		unset := dynamicpb.NewMessage(m)
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			s.Fields = append(s.Fields, schemas.Field{
				Name:    string(f.Name()),
				Tag:     protowire.EncodeTag(f.Number(), wireType(f.Kind())),
				Default: string(appendField(nil, unset, f)),
				Shape:   known.ofField(f),
			})
		}
	}
	return s
}

func (known shapes) ofField(f protoreflect.FieldDescriptor) *schemas.Shape {
	switch {
	case f.IsMap():
		return &schemas.Shape{Kind: schemas.Map, Name: "map", Elem: known.ofValue(f.MapValue())}
	case f.IsList():
		return &schemas.Shape{Kind: schemas.Array, Name: "repeated", Elem: known.ofValue(f)}
	}
	return known.ofValue(f)
}

func (known shapes) ofValue(f protoreflect.FieldDescriptor) *schemas.Shape {
	s := &schemas.Shape{Kind: schemas.Integer, Name: f.Kind().String()}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return known.ofMessage(f.Message())
	case protoreflect.BoolKind:
		s.Kind = schemas.Boolean
	case protoreflect.StringKind:
		s.Kind = schemas.String
	case protoreflect.BytesKind:
		s.Kind = schemas.Bytes
	case protoreflect.FloatKind:
		s.Kind = schemas.Float
	case protoreflect.DoubleKind:
		s.Kind = schemas.Double
	case protoreflect.EnumKind:
		s.Kind = schemas.Enum
		s.Symbols = map[string]string{}
		for i := range f.Enum().Values().Len() {
			number := f.Enum().Values().Get(i).Number()
			s.Symbols[strconv.Itoa(int(number))] = string(appendValue(nil, f, protoreflect.ValueOfEnum(number)))
		}
	}
	return s
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.MessageKind, protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}
