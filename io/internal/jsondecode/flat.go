package jsondecode

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/millrace/millrace/io/internal/timetext"
)

// Most records decode into structs of strings, numbers and times. This file converts the values that a [Scanner] has found to
// the fields of such structs. It reports no errors: on any unusual input it stops, and the JSON library decodes the record
// from the start.

// A valueDecoder decodes a valid value that is not null into the zero value at p, or reports false to give up. For a struct,
// s has scanned the value itself. For other types, s has scanned the enclosing object.
type valueDecoder func(s *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool

// A flatType is a type that this file supports.
type flatType struct {
	decode valueDecoder
	// object is set for a struct, and for a pointer to one.
	object *flatStruct
}

// flatTypeOf describes t, whose shape is s. The result is zero if t is not supported. The outer argument lists the types
// that enclose t.
func flatTypeOf(t reflect.Type, s *Shape, outer []reflect.Type) flatType {
	switch methods := reflect.PointerTo(t); {
	case t == timeType:
		return flatType{decode: decodeTime}
	case methods.Implements(reflect.TypeFor[json.Unmarshaler]()), methods.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()),
		t == reflect.TypeFor[json.Number](), slices.Contains(outer, t):
		return flatType{}
	case t.Kind() == reflect.Struct:
		return flatStructOf(s, append(outer, t))
	case t.Kind() != reflect.Pointer:
		return flatType{decode: scalarDecoders[t.Kind()]}
	}

	elemType := t.Elem()
	elem := flatTypeOf(elemType, s, append(outer, t))
	if elem.decode == nil {
		return flatType{}
	}
	return flatType{object: elem.object, decode: func(s *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
		target := reflect.New(elemType).UnsafePointer()
		*(*unsafe.Pointer)(p) = target
		return elem.decode(s, record, at, target)
	}}
}

var scalarDecoders = map[reflect.Kind]valueDecoder{
	reflect.String: decodeString, reflect.Bool: decodeBool, reflect.Float32: decodeFloat[float32], reflect.Float64: decodeFloat[float64],
	reflect.Int: decodeInt[int], reflect.Int8: decodeInt[int8], reflect.Int16: decodeInt[int16], reflect.Int32: decodeInt[int32], reflect.Int64: decodeInt[int64],
	reflect.Uint: decodeInt[uint], reflect.Uint8: decodeInt[uint8], reflect.Uint16: decodeInt[uint16], reflect.Uint32: decodeInt[uint32], reflect.Uint64: decodeInt[uint64],
}

type flatStruct struct {
	shape       *Shape
	fields      []flatField
	isOutermost bool
}

type flatField struct {
	flatType
	offset uintptr
}

func flatStructOf(s *Shape, outer []reflect.Type) flatType {
	if len(s.Fields) > 64 {
		return flatType{}
	}
	d := &flatStruct{shape: s, isOutermost: len(outer) == 1}
	for _, f := range s.Fields {
		var offset uintptr
		field := reflect.StructField{Type: s.Type}
		for _, index := range f.Index {
			if field.Type.Kind() != reflect.Struct { // an embedded pointer
				return flatType{}
			}
			field = field.Type.Field(index)
			offset += field.Offset
		}
		t := flatTypeOf(field.Type, f.Shape, outer)
		if t.decode == nil || !field.IsExported() || strings.Contains(field.Tag.Get("json"), ",string") || strings.ContainsFunc(f.Name, isUnsupportedNameRune) {
			return flatType{}
		}
		d.fields = append(d.fields, flatField{t, offset})
	}
	return flatType{decode: d.decode, object: d}
}

func isUnsupportedNameRune(r rune) bool {
	return r < ' ' || r > '~' || strings.ContainsRune("\"'`\\", r)
}

// A flatScanner scans the objects of one struct. It has a slot for each field, and then one for a misspelling of each field.
type flatScanner struct {
	*Scanner
	// byField has the scanner that the decoder of each field needs.
	byField []*flatScanner
}

var errUnusualKey = errors.New("the key needs an inspection")

func (d *flatStruct) newScanner() *flatScanner {
	s := new(flatScanner)
	s.Scanner = NewScanner(2*len(d.fields), func(key string) (Target, error) { return d.resolve(s, key) })
	for _, f := range d.fields {
		if f.object != nil {
			s.byField = append(s.byField, f.object.newScanner())
		} else {
			s.byField = append(s.byField, s)
		}
	}
	return s
}

