// Package peek reads slices and calls functions whose types are known only at run time, without per-element reflection.
//
// Package engine uses this package to prefetch and hash batches of elements. It avoids generics, because generic code
// would be compiled again for each user type. Invariant: this package never reads out of bounds, and writes only to its own
// arrays.
package peek

import (
	"reflect"
	"unsafe"
)

// A Field is a 64-bit integer field of the structs in a slice.
type Field struct {
	sliceType           reflect.Type // the slice type
	elementSize, offset uintptr
}

// FieldOf returns the named field of a slice type's elements, or nil if they have no such 64-bit integer field.
func FieldOf(slice reflect.Type, name string) *Field {
	f, ok := slice.Elem().FieldByName(name)
	if !ok || slice.Kind() != reflect.Slice || len(f.Index) != 1 || f.Type.Size() != 8 {
		return nil
	}
	switch f.Type.Kind() {
	case reflect.Int, reflect.Int64, reflect.Uint, reflect.Uint64:
		return &Field{slice, slice.Elem().Size(), f.Offset}
	}
	return nil
}

// BelongsTo reports whether f, which may be nil, belongs to the given slice type.
func (f *Field) BelongsTo(slice reflect.Type) bool { return f != nil && f.sliceType == slice }

// Copy copies field f of each element of slice[from:] to dst, until dst is full or the slice ends. It returns the
// filled part of dst.
func (f *Field) Copy(dst []uint64, slice reflect.Value, from int) []uint64 {
	if !f.BelongsTo(slice.Type()) || from < 0 {
		panic("peek: the field does not belong to this slice type")
	}
	dst = dst[:min(len(dst), slice.Len()-from)]
	first := slice.UnsafePointer()
	for i := range dst {
		dst[i] = *(*uint64)(unsafe.Add(first, uintptr(from+i)*f.elementSize+f.offset))
	}
	return dst
}

// Prefetch loads the slice elements with the given indexes into the CPU cache. It reads the first, middle and last byte of
// each element and, for a string, the start of its data. It skips indexes that are out of range. The result is meaningless,
// but the caller must keep it, or the compiler eliminates the reads.
func Prefetch[I ~uint32](slice reflect.Value, indexes []I) (seen int) {
	elem, first, n := slice.Type().Elem(), slice.UnsafePointer(), uintptr(slice.Len())
	size := elem.Size()
	if size == 0 || slice.Kind() != reflect.Slice {
		return 0
	}
	for _, i := range indexes {
		if uintptr(i) < n {
			p := unsafe.Add(first, uintptr(i)*size)
			seen += int(*(*byte)(p)) + int(*(*byte)(unsafe.Add(p, size/2))) + int(*(*byte)(unsafe.Add(p, size-1)))
		}
	}
	if elem.Kind() != reflect.String {
		return seen
	}
	texts := unsafe.Slice((*string)(first), n)
	for _, i := range indexes {
		if uintptr(i) < n && texts[i] != "" {
			seen += int(texts[i][0])
		}
	}
	return seen
}
