package peek

import (
	"reflect"
	"unsafe"
)

// An Array is a growable array whose element type is known only at run time. Elements are passed as pointers in interfaces.
//
// It consists of pages, so that growing a large array copies nothing and leaves no garbage. The first page grows like a
// slice, because most arrays are small.
type Array struct {
	pages     []unsafe.Pointer
	len       int
	firstPage reflect.Value // a slice
	size      uintptr
	pointer   any // a nil pointer to an element
	// isPlain is set if the elements have no pointers, so that they can be copied without the garbage collector's knowledge.
	isPlain bool
}

const pageLen = 2048

// NewArray returns an empty array.
func NewArray(element reflect.Type) *Array {
	return &Array{
		firstPage: reflect.Zero(reflect.SliceOf(element)),
		size:      element.Size(),
		pointer:   reflect.Zero(reflect.PointerTo(element)).Interface(),
		isPlain:   hasNoPointers(element),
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
	for i >= a.len {
		if a.len < pageLen {
			a.growFirstPage()
			continue
		}
		a.pages = append(a.pages, reflect.MakeSlice(a.firstPage.Type(), pageLen, pageLen).UnsafePointer())
		a.len += pageLen
	}
}

func (a *Array) growFirstPage() {
	a.len = max(1, 2*a.len)
	page := reflect.MakeSlice(a.firstPage.Type(), a.len, a.len)
	reflect.Copy(page, a.firstPage)
	a.firstPage = page
	a.pages = append(a.pages[:0], page.UnsafePointer())
}

// Clear removes all elements, and releases their memory.
func (a *Array) Clear() {
	a.firstPage = reflect.Zero(a.firstPage.Type())
	a.pages = nil
	a.len = 0
}

// interfaceWords is the layout of an empty interface.
type interfaceWords struct{ typ, data unsafe.Pointer }

func (a *Array) address(i int) unsafe.Pointer {
	if uint(i) >= uint(a.len) {
		panic("peek: index out of range")
	}
	return unsafe.Add(a.pages[uint(i)/pageLen], uintptr(i)%pageLen*a.size)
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
		reflect.ValueOf(a.At(i)).Elem().Set(reflect.ValueOf(from).Elem())
		return
	}
	copy(unsafe.Slice((*byte)(a.address(i)), a.size), unsafe.Slice((*byte)(words.data), a.size))
}

// Release clears element i if it may refer to other memory.
func (a *Array) Release(i int) {
	if !a.isPlain {
		reflect.ValueOf(a.At(i)).Elem().SetZero()
	}
}

// PrefetchArray is [Prefetch] for an Array.
func PrefetchArray[I ~uint32](a *Array, indexes []I) (seen int) {
	if a.size == 0 {
		return 0
	}
	for _, i := range indexes {
		if int(i) < a.len {
			p := a.address(int(i))
			seen += int(*(*byte)(p)) + int(*(*byte)(unsafe.Add(p, a.size/2))) + int(*(*byte)(unsafe.Add(p, a.size-1)))
		}
	}
	return seen
}