func (d *flatStruct) resolve(s *flatScanner, key string) (target Target, err error) {
	if strings.ContainsFunc(key, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return target, errUnusualKey
	}
	target.Slot = d.shape.FindField([]byte(key))
	if target.Slot >= 0 {
		if d.fields[target.Slot].object != nil {
			target.Nested = s.byField[target.Slot].Scanner
		}
		return target, nil
	}

	d.shape.resembling([]byte(key), func(field int) {
		if target.Slot >= 0 {
			err = errUnusualKey
		}
		target.Slot = len(d.fields) + field
	})
	return target, err
}

func (d *flatStruct) decode(s *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
	if record[at.Start] != '{' || s.HasCollision {
		return false
	}

	// A recordInspector decides whether an object has its fields under other keys.
	hasField := false
	values, misspelled := s.Values[:len(d.fields)], s.Values[len(d.fields):]
	for i := range values {
		value := &values[i]
		if value.End == 0 {
			if misspelled[i].End != 0 {
				return false
			}
			continue
		}
		hasField = true
		f := &d.fields[i]
		if record[value.Start] != 'n' && !f.decode(s.byField[i], record, value, unsafe.Add(p, f.offset)) {
			return false
		}
	}
	return hasField || !d.isOutermost
}

// A flatDecoder decodes the records of a struct. It is safe for concurrent use.
type flatDecoder struct {
	flatType
	scanners sync.Pool
}

// newFlatDecoder returns the decoder of t, whose shape is s, or nil if t is not supported.
func newFlatDecoder(t reflect.Type, s *Shape) *flatDecoder {
	d := &flatDecoder{flatType: flatTypeOf(t, s, nil)}
	if d.object == nil {
		return nil
	}
	d.scanners.New = func() any { return d.object.newScanner() }
	return d
}

// decodeRecord decodes a record into the zero value at p, or reports false to give up.
func (d *flatDecoder) decodeRecord(record []byte, p unsafe.Pointer) bool {
	s := d.scanners.Get().(*flatScanner)
	ok := s.Scan(record) == nil && d.decode(s, record, &s.Object, p)
	d.scanners.Put(s)
	return ok
}

func decodeString(s *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
	if record[at.Start] != '"' {
		return false
	}
	text := record[at.Start+1 : at.End-1]
	if (at.IsPlainString || bytes.IndexByte(text, '\\') < 0) && s.IsUTF8(text) {
		*(*string)(p) = string(text)
		return true
	}
	return json.Unmarshal(record[at.Start:at.End], (*string)(p)) == nil
}

func decodeBool(_ *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
	first := record[at.Start]
	*(*bool)(p) = first == 't'
	return first == 't' || first == 'f'
}

func decodeInt[I int | int8 | int16 | int32 | int64 | uint | uint8 | uint16 | uint32 | uint64](_ *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
	digits := record[at.Start:at.End]
	negative := digits[0] == '-'
	if negative {
		digits = digits[1:]
	}
	var magnitude uint64
	for _, c := range digits {
		if c-'0' > 9 {
			return false
		}
		magnitude = magnitude*10 + uint64(c-'0')
	}
	n := int64(magnitude)
	if len(digits) > 19 || n < 0 {
		return false
	}
	if negative {
		n = -n
	}
	v := I(n)
	*(*I)(p) = v
	return int64(v) == n && v < 0 == negative
}

func decodeFloat[F float32 | float64](_ *flatScanner, record []byte, at *Span, p unsafe.Pointer) bool {
	f, err := strconv.ParseFloat(unsafe.String(&record[at.Start], at.End-at.Start), 8*int(unsafe.Sizeof(F(0))))
	*(*F)(p) = F(f)
	return err == nil
}

func decodeTime(_ *flatScanner, record []byte, at *Span, p unsafe.Pointer) (ok bool) {
	quoted := record[at.Start:at.End]
	if quoted[0] != '"' || !at.IsPlainString && bytes.IndexByte(quoted, '\\') >= 0 {
		return false
	}
	t := (*time.Time)(p)
	*t, ok = timetext.ParseUTC(quoted[1 : len(quoted)-1])
	return ok || isRFC3339(quoted) && t.UnmarshalJSON(quoted) == nil
}
