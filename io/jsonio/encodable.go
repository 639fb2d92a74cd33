package jsonio

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"unicode/utf8"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// checkEncodable returns an error for the first value within v that JSON cannot represent, or nil. The argument s
// describes the type of v, and depth is the nesting level of v.
func (e *encoder) checkEncodable(s *jsondecode.Shape, v reflect.Value, depth int) *fieldError {
	const maxDepth = 100 // values may be cyclic
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	switch {
	case !v.IsValid(), depth > maxDepth:
	case v.Kind() == reflect.Interface && !v.IsNil():
		inner, _ := jsondecode.ShapeOf(v.Elem().Type(), true)
		return e.checkEncodable(inner, v.Elem(), depth+1)
	case s.Kind == jsondecode.Struct, s.Kind == jsondecode.Map, s.Kind == jsondecode.List:
		return e.checkEncodableContainer(s, v, depth+1)
	case s.Kind == jsondecode.Scalar && v.CanFloat() && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)):
		return fieldErrorf("", "value is %v, which JSON cannot represent; filter out such rows, or use a nil pointer", v.Float())
	case s.Kind == jsondecode.Scalar && v.Kind() == reflect.String:
		return e.checkEncodableText(v.String())
	case v.CanInterface():
		if _, err := json.Marshal(v.Interface()); err != nil {
			return &fieldError{err: err}
		}
	}
	return nil
}

func (e *encoder) checkEncodableContainer(s *jsondecode.Shape, v reflect.Value, depth int) *fieldError {
	for _, field := range s.Fields {
		if part, err := v.FieldByIndexErr(field.Index); err == nil {
			if f := e.checkEncodable(field.Shape, part, depth); f != nil {
				return f.withParentField(field.Name)
			}
		}
	}
	if s.Kind == jsondecode.Struct {
		return nil
	}
	for key, part := range v.Seq2() {
		f := e.checkEncodable(s.Elem, part, depth)
		if f == nil && key.Kind() == reflect.String {
			f = e.checkEncodableText(key.String())
		}
		if f != nil {
			return f.withParentField(fmt.Sprint(key))
		}
	}
	return nil
}

func (e *encoder) checkEncodableText(text string) *fieldError {
	if e.replaceInvalidUTF8 || utf8.ValidString(text) {
		return nil
	}
	return fieldErrorf("", "%.40q is not UTF-8, which JSON requires; read it with the right Encoding, make it a []byte, or set ReplaceInvalidUTF8", text)
}
