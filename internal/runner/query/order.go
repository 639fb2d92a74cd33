package query

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/model/coder"
)

// A compareFunc compares the values that two pointers point to.
type compareFunc func(a, b unsafe.Pointer) int

// CompareFunc returns a comparison function for pointers to keys of type t. Numbers compare by value, strings bytewise,
// and structs and arrays lexicographically. A type that contains a pointer, such as netip.Addr, compares by its
// encoding.
func CompareFunc(t reflect.Type) func(a, b any) int {
	o := compareFuncFor(t)
	return func(a, b any) int { return o(reflect.ValueOf(a).UnsafePointer(), reflect.ValueOf(b).UnsafePointer()) }
}

func compareOrdered[T cmp.Ordered](a, b unsafe.Pointer) int { return cmp.Compare(*(*T)(a), *(*T)(b)) }

var scalarCompareFuncs = map[reflect.Kind]compareFunc{
	reflect.String: compareOrdered[string], reflect.Bool: compareOrdered[uint8], reflect.Uintptr: compareOrdered[uintptr],
	reflect.Int: compareOrdered[int], reflect.Int8: compareOrdered[int8], reflect.Int16: compareOrdered[int16], reflect.Int32: compareOrdered[int32], reflect.Int64: compareOrdered[int64],
	reflect.Uint: compareOrdered[uint], reflect.Uint8: compareOrdered[uint8], reflect.Uint16: compareOrdered[uint16], reflect.Uint32: compareOrdered[uint32], reflect.Uint64: compareOrdered[uint64],
}

// compareFuncFor returns the comparison function for keys of type t, or nil if t is not a valid key type.
func compareFuncFor(t reflect.Type) compareFunc {
	if o, ok := scalarCompareFuncs[t.Kind()]; ok {
		return o
	}
	if t.Kind() != reflect.Struct && t.Kind() != reflect.Array {
		return nil
	}
	parts, ok := keyComponentsOf(t)
	if !ok {
		return compareByEncoding(t)
	}
	return func(a, b unsafe.Pointer) int {
		for _, part := range parts {
			if c := part.compare(unsafe.Add(a, part.offset), unsafe.Add(b, part.offset)); c != 0 {
				return c
			}
		}
		return 0
	}
}

// A keyComponent is a field of a struct, or an element of an array.
type keyComponent struct {
	t       reflect.Type
	offset  uintptr
	compare compareFunc
}

// keyComponentsOf returns the fields of a struct or the elements of an array. It reports false if one of them has no ordering.
func keyComponentsOf(t reflect.Type) (parts []keyComponent, ok bool) {
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if f.Name != "_" {
				parts = append(parts, keyComponent{f.Type, f.Offset, compareFuncFor(f.Type)})
			}
		}
	case reflect.Array:
		compareElem := compareFuncFor(t.Elem())
		for i := range uintptr(t.Len()) {
			parts = append(parts, keyComponent{t.Elem(), i * t.Elem().Size(), compareElem})
		}
	default:
		return nil, false
	}
	return parts, !slices.ContainsFunc(parts, func(p keyComponent) bool { return p.compare == nil })
}

func compareByEncoding(t reflect.Type) compareFunc {
	keys, err := coder.ForKeyType(t)
	if err != nil {
		return nil
	}
	return func(a, b unsafe.Pointer) int {
		// Encoding errors are ignored here; they fail the checkpoint.
		x, _ := keys.Append(nil, reflect.NewAt(t, a).Interface())
		y, _ := keys.Append(nil, reflect.NewAt(t, b).Interface())
		return bytes.Compare(x, y)
	}
}
