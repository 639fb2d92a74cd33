package coder

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"reflect"
	"slices"
	"sync"
	"unsafe"
)

// A mapCodec is the codec of one map type. Entries are copied through its scratch variables, because map entries are
// not addressable.
type mapCodec struct {
	key, value       *codec
	minSize          int     // minimum encoded size of an entry
	entryMemoryBytes uintptr // approximate memory size of an entry
	zeroBeforeDecode bool    // zero the scratch key and value before decoding each entry
	scratch          sync.Pool
}

func (b *codecBuilder) compileMap(c *codec, t reflect.Type, m codecMode, path string) {
	keyMode := m
	if m == asValue {
		keyMode = asMapKey
	}
	mp := &mapCodec{
		key:              b.compile(t.Key(), keyMode, path+"[key]"),
		value:            b.compile(t.Elem(), m, path+"[value]"),
		entryMemoryBytes: t.Key().Size() + t.Elem().Size() + 1,
	}
	mp.minSize = clampToInt(uint64(mp.key.minSize) + uint64(mp.value.minSize))
	c.node.kind, c.node.key, c.node.elem = kindMap, mp.key.node, mp.value.node
	c.minSize = 1
	if typed, ok := specializedMapCodecs[reflect.MapOf(t.Key(), t.Elem())]; ok {
		c.enc, c.dec = typed(mp)
		return
	}
	c.enc, c.dec = reflectMapFuncs(mp, t)
}

// readLen reads the number of entries, or -1 for a nil map, and returns a safe capacity hint.
func (m *mapCodec) readLen(src []byte, depth int) (n, hint int, rest []byte, err error) {
	n, rest, err = readNilableLen(src, m.minSize)
	if err != nil || n < 0 {
		return n, 0, rest, err
	}
	if m.minSize == 0 && n > 1 { // a key type with an empty encoding has only one value
		return 0, 0, nil, errDuplicateKey
	}
	return n, initialCap(n, m.entryMemoryBytes, len(rest), depth), rest, nil
}

func (m *mapCodec) decodeEntry(src []byte, k, v unsafe.Pointer, depth int) ([]byte, error) {
	src, err := m.key.dec(src, k, depth)
	if err != nil {
		return nil, wrapWithField("[key]", err)
	}
	if src, err = m.value.dec(src, v, depth); err != nil {
		return nil, wrapWithField("[value]", err)
	}
	return src, nil
}

// encodedMapEntries buffers the encoded entries of a map for sorting.
type encodedMapEntries struct {
	buf   []byte
	spans []byteSpan
}

type byteSpan struct {
	from, to int
	// prefix has the first eight bytes, padded with zeros. It decides most comparisons without reading the buffer.
	prefix uint64
}

func (e *encodedMapEntries) add(m *mapCodec, k, v unsafe.Pointer, depth int) error {
	buf, err := m.key.enc(e.buf, k, depth)
	if err != nil {
		return wrapWithField("[key]", err)
	}
	if buf, err = m.value.enc(buf, v, depth); err != nil {
		return wrapWithField("[value]", err)
	}
	var prefix [8]byte
	copy(prefix[:], buf[len(e.buf):])
	e.spans = append(e.spans, byteSpan{len(e.buf), len(buf), binary.BigEndian.Uint64(prefix[:])})
	e.buf = buf
	return nil
}

// appendSorted appends the encoded map entries in byte order. No encoding is a prefix of
// another, so ordering whole entries orders them by key.
func (e *encodedMapEntries) appendSorted(dst []byte) []byte {
	slices.SortFunc(e.spans, func(a, b byteSpan) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		return bytes.Compare(e.buf[a.from:a.to], e.buf[b.from:b.to])
	})
	dst = slices.Grow(dst, len(e.buf))
	for _, s := range e.spans {
		dst = append(dst, e.buf[s.from:s.to]...)
	}
	return dst
}

// reset empties e, keeping its buffers unless they are very large.
func (e *encodedMapEntries) reset() {
	const maxRetainedBytes = 1 << 16
	if cap(e.buf) > maxRetainedBytes {
		*e = encodedMapEntries{}
		return
	}
	e.buf, e.spans = e.buf[:0], e.spans[:0]
}

// specializedMapCodecs holds specialized codecs for the most common map types.
var specializedMapCodecs = func() map[reflect.Type]mapCodecFactory {
	all := map[reflect.Type]mapCodecFactory{}
	registerMapCodecsForKey[string](all)
	registerMapCodecsForKey[int](all)
	registerMapCodecsForKey[int64](all)
	registerMapCodecsForKey[uint64](all)
	return all
}()

type mapCodecFactory func(*mapCodec) (encodeFunc, decodeFunc)

