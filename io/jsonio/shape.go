package jsonio

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A shape is what JSON a type takes, as far as the checks of this package need to know. It does not change once it is made.
type shape struct {
	typ     reflect.Type // without pointers
	kind    shapeKind
	nilable bool
	fields  []field // of a structure
	elem    *shape  // of a list or a dictionary
}

type shapeKind uint8

const (
	scalar     shapeKind = iota
	anything             // an interface, or a type that converts itself
	structure            // a struct
	dictionary           // a map
	list                 // a slice or an array
	impossible           // such as a channel
)

// A field is one of a struct, or of a struct that it embeds.
type field struct {
	name             string
	index            []int
	tagged, optional bool
	*shape
}

// shapes makes the shapes of types, which may refer to themselves.
type shapes struct {
	known      map[reflect.Type]*shape
	self, text reflect.Type // the interfaces by which a type converts itself
	err        error
}

// shapeOf returns the shape of the rows t, for reading or for writing.
func shapeOf(t reflect.Type, writing bool) (*shape, error) {
	m := shapes{known: map[reflect.Type]*shape{}, self: reflect.TypeFor[json.Unmarshaler](), text: reflect.TypeFor[encoding.TextUnmarshaler]()}
	if writing {
		m.self, m.text = reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()
	}
	s := m.of(t, t.String())
	if s.kind == structure && len(s.fields) == 0 {
		return s, fmt.Errorf("%v has no field that JSON can have; begin the names of its fields with capitals", t)
	}
	return s, m.err
}

func (m *shapes) of(t reflect.Type, path string) *shape {
	if s := m.known[t]; s != nil {
		return s
	}
	s := new(shape)
	for m.known[t] = s; t.Kind() == reflect.Pointer; t = t.Elem() {
		s.nilable = true
	}
	switch s.typ = t; {
	case t.Kind() == reflect.Interface, reflect.PointerTo(t).Implements(m.self):
		s.kind, s.nilable = anything, s.nilable || t != timeType
	case reflect.PointerTo(t).Implements(m.text):
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8: // base64
		s.nilable = true
	case t.Kind() == reflect.Struct:
		s.kind, s.fields = structure, visible(m.fields(t, path, nil, false, nil))
	case t.Kind() == reflect.Map:
		s.kind, s.nilable, s.elem = dictionary, true, m.of(t.Elem(), path)
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		s.kind, s.nilable, s.elem = list, s.nilable || t.Kind() == reflect.Slice, m.of(t.Elem(), path)
	case slices.Contains([]reflect.Kind{reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer}, t.Kind()):
		s.kind, m.err = impossible, fmt.Errorf("%s has a %v, which JSON cannot hold; give the field another type, or the tag `json:\"-\"`", path, t)
	}
	return s
}

// fields returns those of t, which the structs outer embed at index.
func (m *shapes) fields(t reflect.Type, path string, index []int, optional bool, outer []reflect.Type) (all []field) {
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
			all = append(all, m.fields(inner, path, at, optional || pointer, append(outer, t))...)
		default:
			omitted := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
			one := field{name, at, name != "", optional || pointer || omitted, m.of(f.Type, path+"."+f.Name)}
			if name == "" {
				one.name = f.Name
			}
			all = append(all, one)
		}
	}
	return all
}

// visible leaves out the fields that others of the same name hide.
func visible(all []field) []field {
	return slices.DeleteFunc(slices.Clone(all), func(f field) bool {
		return slices.ContainsFunc(all, func(g field) bool {
			return g.name == f.name && !slices.Equal(g.index, f.index) && (len(g.index) < len(f.index) || len(g.index) == len(f.index) && (g.tagged || !f.tagged))
		})
	})
}

// find returns the number of the field that a key of JSON fills, or -1.
func (s *shape) find(key []byte) int {
	for i := range s.fields {
		if s.fields[i].name == string(key) {
			return i
		}
	}
	return slices.IndexFunc(s.fields, func(f field) bool { return strings.EqualFold(f.name, string(key)) })
}

func (s *shape) names() string {
	names := make([]string, len(s.fields))
	for i, f := range s.fields {
		names[i] = f.name
	}
	return strings.Join(names, ", ")
}

// object reports whether rows of this shape are objects, as far as can be told.
func (s *shape) object() bool {
	return s.kind == structure || s.kind == dictionary || s.kind == anything && s.typ.Kind() == reflect.Struct
}
