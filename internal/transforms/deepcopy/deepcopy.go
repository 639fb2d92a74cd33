// Package deepcopy copies the memory that a value refers to, so that a user's function may modify the value.
//
// It encodes only the types whose structure it cannot follow, because encoding loses details such as the name of a time zone.
//
// Invariant: a copy has the same encoding as its original.
package deepcopy

import (
	"encoding"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/millrace/millrace/model/coder"
)

// A Copier copies values of one type. It is nil if an assignment already copies everything that can be modified.
type Copier []part

// A part is a field or an array element that refers to mutable memory.
type part struct {
	offset uintptr
	// references are the offsets of the part's pointers, slices and maps, from the start of the whole value.
	references []uintptr
	// detach replaces the part at p with a copy.
	detach func(p unsafe.Pointer)
	// hasMap is set if the part is or contains a map. isNested is set if that map has references, or is behind one.
	hasMap, isNested bool
}

// For returns the Copier of an encodable type.
func For(t reflect.Type) Copier { return appendParts(nil, t, 0, nil) }

// NestedMaps returns the Copier of the parts such as map[string]*Total. A function that merges two of them usually adopts the
// entries that only the second has, which DetachFrom does not notice.
func (c Copier) NestedMaps() (nested Copier) {
	for _, x := range c {
		if x.isNested {
			nested = append(nested, x)
		}
	}
	return nested
}

// Detach replaces the value at p with a copy that shares no mutable memory with any other value.
func (c Copier) Detach(p unsafe.Pointer) {
	for i := range c {
		c[i].detach(unsafe.Add(p, c[i].offset))
	}
}

// DetachFrom is like Detach, but copies only the parts that were assigned from the same part of the value at other.
func (c Copier) DetachFrom(p, other unsafe.Pointer) {
	for i := range c {
		if c[i].isShared(p, other) {
			c[i].detach(unsafe.Add(p, c[i].offset))
		}
	}
}

// Shares reports whether DetachFrom would copy anything. Unlike that method, it lets both values stay on the stack.
func (c Copier) Shares(p, other unsafe.Pointer) bool {
	for i := range c {
		if c[i].isShared(p, other) {
			return true
		}
	}
	return false
}

func (x *part) isShared(p, other unsafe.Pointer) bool {
	for _, offset := range x.references {
		address := *(*unsafe.Pointer)(unsafe.Add(p, offset))
		if address != nil && address == *(*unsafe.Pointer)(unsafe.Add(other, offset)) {
			return true
		}
	}
	return false
}

// appendParts appends the parts of a t at the given offset. The enclosing types are needed to detect recursion.
func appendParts(c Copier, t reflect.Type, offset uintptr, enclosing []reflect.Type) Copier {
	references := appendReferences(nil, t, offset)
	if references == nil {
		return c
	}
	if isOpaque(t) || slices.Contains(enclosing, t) {
		return append(c, part{offset: offset, references: references, detach: byEncoding(t)})
	}

	enclosing = append(enclosing, t)
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			c = appendParts(c, f.Type, offset+f.Offset, enclosing)
		}
	case reflect.Array:
		for i := range uintptr(t.Len()) {
			c = appendParts(c, t.Elem(), offset+i*t.Elem().Size(), enclosing)
		}
	default:
		elements := appendParts(nil, t.Elem(), 0, enclosing)
		isMap := t.Kind() == reflect.Map
		containsMap := slices.ContainsFunc(elements, func(x part) bool { return x.hasMap })
		c = append(c, part{
			offset:     offset,
			references: references,
			detach:     byReflection(t, elements),
			hasMap:     isMap || containsMap,
			isNested:   isMap && elements != nil || containsMap,
		})
	}
	return c
}

func appendReferences(offsets []uintptr, t reflect.Type, offset uintptr) []uintptr {
	if isImmutable(t) {
		return offsets
	}
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			offsets = appendReferences(offsets, f.Type, offset+f.Offset)
		}
	case reflect.Array:
		for i := range uintptr(t.Len()) {
			offsets = appendReferences(offsets, t.Elem(), offset+i*t.Elem().Size())
		}
	case reflect.Pointer, reflect.Slice, reflect.Map:
		offsets = append(offsets, offset)
	}
	return offsets
}

// isImmutable recognizes the pointers of the standard library whose addresses matter, as in time.Time and netip.Addr.
func isImmutable(t reflect.Type) bool {
	return t == reflect.TypeFor[*time.Location]() || t.PkgPath() == "unique"
}

// isOpaque reports whether t marshals itself. Its fields may then hold anything, such as a lock or a shared descriptor.
func isOpaque(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		return declares(t.Elem(), reflect.TypeFor[interface{ ProtoMessage() }]())
	}
	return declares(t, reflect.TypeFor[encoding.BinaryUnmarshaler]())
}

// declares reports whether a pointer to t implements an interface, other than through an embedded field.
func declares(t, methods reflect.Type) bool {
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if f.Anonymous && (f.Type.Implements(methods) || reflect.PointerTo(f.Type).Implements(methods)) {
				return false
			}
		}
	}
	return reflect.PointerTo(t).Implements(methods)
}

func byEncoding(t reflect.Type) func(unsafe.Pointer) {
	values, err := coder.ForType(t)
	return func(p unsafe.Pointer) {
		// A value that cannot be encoded, such as a cycle, stays shared. Only a job that stores no state accepts it.
		if err != nil {
			return
		}
		v := reflect.NewAt(t, p)
		encoded, err := values.Append(nil, v.Interface())
		if err != nil {
			return
		}
		decoded := reflect.New(t)
		if _, err := values.Decode(encoded, decoded.Interface()); err == nil {
			v.Elem().Set(decoded.Elem())
		}
	}
}

// byReflection copies a pointer, slice or map, given the Copier of its elements.
func byReflection(t reflect.Type, elements Copier) func(unsafe.Pointer) {
	return func(p unsafe.Pointer) {
		v := reflect.NewAt(t, p).Elem()
		if v.IsNil() {
			return
		}
		switch t.Kind() {
		case reflect.Pointer:
			v.Set(elements.copyOfPointer(v))
		case reflect.Slice:
			v.Set(elements.copyOfSlice(v))
		default:
			v.Set(elements.copyOfMap(v))
		}
	}
}

func (c Copier) copyOfPointer(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type().Elem())
	out.Elem().Set(v.Elem())
	c.Detach(out.UnsafePointer())
	return out
}

func (c Copier) copyOfSlice(v reflect.Value) reflect.Value {
	out := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
	reflect.Copy(out, v)
	if c != nil {
		for i := range out.Len() {
			c.Detach(out.Index(i).Addr().UnsafePointer())
		}
	}
	return out
}

func (c Copier) copyOfMap(v reflect.Value) reflect.Value {
	out := reflect.MakeMapWithSize(v.Type(), v.Len())
	key := reflect.New(v.Type().Key()).Elem()
	element := reflect.New(v.Type().Elem()).Elem()
	for entries := v.MapRange(); entries.Next(); {
		key.SetIterKey(entries)
		element.SetIterValue(entries)
		c.Detach(element.Addr().UnsafePointer())
		out.SetMapIndex(key, element)
	}
	return out
}
