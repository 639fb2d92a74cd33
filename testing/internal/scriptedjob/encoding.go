package scriptedjob

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

// encode returns the change for an element, or the error with which the program's sink would reject it.
func (o *output) encode(m *model.Meta, element any) (c change, err error) {
	var message *scripted.Record
	if o.description.Encode != nil {
		if message, err = o.description.Encode(m, element); err != nil {
			return c, err
		}
	}
	c, err = o.changeOf(m, element)
	c.message = detach(message)

	// Only a test that reads the sink can mistake its rows for those of the destination.
	if err != nil || c.added == nil || o.declaredAs == "" {
		return c, err
	}
	if tag := o.fieldTagOf(c.added.pointer, message); tag != "" {
		err = checkExported(reflect.ValueOf(c.added.pointer), tag, 0)
	}
	return c, err
}

// fieldTagOf returns [scripted.Output.FieldTag]. A codec does not declare it, but its message shows whether it is JSON's.
func (o *output) fieldTagOf(row any, message *scripted.Record) string {
	if message == nil {
		return o.description.FieldTag
	}
	if object, err := json.Marshal(row); err == nil && bytes.Equal(object, message.Value) {
		return "json"
	}
	return ""
}

// checkExported returns an error if an unexported field within v has a value, which the sink would not write.
func checkExported(v reflect.Value, tag string, depth int) error {
	if depth > maxDepth || !v.IsValid() || encodesItself(v.Type()) {
		return nil
	}
	var parts []reflect.Value
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		parts = append(parts, v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return nil
		}
		for _, part := range v.Seq2() {
			parts = append(parts, part)
		}
	case reflect.Struct:
		for f, part := range v.Fields() {
			switch {
			case f.Tag.Get(tag) == "-" || part.IsZero():
			case f.IsExported() || f.Anonymous:
				parts = append(parts, part)
			default:
				return fmt.Errorf("the field %s of %s is unexported, so the sink does not write its value %v; export it, or tag it `%s:\"-\"` if the destination does not need it",
					f.Name, typename.Of(v.Type()), part, tag)
			}
		}
	}
	for _, part := range parts {
		if err := checkExported(part, tag, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// encodesItself reports whether a type has a method that an encoder or a database driver may call instead of reading its fields.
func encodesItself(t reflect.Type) bool {
	methods := []string{"MarshalJSON", "MarshalJSONTo", "MarshalText", "MarshalBinary", "Value", "ProtoReflect"}
	return slices.ContainsFunc(methods, func(name string) bool {
		_, exists := reflect.PointerTo(t).MethodByName(name)
		return exists
	})
}
