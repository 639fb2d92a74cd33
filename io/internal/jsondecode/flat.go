package jsondecode

import (
	"encoding"
	"encoding/binary"
	"encoding/json"
	"math/bits"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/millrace/millrace/io/internal/timetext"
)

// Most records decode into structs of strings, numbers and times. This file decodes those in one pass, without the
// copy of the record that the library makes. It reports no errors: for anything unusual it gives up, and the library
// decodes the record again.

// A valueDecoder decodes the value at b[i], which is not null, into the zero value at p. It returns the index after
// the value, or -1 to give up.
type valueDecoder func(b []byte, i int, p unsafe.Pointer) int

// flatDecoderOf returns the decoder of t, whose shape is s, or nil if t is not supported. The outer argument lists
// the types that enclose t.
func flatDecoderOf(t reflect.Type, s *Shape, outer []reflect.Type) valueDecoder {
	switch methods := reflect.PointerTo(t); {
	case t == timeType:
		return decodeTime
	case methods.Implements(reflect.TypeFor[json.Unmarshaler]()), methods.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()),
		t == reflect.TypeFor[json.Number](), slices.Contains(outer, t):
		return nil
	case t.Kind() == reflect.Struct:
		return structDecoderOf(s, append(outer, t))
	case t.Kind() != reflect.Pointer:
		return scalarDecoders[t.Kind()]
	}
	elem, elemType := flatDecoderOf(t.Elem(), s, append(outer, t)), t.Elem()
	if elem == nil {
		return nil
	}
	return func(b []byte, i int, p unsafe.Pointer) int {
		target := reflect.New(elemType).UnsafePointer()
		*(*unsafe.Pointer)(p) = target
		return elem(b, i, target)
	}
}

var scalarDecoders = map[reflect.Kind]valueDecoder{
	reflect.String: decodeString, reflect.Bool: decodeBool, reflect.Float32: decodeFloat[float32], reflect.Float64: decodeFloat[float64],
	reflect.Int: decodeInt[int], reflect.Int8: decodeInt[int8], reflect.Int16: decodeInt[int16], reflect.Int32: decodeInt[int32], reflect.Int64: decodeInt[int64],
	reflect.Uint: decodeInt[uint], reflect.Uint8: decodeInt[uint8], reflect.Uint16: decodeInt[uint16], reflect.Uint32: decodeInt[uint32], reflect.Uint64: decodeInt[uint64],
}

type structDecoder struct {
	fields []flatField
	// byLength has a bit for each field, indexed by the length of its name modulo 32.
	byLength [32]uint64
	depth    int
	// expected has the members of the first object that was decoded. Most producers repeat its key order.
	expected atomic.Pointer[[]expectedMember]
}

// An expectedMember is the text between two values of an object, such as `,"key":`.
type expectedMember struct {
	// Comparing words is faster than comparing strings.
	words, masks [maxExpectedBytes / 8]uint64
	len          int
	field        int // -1 if the key matches no field
}

func newExpectedMember(text []byte, field int) expectedMember {
	m := expectedMember{len: len(text), field: field}
	if len(text) > maxExpectedBytes {
		return expectedMember{words: [3]uint64{1}, field: field} // never matches
	}
	for i, c := range text {
		m.words[i/8] |= uint64(c) << (i % 8 * 8)
		m.masks[i/8] |= 0xff << (i % 8 * 8)
	}
	return m
}

// matches reports whether b starts with the text.
func (m *expectedMember) matches(b *[maxExpectedBytes]byte) bool {
	le := binary.LittleEndian
	return (le.Uint64(b[:8])&m.masks[0]^m.words[0])|(le.Uint64(b[8:16])&m.masks[1]^m.words[1])|(le.Uint64(b[16:])&m.masks[2]^m.words[2]) == 0
}

const (
	maxExpectedBytes = 24
	// maxExpectedMembers bounds the memory for an object with many unused keys.
	maxExpectedMembers = 256
)

type flatField struct {
	name   string
	offset uintptr
	decode valueDecoder
}

func structDecoderOf(s *Shape, outer []reflect.Type) valueDecoder {
	if len(s.Fields) > 64 {
		return nil
	}
	d := &structDecoder{depth: len(outer)}
	for n, f := range s.Fields {
		var offset uintptr
		field := reflect.StructField{Type: s.Type}
		for _, index := range f.Index {
			if field.Type.Kind() != reflect.Struct { // an embedded pointer
				return nil
			}
			field = field.Type.Field(index)
			offset += field.Offset
		}
		decode := flatDecoderOf(field.Type, f.Shape, outer)
		if decode == nil || !field.IsExported() || strings.Contains(field.Tag.Get("json"), ",string") || strings.ContainsFunc(f.Name, isUnsupportedNameRune) {
			return nil
		}
		d.fields = append(d.fields, flatField{f.Name, offset, decode})
		d.byLength[len(f.Name)%32] |= 1 << n
	}
	return d.decode
}

func isUnsupportedNameRune(r rune) bool {
	return r < ' ' || r > '~' || strings.ContainsRune("\"'`\\", r)
}