func registerMapCodecsForKey[K comparable](all map[reflect.Type]mapCodecFactory) {
	all[reflect.TypeFor[map[K]string]()] = typedMapFuncs[K, string]
	all[reflect.TypeFor[map[K]bool]()] = typedMapFuncs[K, bool]
	all[reflect.TypeFor[map[K]int]()] = typedMapFuncs[K, int]
	all[reflect.TypeFor[map[K]int64]()] = typedMapFuncs[K, int64]
	all[reflect.TypeFor[map[K]float64]()] = typedMapFuncs[K, float64]
	all[reflect.TypeFor[map[K][]byte]()] = typedMapFuncs[K, []byte]
	all[reflect.TypeFor[map[K]struct{}]()] = typedMapFuncs[K, struct{}]
}

type typedMapScratch[K comparable, V any] struct {
	encodedMapEntries
	key   K
	value V
}

func (s *typedMapScratch[K, V]) release(m *mapCodec) {
	var (
		key   K
		value V
	)
	s.reset()
	s.key, s.value = key, value
	m.scratch.Put(s)
}

// typedMapFuncs is not inlined, because each inlined call would copy its closures.
//
//go:noinline
func typedMapFuncs[K comparable, V any](m *mapCodec) (encodeFunc, decodeFunc) {
	m.scratch.New = func() any { return new(typedMapScratch[K, V]) }
	enc := func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		mp := *(*map[K]V)(p)
		if mp == nil {
			return append(dst, 0), nil
		}
		dst = appendUvarint(dst, uint64(len(mp))+1)
		if len(mp) == 0 {
			return dst, nil
		}
		s := m.scratch.Get().(*typedMapScratch[K, V])
		defer s.release(m)
		for s.key, s.value = range mp {
			if err := s.add(m, unsafe.Pointer(&s.key), unsafe.Pointer(&s.value), depth); err != nil {
				return nil, err
			}
		}
		return s.appendSorted(dst), nil
	}
	dec := func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		n, hint, src, err := m.readLen(src, depth)
		if err != nil {
			return nil, err
		}
		if n < 0 {
			*(*map[K]V)(p) = nil
			return src, nil
		}
		mp := make(map[K]V, hint)
		*(*map[K]V)(p) = mp
		s := m.scratch.Get().(*typedMapScratch[K, V])
		defer s.release(m)
		for range n {
			if src, err = m.decodeEntry(src, unsafe.Pointer(&s.key), unsafe.Pointer(&s.value), depth); err != nil {
				return nil, err
			}
			mp[s.key] = s.value
		}
		if len(mp) != n {
			return nil, errDuplicateKey
		}
		return src, nil
	}
	return enc, dec
}

type reflectMapScratch struct {
	encodedMapEntries
	iter       reflect.MapIter
	key, value reflect.Value
}

func (s *reflectMapScratch) release(m *mapCodec) {
	s.reset()
	s.iter.Reset(reflect.Value{})
	s.key.SetZero()
	s.value.SetZero()
	m.scratch.Put(s)
}

func reflectMapFuncs(m *mapCodec, t reflect.Type) (encodeFunc, decodeFunc) {
	m.scratch.New = func() any {
		return &reflectMapScratch{key: reflect.New(t.Key()).Elem(), value: reflect.New(t.Elem()).Elem()}
	}
	enc := func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		mp := reflect.NewAt(t, p).Elem()
		if mp.IsNil() {
			return append(dst, 0), nil
		}
		dst = appendUvarint(dst, uint64(mp.Len())+1)
		if mp.Len() == 0 {
			return dst, nil
		}
		s := m.scratch.Get().(*reflectMapScratch)
		defer s.release(m)
		for s.iter.Reset(mp); s.iter.Next(); {
			s.key.SetIterKey(&s.iter)
			s.value.SetIterValue(&s.iter)
			if err := s.add(m, s.key.Addr().UnsafePointer(), s.value.Addr().UnsafePointer(), depth); err != nil {
				return nil, err
			}
		}
		return s.appendSorted(dst), nil
	}
	dec := func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		n, hint, src, err := m.readLen(src, depth)
		if err != nil {
			return nil, err
		}
		if n < 0 {
			*(*unsafe.Pointer)(p) = nil
			return src, nil
		}
		mp := reflect.MakeMapWithSize(t, hint)
		*(*unsafe.Pointer)(p) = mp.UnsafePointer()
		s := m.scratch.Get().(*reflectMapScratch)
		defer s.release(m)
		for range n {
			if m.zeroBeforeDecode {
				s.key.SetZero()
				s.value.SetZero()
			}
			if src, err = m.decodeEntry(src, s.key.Addr().UnsafePointer(), s.value.Addr().UnsafePointer(), depth); err != nil {
				return nil, err
			}
			mp.SetMapIndex(s.key, s.value)
		}
		if mp.Len() != n {
			return nil, errDuplicateKey
		}
		return src, nil
	}
	return enc, dec
}
