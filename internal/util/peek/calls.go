package peek

import (
	"reflect"
	"unsafe"
)

// String returns the bytes of b as a string without copying them. The string is valid until b is modified.
func String(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// Untyped converts fn, which must be a func(*M, *T), to a function whose second argument must be a *T. Unlike an adapter
// closure, it is not compiled again for each T.
func Untyped[M any](fn any) func(m *M, v any) {
	var call func(*M, unsafe.Pointer) // like fn, it takes two pointers
	reflect.NewAt(reflect.TypeOf(fn), unsafe.Pointer(&call)).Elem().Set(reflect.ValueOf(fn))
	return func(m *M, v any) { call(m, reflect.ValueOf(v).UnsafePointer()) }
}