func (d *structDecoder) decode(b []byte, i int, p unsafe.Pointer) int {
	if b[i] != '{' {
		return -1
	}
	var expected, learned []expectedMember
	known := d.expected.Load()
	if known != nil {
		expected = *known
	}
	i++
	for seen, next := uint64(0), 0; ; { // next is 0 only for the first member
		var n int
		if next < len(expected) && len(b)-i > maxExpectedBytes && expected[next].matches((*[maxExpectedBytes]byte)(b[i:])) {
			i, n = SkipSpace(b, i+expected[next].len), expected[next].field
			next++
		} else {
			start := i
			if i = SkipSpace(b, i); hasByteAt(b, i, '}') {
				if len(learned) > 0 {
					d.expected.Store(new(learned))
				}
				return i + 1
			}
			if i, n = d.decodeKey(b, i, next == 0); i < 0 {
				return -1
			}
			if known == nil && len(learned) < maxExpectedMembers {
				learned = append(learned, newExpectedMember(b[start:i], n))
			}
			next = nextExpectedMember(expected, next, n)
		}
		if i == len(b) {
			return -1
		}
		if n >= 0 {
			if seen&(1<<n) != 0 {
				return -1
			}
			seen |= 1 << n
		}
		var ok bool
		if n >= 0 && b[i] != 'n' {
			f := &d.fields[n]
			i = f.decode(b, i, unsafe.Add(p, f.offset))
			ok = i >= 0
		} else if b[i] != '"' {
			i, ok = skipValue(b, i, d.depth)
		} else if end := plainStringEnd(b, i+1); hasByteAt(b, end, '"') {
			i, ok = end+1, true
		} else {
			i, ok = skipString(b, i)
		}
		if !ok {
			return -1
		}
	}
}

// decodeKey decodes the text before a value: a comma unless the member is the first, the key and a colon. It returns the
// index of the value or -1, and the key's field or -1.
func (d *structDecoder) decodeKey(b []byte, i int, first bool) (value, field int) {
	if !first {
		if !hasByteAt(b, i, ',') {
			return -1, -1
		}
		i = SkipSpace(b, i+1)
	}
	end := plainStringEnd(b, i+1)
	colon := SkipSpace(b, end+1)
	if !hasByteAt(b, i, '"') || !hasByteAt(b, end, '"') || !hasByteAt(b, colon, ':') {
		return -1, -1
	}
	return SkipSpace(b, colon+1), d.find(b[i+1 : end])
}

// nextExpectedMember returns the index of the member to expect after an unexpected member of the given field. The next
// argument is the index that was expected.
func nextExpectedMember(expected []expectedMember, next, field int) int {
	for i := next; field >= 0 && i < min(len(expected), next+4); i++ {
		if expected[i].field == field {
			return i + 1
		}
	}
	return next + 1
}

// find returns the field that matches an ASCII key, exactly or else ignoring case, or -1.
func (d *structDecoder) find(key []byte) int {
	found := -1
	for set := d.byLength[len(key)%32]; set != 0; set &= set - 1 {
		n := bits.TrailingZeros64(set)
		switch name := d.fields[n].name; {
		case len(name) != len(key) || name[0]|0x20 != key[0]|0x20:
		case name == string(key):
			return n
		case found < 0 && strings.EqualFold(name, unsafe.String(&key[0], len(key))):
			found = n
		}
	}
	return found
}

func decodeString(b []byte, i int, p unsafe.Pointer) int {
	if b[i] != '"' {
		return -1
	}
	if end := plainStringEnd(b, i+1); hasByteAt(b, end, '"') {
		*(*string)(p) = string(b[i+1 : end])
		return end + 1
	}
	end, ok := skipString(b, i)
	if !ok {
		return -1
	}
	if text := b[i+1 : end-1]; !slices.Contains(text, '\\') && utf8.Valid(text) {
		*(*string)(p) = string(text)
	} else if json.Unmarshal(b[i:end], (*string)(p)) != nil {
		return -1
	}
	return end
}

func decodeBool(b []byte, i int, p unsafe.Pointer) int {
	end, ok := skipLiteral(b, i, "true")
	if *(*bool)(p) = ok; !ok {
		if end, ok = skipLiteral(b, i, "false"); !ok {
			return -1
		}
	}
	return end
}

// decodeInt leaves a fraction or an exponent to its caller, which gives up because no delimiter follows the digits.
func decodeInt[I int | int8 | int16 | int32 | int64 | uint | uint8 | uint16 | uint32 | uint64](b []byte, i int, p unsafe.Pointer) int {
	negative := b[i] == '-'
	if negative {
		i++
	}
	start, magnitude := i, uint64(0)
	for ; i < len(b) && b[i]-'0' <= 9; i++ {
		magnitude = magnitude*10 + uint64(b[i]-'0')
	}
	n := int64(magnitude)
	if digits := i - start; digits == 0 || digits > 19 || n < 0 || b[start] == '0' && (digits > 1 || negative) {
		return -1
	}
	if negative {
		n = -n
	}
	if v := I(n); int64(v) != n || v < 0 != negative {
		return -1
	}
	*(*I)(p) = I(n)
	return i
}

func decodeFloat[F float32 | float64](b []byte, i int, p unsafe.Pointer) int {
	end, ok := skipNumber(b, i)
	if !ok {
		return -1
	}
	f, err := strconv.ParseFloat(unsafe.String(&b[i], end-i), 8*int(unsafe.Sizeof(F(0))))
	if err != nil {
		return -1
	}
	*(*F)(p) = F(f)
	return end
}

func decodeTime(b []byte, i int, p unsafe.Pointer) int {
	end := plainStringEnd(b, i+1)
	if b[i] != '"' || !hasByteAt(b, end, '"') {
		return -1
	}
	t, ok := (*time.Time)(p), false
	if *t, ok = timetext.ParseUTC(b[i+1 : end]); !ok && (!isRFC3339(b[i:end+1]) || t.UnmarshalJSON(b[i:end+1]) != nil) {
		return -1
	}
	return end + 1
}
