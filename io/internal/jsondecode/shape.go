package jsondecode

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// A Shape describes how a Go type maps to JSON. It is immutable once ShapeOf returns.
type Shape struct {
	Type    reflect.Type // without pointers
	Kind    Kind
	Nilable bool
	Fields  []Field // set if Kind is Struct
	Elem    *Shape  // set if Kind is List or Map

	isTime           bool // time.Time or model.Timestamp
	isEmptyInterface bool // an empty interface
	valueBytes       int  // size of one value in bytes, including the targets of its pointers
}

// A Kind is a class of Go types that map to JSON in the same way.
type Kind uint8

const (
	Scalar      Kind = iota
	Opaque           // an interface, or a type with its own JSON methods
	Struct           // a struct
	Map              // a map
	List             // a slice or an array
	unsupported      // such as a channel
)

// A Field is a field of a struct, or of a struct that it embeds.
type Field struct {
	Name     string // in JSON
	Index    []int
	Optional bool   // a pointer, or tagged omitempty or omitzero
	Layout   string // the value of the struct tag "layout"
	*Shape
	hasNameTag bool
	foldedName string // see appendFolded
}

var (
	timeType      = reflect.TypeFor[time.Time]()
	timestampType = reflect.TypeFor[model.Timestamp]()
)

// A shapeBuilder builds the shapes of possibly recursive types.
type shapeBuilder struct {
	shapesByType                                     map[reflect.Type]*Shape
	jsonMarshalingInterface, textMarshalingInterface reflect.Type // the custom JSON and text marshaling interfaces
	err                                              error
}

// ShapeOf returns the shape of row type t, for reading or for writing.
func ShapeOf(t reflect.Type, writing bool) (*Shape, error) {
	m := shapeBuilder{shapesByType: map[reflect.Type]*Shape{}, jsonMarshalingInterface: reflect.TypeFor[json.Unmarshaler](), textMarshalingInterface: reflect.TypeFor[encoding.TextUnmarshaler]()}
	if writing {
		m.jsonMarshalingInterface, m.textMarshalingInterface = reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()
	}
	s := m.buildShape(t, t.String())
	if s.Kind == Struct && len(s.Fields) == 0 {
		return s, fmt.Errorf("%v has no field that JSON can encode; export its fields", t)
	}
	return s, m.err
}

func (m *shapeBuilder) buildShape(t reflect.Type, path string) *Shape {
	if s := m.shapesByType[t]; s != nil {
		return s
	}
	s := &Shape{valueBytes: int(t.Size())}
	for m.shapesByType[t] = s; t.Kind() == reflect.Pointer; t = t.Elem() {
		s.Nilable = true
		s.valueBytes += int(t.Elem().Size())
	}
	s.isTime = t == timeType || t == timestampType
	s.isEmptyInterface = t.Kind() == reflect.Interface && t.NumMethod() == 0
	switch s.Type = t; {
	case t.Kind() == reflect.Interface, reflect.PointerTo(t).Implements(m.jsonMarshalingInterface):
		s.Kind, s.Nilable = Opaque, s.Nilable || t != timeType
	case reflect.PointerTo(t).Implements(m.textMarshalingInterface):
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8: // base64
		s.Nilable = true
	case t.Kind() == reflect.Struct:
		s.Kind, s.Fields = Struct, omitShadowedFields(m.collectFields(t, path, nil, false, nil))
	case t.Kind() == reflect.Map:
		s.Kind, s.Nilable, s.Elem = Map, true, m.buildShape(t.Elem(), path)
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		s.Kind, s.Nilable, s.Elem = List, s.Nilable || t.Kind() == reflect.Slice, m.buildShape(t.Elem(), path)
	case slices.Contains([]reflect.Kind{reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer}, t.Kind()):
		s.Kind, m.err = unsupported, fmt.Errorf("%s has a %v, which JSON cannot represent; give the field another type, or the tag `json:\"-\"`", path, t)
	}
	return s
}

// collectFields returns the fields of struct type t. If t is embedded, the index argument is its field index path, and
// the last argument lists the struct types that enclose it.
func (m *shapeBuilder) collectFields(t reflect.Type, path string, index []int, optional bool, outer []reflect.Type) (all []Field) {
	if slices.Contains(outer, t) {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner, at, pointer := f.Type, append(slices.Clip(index), i), f.Type.Kind() == reflect.Pointer
		if pointer {
			inner = inner.Elem()
		}
		switch embedded := f.Anonymous && inner.Kind() == reflect.Struct; {
		case f.Tag.Get("json") == "-", !f.IsExported() && !embedded:
		case embedded && name == "":
			all = append(all, m.collectFields(inner, path, at, optional || pointer, append(outer, t))...)
		default:
			omitted := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
			field := Field{name, at, optional || pointer || omitted, f.Tag.Get("layout"), m.buildShape(f.Type, path+"."+f.Name), name != "", ""}
			if name == "" {
				field.Name = f.Name
			}
			field.foldedName = string(appendFolded(nil, []byte(field.Name)))
			all = append(all, field)
		}
	}
	return all
}

// omitShadowedFields omits fields that are shadowed by others with the same name.
func omitShadowedFields(all []Field) []Field {
	return slices.DeleteFunc(slices.Clone(all), func(f Field) bool {
		return slices.ContainsFunc(all, func(g Field) bool {
			return g.Name == f.Name && !slices.Equal(g.Index, f.Index) && (len(g.Index) < len(f.Index) || len(g.Index) == len(f.Index) && (g.hasNameTag || !f.hasNameTag))
		})
	})
}

// FindField returns the index of the field that matches key, exactly or else ignoring case, or -1.
func (s *Shape) FindField(key []byte) int {
	for i := range s.Fields {
		if s.Fields[i].Name == string(key) {
			return i
		}
	}
	for i := range s.Fields {
		if strings.EqualFold(s.Fields[i].Name, string(key)) {
			return i
		}
	}
	return -1
}

// FieldNames lists the JSON names of the fields.
func (s *Shape) FieldNames() string {
	names := make([]string, len(s.Fields))
	for i, f := range s.Fields {
		names[i] = f.Name
	}
	return strings.Join(names, ", ")
}

// IsObject reports whether values of this shape are encoded as JSON objects. A struct with its own JSON methods is
// assumed to be an object.
func (s *Shape) IsObject() bool {
	return s.Kind == Struct || s.Kind == Map || s.Kind == Opaque && s.Type.Kind() == reflect.Struct
}
