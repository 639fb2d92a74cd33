package tables

import (
	"reflect"

	"github.com/millrace/millrace/internal/util/flat"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model/coder"
)

// A ListType gives access to lists of one type. A list is passed as a pointer to a slice, and a value as a pointer. Values
// are equal if their encodings are.
type ListType struct {
	Coder *coder.Untyped
	// At returns nil if i is beyond the end.
	At func(list any, i int) any
	// Fail reports a value that cannot be encoded.
	Fail func(v any, err error)

	encoding []byte // scratch
}

// ElementAt is [ListType.At] for lists of V.
func ElementAt[V any](list any, i int) any {
	if values := *list.(*[]V); i < len(values) {
		return &values[i]
	}
	return nil
}

// ElementAtByReflection is like ElementAt, for callers that should not be compiled for each type.
func ElementAtByReflection(list any, i int) any {
	if l := reflect.ValueOf(list).Elem(); i < l.Len() {
		return l.Index(i).Addr().Interface()
	}
	return nil
}

func lenOf(list any) int { return reflect.ValueOf(list).Elem().Len() }

// isLongerThan reports whether a list has more than n values.
func (t *ListType) isLongerThan(list any, n int) bool { return t.At(list, n) != nil }

// Hash returns the hash of a value's encoding.
func (t *ListType) Hash(v any) uint64 {
	var err error
	t.encoding, err = t.Coder.Append(t.encoding[:0], v)
	if err != nil {
		t.Fail(v, err)
	}
	return flat.Hash(peek.String(t.encoding))
}

// Equal reports whether two values have the same encoding.
func (t *ListType) Equal(a, b any) bool {
	equal, err := t.Coder.Equal(a, b)
	if err != nil {
		t.Fail(a, err)
	}
	return equal
}

// A ValueIndex is the [Index] of a list that grows at its end. Removing a value leaves a hole, so that the other values keep
// their positions and their order. Values are hashed at the next search, so a list that only grows costs nothing.
type ValueIndex struct {
	index Index // of the first values
	end   int   // the length of the list
	holes int
}

// NewValueIndex returns the index of a list.
func NewValueIndex(list any) ValueIndex { return ValueIndex{end: lenOf(list)} }

// Len returns the number of values that have not been removed.
func (x *ValueIndex) Len() int { return x.end - x.holes }

// End returns the length of the list, including its holes.
func (x *ValueIndex) End() int { return x.end }

// IsHole reports whether the value at position i has been removed. A nil index has no holes.
func (x *ValueIndex) IsHole(i int) bool { return x != nil && i < x.index.Len() && x.index.IsHole(i) }

// IsSparse reports whether there are enough holes to pay for a compaction.
func (x *ValueIndex) IsSparse() bool { return x.holes > x.Len() }

// Add records that a value was appended to the list.
func (x *ValueIndex) Add() { x.end++ }

func (x *ValueIndex) hashNewValues(t *ListType, list any) {
	for i := x.index.Len(); i < x.end; i++ {
		x.index.Append(t.Hash(t.At(list, i)))
	}
}

// FindFirst returns the position of the first value that equals *v, or None.
func (x *ValueIndex) FindFirst(t *ListType, list, v any) int {
	x.hashNewValues(t, list)
	i := x.index.First(t.Hash(v))
	for i != None && !t.Equal(v, t.At(list, i)) {
		i = x.index.Next(i)
	}
	return i
}

// RemoveLast removes the last value that equals *v, and returns its position, or None.
func (x *ValueIndex) RemoveLast(t *ListType, list, v any) int {
	x.hashNewValues(t, list)
	i := x.index.Last(t.Hash(v))
	for i != None && !t.Equal(v, t.At(list, i)) {
		i = x.index.Previous(i)
	}
	if i != None {
		x.Remove(i)
	}
	return i
}

// Remove leaves a hole at position i. It must follow a search.
func (x *ValueIndex) Remove(i int) {
	x.index.Remove(i)
	x.holes++
}

// Trim forgets the holes at the end of the list, and returns the length to which the caller must truncate the list.
func (x *ValueIndex) Trim() int {
	for x.end > 0 && x.IsHole(x.end-1) {
		x.end--
		x.holes--
		x.index.Truncate(x.end)
	}
	return x.end
}

// Compact removes the holes from the list, which changes the positions of the values. It reports whether there were any.
func (x *ValueIndex) Compact(list any) bool {
	if x.holes == 0 {
		return false
	}
	values := reflect.ValueOf(list).Elem()
	swap := reflect.Swapper(values.Interface())
	n := 0
	for i := range x.end {
		if !x.IsHole(i) {
			swap(n, i)
			n++
		}
	}
	values.Slice(n, values.Len()).Clear()
	values.SetLen(n)
	if isOversized(n, values.Cap()) {
		reallocate(list, 2*n)
	}

	x.index.Compact()
	x.end = n
	x.holes = 0
	return true
}

// reallocate copies a list into a new array with the given capacity.
func reallocate(list any, capacity int) {
	old := reflect.ValueOf(list).Elem()
	moved := reflect.MakeSlice(old.Type(), old.Len(), capacity)
	reflect.Copy(moved, old)
	old.Set(moved)
}
