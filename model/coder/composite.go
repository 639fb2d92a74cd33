package coder

import (
	"encoding/binary"
	"math/bits"
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/util/typename"
)

// A structField is a field of a struct or of an inlined nested struct.
type structField struct {
	name    string
	offset  uintptr
	enc     encodeFunc
	dec     decodeFunc
	isInt64 bool // an int64, the most common field type, which is encoded inline
}

// compileStruct compiles a struct. It inlines the fields of nested structs, whose encoding is the same concatenation.
func (b *codecBuilder) compileStruct(c *codec, t reflect.Type, m codecMode, path string) {
	c.node.kind, c.node.label = kindStruct, sanitizeTypeLabel(typename.Of(t))
	minSize := uint64(0)
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Name == "_" {
			if lock := elementType(f.Type); isLock(lock) {
				b.rejectType(joinFieldPath(path, "_"), unsupportedLockReason(lock))
			}
			continue
		}
		inner := b.compile(f.Type, m, joinFieldPath(path, f.Name))
		formerNames := b.formerNames(f, c.node.fields, joinFieldPath(path, f.Name))
		minSize += uint64(inner.minSize)
		c.node.fields = append(c.node.fields, nodeField{name: f.Name, node: inner.node, formerNames: formerNames})
		if inner.inlinable {
			for _, g := range inner.fields {
				g.name, g.offset = joinFieldPath(f.Name, g.name), f.Offset+g.offset
				c.fields = append(c.fields, g)
			}
			continue
		}
		c.fields = append(c.fields, structField{name: f.Name, offset: f.Offset, enc: inner.enc, dec: inner.dec, isInt64: inner.node.kind == kindInt64 && f.Type.Size() == 8})
	}
	c.inlinable = true
	c.minSize = clampToInt(minSize)
	c.enc, c.dec = encodeStruct(c.fields), decodeStruct(c.fields)
}

// elementType returns the element type of an array, at any depth, and any other type itself.
func elementType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Array {
		t = t.Elem()
	}
	return t
}

func encodeStruct(fields []structField) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		var err error
		for i := range fields {
			f := &fields[i]
			if q := unsafe.Add(p, f.offset); f.isInt64 {
				dst = appendUvarint(dst, zigzag(*(*int64)(q)))
			} else if dst, err = f.enc(dst, q, depth); err != nil {
				return nil, wrapWithField(f.name, err)
			}
		}
		return dst, nil
	}
}

func decodeStruct(fields []structField) decodeFunc {
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		var err error
		for i := range fields {
			f := &fields[i]
			if f.isInt64 && len(src) >= 8 {
				w := binary.LittleEndian.Uint64(src)
				if terminators := ^w & continuationBits; terminators != 0 {
					*(*int64)(unsafe.Add(p, f.offset)), src = unzigzag(gatherVarintBits(w, terminators)), src[bits.TrailingZeros64(terminators)/8+1:]
					continue
				}
			}
			if src, err = f.dec(src, unsafe.Add(p, f.offset), depth); err != nil {
				return nil, wrapWithField(f.name, err)
			}
		}
		return src, nil
	}
}

// compileArray compiles an array. If the elements encode to zero bytes, the array does too, whatever its length.
func (b *codecBuilder) compileArray(c *codec, t reflect.Type, m codecMode, path string) {
	n, size := t.Len(), t.Elem().Size()
	elem := b.compile(t.Elem(), m, path+"[]")
	c.node.kind, c.node.elem, c.node.length = kindArray, elem.node, n
	switch {
	case n == 0 || elem.minSize == 0:
		c.enc, c.dec = encodeNothing, decodeNothing
	case uint64(n) > maxArrayBytes/uint64(elem.minSize):
		b.rejectType(path, oversizedArrayReason(t))
	case isByte(elem):
		c.minSize, c.enc, c.dec = n, encodeRaw(n), decodeRaw(n)
	default:
		c.minSize, c.enc, c.dec = n*elem.minSize, encodeArray(n, size, elem.enc), decodeArray(n, size, elem.dec)
	}
}

func encodeNothing(dst []byte, _ unsafe.Pointer, _ int) ([]byte, error) { return dst, nil }
func decodeNothing(src []byte, _ unsafe.Pointer, _ int) ([]byte, error) { return src, nil }

func encodeRaw(n int) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		return append(dst, unsafe.Slice((*byte)(p), n)...), nil
	}
}

func decodeRaw(n int) decodeFunc {
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		if len(src) < n {
			return nil, errTruncated
		}
		copy(unsafe.Slice((*byte)(p), n), src)
		return src[n:], nil
	}
}

