package jsondecode

import (
	"encoding"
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

// Most records decode into structs of strings, numbers and times. This file decodes such structs in one pass and,
// unlike the JSON library, does not copy the record. It reports no errors: on any unusual input it stops, and the JSON
// library decodes the record from the start.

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
	shape  *Shape
	fields []flatField
	// fieldsByNameLength[n] is a bit set of the fields whose name length, modulo 32, is n.
	fieldsByNameLength [32]uint64
	depth              int
	// expectedMembers has the members of the first object that was decoded. Most producers repeat its key order.
	expectedMembers atomic.Pointer[[]expectedMember]
}

type flatField struct {
	name   string
	bit    uint64 // identifies the field in a set
	offset uintptr
	decode valueDecoder
}

func structDecoderOf(s *Shape, outer []reflect.Type) valueDecoder {
	if len(s.Fields) > 64 {
		return nil
	}
	d := &structDecoder{shape: s, depth: len(outer)}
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
		d.fields = append(d.fields, flatField{f.Name, 1 << n, offset, decode})
		d.fieldsByNameLength[len(f.Name)%32] |= 1 << n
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
	known := d.expectedMembers.Load()
	if known != nil {
		expected = *known
	}
	var resembled uint64 // the fields of which an unused key may be a misspelling
	i++
	for seen, next := uint64(0), 0; ; { // next is 0 only for the first member
		if next < len(expected) {
			first := next
			if i, next = decodeExpectedMembers(expected, next, b, i, p); i < 0 {
				return -1
			}
			if next > first {
				decoded := expected[next-1].matchedFieldsMask&^expected[first].matchedFieldsMask | expected[first].bit
				if seen&decoded != 0 {
					return -1
				}
				seen |= decoded
			}
		}
		start := i
		if i = SkipSpace(b, i); hasByteAt(b, i, '}') {
			// A recordInspector decides whether the object has its fields under other keys.
			if resembled&^seen != 0 || seen == 0 && next > 0 && d.depth == 1 {
				return -1
			}
			// An expected key is not parsed, so it must not resemble a field.
			if len(learned) > 0 && resembled == 0 {
				d.expectedMembers.Store(new(learned))
			}
			return i + 1
		}
		var n int
		if i, n = d.decodeKey(b, i, next == 0, &resembled); i < 0 || i == len(b) {
			return -1
		}
		var field *flatField
		if n >= 0 {
			if field = &d.fields[n]; seen&field.bit != 0 {
				return -1
			}
			seen |= field.bit
		}
		if known == nil && len(learned) < maxExpectedMembers {
			learned = append(learned, newExpectedMember(b[start:i], field, seen))
		}
		next = nextExpectedMember(expected, next, field)
		var ok bool
		if field != nil && b[i] != 'n' {
			i = field.decode(b, i, unsafe.Add(p, field.offset))
			ok = i >= 0
		} else {
			i, ok = skipValue(b, i, d.depth)
		}
		if !ok {
			return -1
		}
	}
}

// decodeKey decodes the text before a member's value: a comma (except for the first member), the key and a colon. It
// returns the offset of the value, or -1 if the text is not in that form. It also returns the index of the field that
// matches the key, or -1. In the latter case, it adds the fields with a similar name to the bit set resembled.
func (d *structDecoder) decodeKey(b []byte, i int, first bool, resembled *uint64) (value, field int) {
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
	key := b[i+1 : end]
	field = d.find(key)
	if field < 0 {
		d.shape.resembling(key, func(n int) { *resembled |= 1 << n })
	}
	return SkipSpace(b, colon+1), field
}

// find returns the field that matches an ASCII key, exactly or else ignoring case, or -1.
func (d *structDecoder) find(key []byte) int {
	found := -1
	for set := d.fieldsByNameLength[len(key)%32]; set != 0; set &= set - 1 {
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

// decodeInt decodes only the sign and digits of a number. If a fraction or an exponent follows, the caller finds no
// delimiter after the digits and falls back to the JSON library.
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
	end := plainStringEnd(b, i+len(`"2006-01-02T15:04:05`)) // skip the fixed-width prefix, which both time parsers validate
	if b[i] != '"' || !hasByteAt(b, end, '"') {
		return -1
	}
	t, ok := (*time.Time)(p), false
	if *t, ok = timetext.ParseUTC(b[i+1 : end]); !ok && (!isRFC3339(b[i:end+1]) || t.UnmarshalJSON(b[i:end+1]) != nil) {
		return -1
	}
	return end + 1
}
