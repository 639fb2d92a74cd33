package peek

import (
	"reflect"
	"unsafe"
)

// An Array is a growable array whose element type is known only at run time. Elements are passed as pointers in interfaces.
type Array struct {
	slice   reflect.Value // settable
	first   unsafe.Pointer
	len     int
	size    uintptr
	pointer any // a nil pointer to an element
	// isPlain is set if the elements have no pointers, so that they can be copied without the garbage collector's knowledge.
	isPlain bool
}

// NewArray returns an empty array.
func NewArray(element reflect.Type) *Array {
	return &Array{
		slice:   reflect.New(reflect.SliceOf(element)).Elem(),
		size:    element.Size(),
		pointer: reflect.Zero(reflect.PointerTo(element)).Interface(),
		isPlain: hasNoPointers(element),
	}
}

func hasNoPointers(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return t.Len() == 0 || hasNoPointers(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !hasNoPointers(f.Type) {
				return false
			}
		}
		return true
	}
	return reflect.Bool <= t.Kind() && t.Kind() <= reflect.Complex128
}

// Grow makes sure that the array has more than i elements. New elements are zero.
func (a *Array) Grow(i int) {
	if i < a.len {
		return
	}
	a.slice.Grow(i + 1 - a.len)
	a.len = a.slice.Cap()
	a.slice.SetLen(a.len)
	a.first = a.slice.UnsafePointer()
}

// Clear removes all elements, and releases their memory.
func (a *Array) Clear() {
	a.slice.SetZero()
	a.first = nil
	a.len = 0
}

// interfaceWords is the layout of an empty interface.
type interfaceWords struct{ typ, data unsafe.Pointer }

func (a *Array) address(i int) unsafe.Pointer {
	if uint(i) >= uint(a.len) {
		panic("peek: index out of range")
	}
	return unsafe.Add(a.first, uintptr(i)*a.size)
}

// At returns a pointer to element i. It is valid until the array grows.
func (a *Array) At(i int) any {
	p := a.pointer
	(*interfaceWords)(unsafe.Pointer(&p)).data = a.address(i)
	return p
}

// Set copies *from to element i.
func (a *Array) Set(i int, from any) {
	words := (*interfaceWords)(unsafe.Pointer(&from))
	if !a.isPlain || words.typ != (*interfaceWords)(unsafe.Pointer(&a.pointer)).typ {
		a.slice.Index(i).Set(reflect.ValueOf(from).Elem())
		return
	}
	copy(unsafe.Slice((*byte)(a.address(i)), a.size), unsafe.Slice((*byte)(words.data), a.size))
}

// Release clears element i if it may refer to other memory.
func (a *Array) Release(i int) {
	if !a.isPlain {
		a.slice.Index(i).SetZero()
	}
}

// Slice returns all elements, for [Prefetch].
func (a *Array) Slice() reflect.Value { return a.slice }