func encodeArray(n int, size uintptr, enc encodeFunc) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		var err error
		for i := range n {
			if dst, err = enc(dst, unsafe.Add(p, uintptr(i)*size), depth); err != nil {
				return nil, wrapWithIndex(i, err)
			}
		}
		return dst, nil
	}
}

func decodeArray(n int, size uintptr, dec decodeFunc) decodeFunc {
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		var err error
		for i := range n {
			if src, err = dec(src, unsafe.Add(p, uintptr(i)*size), depth); err != nil {
				return nil, wrapWithIndex(i, err)
			}
		}
		return src, nil
	}
}

// sliceHeader is the memory layout of a slice of any element type.
type sliceHeader struct {
	data     unsafe.Pointer
	len, cap int
}

// zeroBase is the data pointer of non-nil slices that occupy no memory.
var zeroBase uint64

func (b *codecBuilder) compileSlice(c *codec, t reflect.Type, m codecMode, path string) {
	elem := b.compile(t.Elem(), m, path+"[]")
	c.minSize = 1
	if isByte(elem) {
		c.node.kind, c.enc, c.dec = kindBytes, encodeBytes, decodeBytes
		return
	}
	size := t.Elem().Size()
	if elem.minSize == 0 && size > 0 {
		// Without this check, one byte of input could cause an arbitrarily large allocation.
		b.rejectType(path+"[]", emptyEncodingReason(t.Elem()))
	}
	c.node.kind, c.node.elem = kindSlice, elem.node
	c.enc, c.dec = encodeSlice(elem, size), decodeSlice(elem, t, false)
}

func encodeSlice(elem *codec, size uintptr) encodeFunc {
	enc, minSize := elem.enc, elem.minSize
	return func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		s := (*sliceHeader)(p)
		if s.data == nil {
			return append(dst, 0), nil
		}
		dst = appendUvarint(dst, uint64(s.len)+1)
		if minSize == 0 {
			if s.len > maxZeroSizeElements {
				return nil, errTooManyEmptyElements
			}
			return dst, nil
		}
		var err error
		for i := range s.len {
			if dst, err = enc(dst, unsafe.Add(s.data, uintptr(i)*size), depth); err != nil {
				return nil, wrapWithIndex(i, err)
			}
		}
		return dst, nil
	}
}

// decodeSlice returns a decoder that allocates a new slice or, with reuse, uses the existing capacity if it
// suffices.
func decodeSlice(elem *codec, t reflect.Type, reuse bool) decodeFunc {
	dec, minSize, size := elem.dec, elem.minSize, t.Elem().Size()
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		n, src, err := readNilableLen(src, minSize)
		if err != nil {
			return nil, err
		}
		s := (*sliceHeader)(p)
		if s.len = 0; !reuse || n < 0 || n > s.cap {
			s.data, s.cap = nil, 0
		}
		switch {
		case n < 0:
			return src, nil
		case n == 0 || minSize == 0:
			s.data, s.len, s.cap = unsafe.Pointer(&zeroBase), n, n
			return src, nil
		}
		typed := reflect.NewAt(t, p).Elem()
		typed.Grow(initialCap(n, size, len(src), depth))
		for i := range n {
			if i == s.cap {
				s.len = i
				typed.Grow(min(i, n-i))
			}
			if src, err = dec(src, unsafe.Add(s.data, uintptr(i)*size), depth); err != nil {
				return nil, wrapWithIndex(i, err)
			}
		}
		s.len = n
		return src, nil
	}
}

// compilePointer compiles a pointer as an optional value.
func (b *codecBuilder) compilePointer(c *codec, t reflect.Type, m codecMode, path string) {
	elem := b.compile(t.Elem(), m, path)
	c.node.kind, c.node.elem = kindPointer, elem.node
	c.minSize, c.enc, c.dec = 1, encodePointer(elem.enc), decodePointer(elem, t.Elem())
}

func encodePointer(enc encodeFunc) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		q := *(*unsafe.Pointer)(p)
		if q == nil {
			return append(dst, 0), nil
		}
		return enc(append(dst, 1), q, depth)
	}
}

func decodePointer(elem *codec, t reflect.Type) decodeFunc {
	dec, minSize := elem.dec, elem.minSize
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		set, src, err := readBool(src)
		switch {
		case err != nil:
			return nil, err
		case !set:
			*(*unsafe.Pointer)(p) = nil
			return src, nil
		case len(src) < minSize:
			return nil, errTruncated
		}
		q := reflect.New(t).UnsafePointer()
		if src, err = dec(src, q, depth); err != nil {
			return nil, err
		}
		*(*unsafe.Pointer)(p) = q
		return src, nil
	}
}

// isByte reports whether the elements are single bytes, which can be copied in bulk.
func isByte(elem *codec) bool { return elem.node.kind == kindUint8 }
