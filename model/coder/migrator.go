package coder

import (
	"encoding/binary"
	"math"
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/util/typename"
)

// A migrationTypePair pairs a type in the stored schema with the Go type that it is read into.
type migrationTypePair struct {
	stored *schemaNode
	target codecRequest
}

// A skipFunc skips one encoded value.
type skipFunc func(src []byte, depth int) ([]byte, error)

// A migrator compiles decoders for stored schemas whose differences are all migratable. Its decoders expect zeroed
// memory, and do not touch fields that are not stored.
type migrator struct {
	decoders            map[migrationTypePair]*decodeFunc // a nil function is still being compiled
	skipFuncs           map[*schemaNode]*skipFunc
	minSizes            map[*schemaNode]int
	rejectedDifferences []Difference
}

// decoderFor returns the decoder that reads a stored value into t.
func (b *migrator) decoderFor(stored *schemaNode, t reflect.Type, m codecMode, path string) decodeFunc {
	c, err := codecOf(codecRequest{t, m})
	if err != nil { // unreachable: the enclosing type has a codec
		panic(err)
	}
	if SameEncoding(&Schema{root: stored}, &Schema{root: c.node}) && !hasDroppedField(stored, map[*schemaNode]bool{}) {
		return c.dec
	}
	key := migrationTypePair{stored, codecRequest{t, m}}
	if known, ok := b.decoders[key]; ok {
		return recursiveDecoder(known)
	}
	read := new(decodeFunc)
	b.decoders[key] = read
	*read = b.decoderByKind(stored, c, t, m, path)
	return *read
}

// recursiveDecoder returns an indirect decoder for a recursive type, which enforces the depth limit.
func recursiveDecoder(read *decodeFunc) decodeFunc {
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		if depth >= maxDepth {
			return nil, errTooDeep
		}
		return (*read)(src, p, depth+1)
	}
}

func (b *migrator) decoderByKind(stored *schemaNode, c *codec, t reflect.Type, m codecMode, path string) decodeFunc {
	switch c.node.kind {
	case kindStruct:
		return b.structDecoder(stored, c.node, t, m, path)
	case kindPointer:
		elem := &codec{dec: b.decoderFor(stored.elem, t.Elem(), m, path), minSize: b.minSize(stored.elem)}
		return decodePointer(elem, t.Elem())
	case kindSlice:
		return b.sliceDecoder(stored, t, m, path+"[]")
	case kindArray:
		return b.arrayDecoder(stored, t, m, path+"[]")
	case kindMap:
		return b.mapDecoder(stored, t, m, path)
	default:
		return wideningDecoder(stored.kind, t.Kind())
	}
}

func (b *migrator) structDecoder(stored, current *schemaNode, t reflect.Type, m codecMode, path string) decodeFunc {
	type step struct {
		name   string
		offset uintptr
		read   decodeFunc // nil if the stored field is skipped
		skip   skipFunc
	}
	var steps []step
	from := storedFieldIndexes(stored, current)
	for i, f := range stored.fields {
		to := slices.Index(from, i)
		if to < 0 {
			steps = append(steps, step{name: f.name, skip: b.skipFuncFor(f.node)})
			continue
		}
		into, _ := t.FieldByName(current.fields[to].name) // t's own fields hide those of structs that it embeds
		steps = append(steps, step{name: into.Name, offset: into.Offset, read: b.decoderFor(f.node, into.Type, m, joinFieldPath(path, into.Name))})
	}
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		var err error
		for i := range steps {
			s := &steps[i]
			if s.read != nil {
				src, err = s.read(src, unsafe.Add(p, s.offset), depth)
			} else {
				src, err = s.skip(src, depth)
			}
			if err != nil {
				return nil, wrapWithField(s.name, err)
			}
		}
		return src, nil
	}
}

func (b *migrator) sliceDecoder(stored *schemaNode, t reflect.Type, m codecMode, path string) decodeFunc {
	elem := &codec{dec: b.decoderFor(stored.elem, t.Elem(), m, path), minSize: b.minSize(stored.elem)}
	if elem.minSize == 0 && t.Elem().Size() > 0 {
		// Without this check, one byte of input could cause an arbitrarily large allocation.
		b.rejectedDifferences = append(b.rejectedDifferences, Difference{Path: path, Kind: Incompatible, Stored: shortTypeName(stored.elem) + ", stored as nothing,", Current: typename.Of(t.Elem())})
	}
	return decodeSlice(elem, t, false)
}

func (b *migrator) arrayDecoder(stored *schemaNode, t reflect.Type, m codecMode, path string) decodeFunc {
	n, size := t.Len(), t.Elem().Size()
	switch {
	case n == 0 || b.minSize(stored.elem) == 0:
		return decodeNothing
	case stored.elem.kind == kindUint8:
		return decodeArray(n, size, byteWideningDecoder(t.Elem().Kind()))
	}
	return decodeArray(n, size, b.decoderFor(stored.elem, t.Elem(), m, path))
}

