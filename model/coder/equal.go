package coder

import (
	"bytes"
	"reflect"
	"slices"
	"time"
	"unsafe"
)

// Equal reports whether *a and *b have the same encoding. It compares most types in memory. It encodes only maps,
// recursive types and types that marshal themselves, and only those can cause an error.
func (u *Untyped) Equal(a, b any) (bool, error) {
	p, q := u.pointerOf(a), u.pointerOf(b)
	if equal := *u.equal; equal != nil {
		return equal(p, q), nil
	}
	buf := hashBuffers.Get().(*[]byte)
	defer hashBuffers.Put(buf)
	first, err := u.append((*buf)[:0], p)
	if err != nil {
		return false, err
	}
	*buf, err = u.append(first, q)
	return err == nil && bytes.Equal((*buf)[:len(first)], (*buf)[len(first):]), err
}

// An equalFunc reports whether the values at p and q have the same encoding.
type equalFunc func(p, q unsafe.Pointer) bool

// An equalStep compares one part of a value: with equal or, if that is nil, as size bytes of memory.
type equalStep struct {
	offset, size uintptr
	equal        equalFunc
}

// compileEqual returns the equalFunc of an encodable type, or nil if its values must be encoded to be compared. The
// enclosing types are needed to detect recursion.
func compileEqual(t reflect.Type, enclosing []reflect.Type) equalFunc {
	steps, ok := appendEqualSteps(nil, t, 0, enclosing)
	if !ok {
		return nil
	}
	if len(steps) == 1 && steps[0].equal == nil && steps[0].offset == 0 && steps[0].size%8 == 0 && t.Align() == 8 && t.Size() <= maxComparedWords*8 {
		return equalWords(int(steps[0].size / 8))
	}
	return func(p, q unsafe.Pointer) bool {
		for i := range steps {
			s := &steps[i]
			a, b := unsafe.Add(p, s.offset), unsafe.Add(q, s.offset)
			if s.equal != nil && !s.equal(a, b) || s.equal == nil && unsafe.String((*byte)(a), s.size) != unsafe.String((*byte)(b), s.size) {
				return false
			}
		}
		return true
	}
}

// maxComparedWords is the size up to which comparing words is faster than a call that compares memory.
const maxComparedWords = 8

// equalWords returns the equalFunc of a type that consists of n aligned words.
func equalWords(n int) equalFunc {
	return func(p, q unsafe.Pointer) bool {
		b := unsafe.Slice((*uint64)(q), n)
		for i, word := range unsafe.Slice((*uint64)(p), n) {
			if word != b[i] {
				return false
			}
		}
		return true
	}
}

func appendEqualSteps(steps []equalStep, t reflect.Type, offset uintptr, enclosing []reflect.Type) (_ []equalStep, ok bool) {
	if t.Kind() == reflect.Map || marshalsItself(t) && t != timeType || isProtoMessage(t) || slices.Contains(enclosing, t) {
		return nil, false
	}
	enclosing = append(enclosing, t)
	step := equalStep{offset: offset, size: t.Size()}
	switch kind := t.Kind(); {
	case t.Size() == 0:
		return steps, true
	case isTime(t):
		step.equal = equalTimes
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if f.Name == "_" {
				continue
			}
			if steps, ok = appendEqualSteps(steps, f.Type, offset+f.Offset, enclosing); !ok {
				return nil, false
			}
		}
		return steps, true
	case kind == reflect.String:
		step.equal = func(p, q unsafe.Pointer) bool { return *(*string)(p) == *(*string)(q) }
	case kind == reflect.Array || kind == reflect.Slice || kind == reflect.Pointer:
		if step.equal = equalElements(t, enclosing); step.equal == nil {
			return nil, false
		}
	default: // a number or bool, whose encoding is one-to-one with its bits
		if last := len(steps) - 1; last >= 0 && steps[last].equal == nil && steps[last].offset+steps[last].size == offset {
			steps[last].size += step.size
			return steps, true
		}
	}
	return append(steps, step), true
}

// equalElements returns the equalFunc of an array, slice or pointer type, or nil.
func equalElements(t reflect.Type, enclosing []reflect.Type) equalFunc {
	elem, size := compileEqual(t.Elem(), enclosing), t.Elem().Size()
	all := func(p, q unsafe.Pointer, n int) bool {
		if size == 1 && t.Elem().Kind() == reflect.Uint8 {
			return unsafe.String((*byte)(p), n) == unsafe.String((*byte)(q), n)
		}
		for i := range uintptr(n) {
			if !elem(unsafe.Add(p, i*size), unsafe.Add(q, i*size)) {
				return false
			}
		}
		return true
	}
	switch {
	case elem == nil:
		return nil
	case t.Kind() == reflect.Array:
		n := t.Len()
		return func(p, q unsafe.Pointer) bool { return all(p, q, n) }
	case t.Kind() == reflect.Slice:
		return func(p, q unsafe.Pointer) bool {
			a, b := (*sliceHeader)(p), (*sliceHeader)(q)
			return a.len == b.len && (a.data == nil) == (b.data == nil) && all(a.data, b.data, a.len)
		}
	}
	return func(p, q unsafe.Pointer) bool {
		a, b := *(*unsafe.Pointer)(p), *(*unsafe.Pointer)(q)
		return a == b || a != nil && b != nil && elem(a, b)
	}
}

func equalTimes(p, q unsafe.Pointer) bool {
	a, b := (*time.Time)(p), (*time.Time)(q)
	_, offsetA := a.Zone()
	_, offsetB := b.Zone()
	return a.Unix() == b.Unix() && a.Nanosecond() == b.Nanosecond() && offsetA == offsetB
}
