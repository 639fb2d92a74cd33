package binding

import (
	"encoding"
	"reflect"
)

// IsPlainData reports whether a value of type t is indistinguishable from its decoded copy. A value with references is not,
// because code may change it through another reference. Nor is one that marshals itself, as a time.Time loses its location.
func IsPlainData(t reflect.Type) bool {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()) {
		return false
	}
	switch t.Kind() {
	case reflect.Array:
		return IsPlainData(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !IsPlainData(f.Type) {
				return false
			}
		}
		return true
	}
	return t.Kind() <= reflect.Complex128 || t.Kind() == reflect.String
}