func (b *migrator) mapDecoder(stored *schemaNode, t reflect.Type, m codecMode, path string) decodeFunc {
	keyMode := m
	if m == asValue {
		keyMode = asMapKey
	}
	mp := &mapCodec{
		key:              &codec{dec: b.decoderFor(stored.key, t.Key(), keyMode, path+"[key]"), minSize: b.minSize(stored.key)},
		value:            &codec{dec: b.decoderFor(stored.elem, t.Elem(), m, path+"[value]"), minSize: b.minSize(stored.elem)},
		entryMemoryBytes: t.Key().Size() + t.Elem().Size() + 1,
		zeroBeforeDecode: true,
	}
	mp.minSize = clampToInt(uint64(mp.key.minSize) + uint64(mp.value.minSize))
	_, dec := reflectMapFuncs(mp, t)
	return dec
}

// minSize returns the minimum encoded size of n.
func (b *migrator) minSize(n *schemaNode) int {
	if l, ok := b.minSizes[n]; ok {
		return l
	}
	b.minSizes[n] = 1 // a recursive reference takes at least one byte
	l := 1
	switch n.kind {
	case kindFloat32:
		l = 4
	case kindFloat64, kindComplex64:
		l = 8
	case kindComplex128:
		l = 16
	case kindTime:
		l = 3
	case kindArray:
		l = 0
		if elemSize := b.minSize(n.elem); elemSize > 0 && n.length > 0 {
			l = math.MaxInt32
			if n.length <= math.MaxInt32/elemSize {
				l = n.length * elemSize
			}
		}
	case kindStruct:
		sum := uint64(0)
		for _, f := range n.fields {
			sum += uint64(b.minSize(f.node))
		}
		l = clampToInt(sum)
	}
	b.minSizes[n] = l
	return l
}

// hasDroppedField reports whether a field of n, at any depth, must be skipped.
func hasDroppedField(n *schemaNode, seen map[*schemaNode]bool) bool {
	if n == nil || seen[n] {
		return false
	}
	seen[n] = true
	for _, f := range n.fields {
		if f.dropped || hasDroppedField(f.node, seen) {
			return true
		}
	}
	return hasDroppedField(n.key, seen) || hasDroppedField(n.elem, seen)
}

// wideningDecoder returns the decoder that reads a number into a larger kind.
func wideningDecoder(stored typeKind, into reflect.Kind) decodeFunc {
	switch numericKinds[stored].family {
	case kindInt8:
		return signedWideningDecoder(numericKinds[stored].bits, integerSetter(into))
	case kindUint8:
		return unsignedWideningDecoder(numericKinds[stored].bits, integerSetter(into))
	case kindFloat32:
		return decodeFloat32As64
	default:
		return decodeComplex(decodeFloat32As64, 8)
	}
}

// integerSetter returns a function that stores an integer in a variable of the given kind.
func integerSetter(into reflect.Kind) func(p unsafe.Pointer, bits uint64) {
	switch into {
	case reflect.Int16, reflect.Uint16:
		return func(p unsafe.Pointer, bits uint64) { *(*uint16)(p) = uint16(bits) }
	case reflect.Int32, reflect.Uint32:
		return func(p unsafe.Pointer, bits uint64) { *(*uint32)(p) = uint32(bits) }
	case reflect.Int, reflect.Uint:
		return func(p unsafe.Pointer, bits uint64) { *(*uint)(p) = uint(bits) }
	default:
		return func(p unsafe.Pointer, bits uint64) { *(*uint64)(p) = bits }
	}
}

func signedWideningDecoder(bits int, store func(unsafe.Pointer, uint64)) decodeFunc {
	shift := 64 - bits
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		u, rest, err := uvarint(src)
		if err != nil {
			return nil, err
		}
		i := unzigzag(u)
		if i<<shift>>shift != i {
			return nil, errNumberOutOfRange
		}
		store(p, uint64(i))
		return rest, nil
	}
}

func unsignedWideningDecoder(bits int, store func(unsafe.Pointer, uint64)) decodeFunc {
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		u, rest, err := uvarint(src)
		if err != nil {
			return nil, err
		}
		if u>>bits != 0 {
			return nil, errNumberOutOfRange
		}
		store(p, u)
		return rest, nil
	}
}

// byteWideningDecoder returns a decoder that widens one element of a byte array.
func byteWideningDecoder(into reflect.Kind) decodeFunc {
	store := integerSetter(into)
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		if len(src) == 0 {
			return nil, errTruncated
		}
		store(p, uint64(src[0]))
		return src[1:], nil
	}
}

func decodeFloat32As64(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	if len(src) < 4 {
		return nil, errTruncated
	}
	*(*float64)(p) = float64(math.Float32frombits(binary.LittleEndian.Uint32(src)))
	return src[4:], nil
}
