package peek

import (
	"reflect"
	"unsafe"
)

// Index returns the index of the first element of slice[from:to] whose field f, read as a uint64, equals the bits
// argument. It returns -1 if there is no such element.
func (f *Field) Index(slice reflect.Value, from, to int, bits uint64) int {
	if !f.BelongsTo(slice.Type()) || from < 0 || to > slice.Len() {
		panic("peek: the field or the range does not belong to this slice")
	}
	first, size := slice.UnsafePointer(), f.elementSize
	for at, end := uintptr(from)*size+f.offset, uintptr(to)*size; at < end; at += size {
		if *(*uint64)(unsafe.Add(first, at)) == bits {
			return int(at / size)
		}
	}
	return -1
}
