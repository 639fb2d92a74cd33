package clickhouseio

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A goType describes how encoding/json encodes the values of a type.
type goType struct {
	isMarshaler, pointerIsMarshaler bool
	// fields has the encoded fields of a struct, and composite those that are not scalar.
	fields, composite []goField
}

// A goField is a field of a struct, or of a struct that it embeds.
type goField struct {
	name     string // in JSON
	index    []int
	typ      reflect.Type
	isTagged bool
}

// goTypes caches a *goType for each reflect.Type.
var goTypes sync.Map

func goTypeOf(t reflect.Type) *goType {
	if cached, ok := goTypes.Load(t); ok {
		return cached.(*goType)
	}
	info := &goType{isMarshaler: isMarshaler(t), pointerIsMarshaler: isMarshaler(reflect.PointerTo(t))}
	if t.Kind() == reflect.Struct {
		fields := candidateFields(t, nil, nil)
		for i, f := range fields {
			if isHidden(fields, i) {
				continue
			}
			info.fields = append(info.fields, f)
			if !isScalar(f.typ) {
				info.composite = append(info.composite, f)
			}
		}
	}
	goTypes.Store(t, info)
	return info
}

// fieldNamesOf returns the JSON names of the fields of the structs in a type, with a dot after the name of an enclosing field.
func fieldNamesOf(t reflect.Type, enclosing []reflect.Type) (names []string) {
	info := goTypeOf(t)
	if isScalar(t) || t.Kind() == reflect.Interface || info.pointerIsMarshaler || slices.Contains(enclosing, t) {
		return nil
	}
	enclosing = append(enclosing, t)
	if t.Kind() != reflect.Struct {
		return fieldNamesOf(t.Elem(), enclosing)
	}
	for _, f := range info.fields {
		names = append(names, f.name)
		for _, nested := range fieldNamesOf(f.typ, enclosing) {
			names = append(names, f.name+"."+nested)
		}
	}
	return names
}

func isMarshaler(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// encodesItself reports whether encoding/json calls a method of the value instead of traversing it.
func (t *goType) encodesItself(v reflect.Value) bool {
	return t.isMarshaler || t.pointerIsMarshaler && v.CanAddr()
}

func isScalar(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct, reflect.Map, reflect.Slice, reflect.Array, reflect.Pointer, reflect.Interface:
		return false
	}
	return true
}

// in returns the field of a struct, or the invalid Value if an embedded pointer is nil.
func (f goField) in(v reflect.Value) reflect.Value {
	field, _ := v.FieldByIndexErr(f.index)
	return field
}

// candidateFields returns the fields that encoding/json considers. The structs in outer embed t, at the index prefix.
func candidateFields(t reflect.Type, prefix []int, outer []reflect.Type) (fields []goField) {
	if slices.Contains(outer, t) {
		return nil
	}
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		index := slices.Concat(prefix, f.Index)
		target := f.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}

		embedsStruct := f.Anonymous && target.Kind() == reflect.Struct
		switch {
		case tag == "-":
		case embedsStruct && name == "":
			fields = append(fields, candidateFields(target, index, append(outer, t))...)
		case embedsStruct || f.IsExported():
			fields = append(fields, goField{cmp.Or(name, f.Name), index, f.Type, name != ""})
		}
	}
	return fields
}

// isHidden reports whether encoding/json omits fields[i] because of another field with its name.
func isHidden(fields []goField, i int) bool {
	f := fields[i]
	for j, other := range fields {
		if j == i || other.name != f.name || len(other.index) > len(f.index) {
			continue
		}
		if len(other.index) < len(f.index) || other.isTagged || !f.isTagged {
			return true
		}
	}
	return false
}
