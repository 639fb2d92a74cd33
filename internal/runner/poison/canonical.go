package poison

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
)

// This file formats a value as canonical text. The text covers the whole value and contains no addresses, so it is
// the same in every attempt.

// The size of the text and the recursion depth are limited, because following a value's pointers could visit all of the
// program's memory.
const (
	maxTextBytes = 64 << 20
	maxDepth     = 10_000
)

// elementDigest returns a hash of the value that element points to.
func elementDigest(element reflect.Value) (string, error) {
	text, err := canonicalText(element.Elem())
	sum := sha256.Sum256(text)
	return string(sum[:]), err
}

// canonicalText formats v, including unexported fields and pointer targets. It calls no user code.
func canonicalText(v reflect.Value) ([]byte, error) {
	if k := v.Kind(); k == reflect.Func || k == reflect.Chan {
		return nil, fmt.Errorf("cannot identify an element of type %v: functions and channels have no content to compare", v.Type())
	}
	var s canonicalTextWriter
	if err := engine.CallWithRecover(func() error { s.writeValue(v); return nil }); err != nil { // reflection panics on some cgo types
		return nil, fmt.Errorf("the element cannot be read: %w", err)
	}
	if s.isFull() {
		return nil, errors.New("the element, with all that it points to, is larger than 64 MiB or nested more than 10,000 levels deep")
	}
	return s.text, nil
}

type canonicalTextWriter struct {
	text             []byte
	referencesOnPath map[visitedReference]bool // references on the path to the current value
	tooDeep          bool                      // the path got too long
}

type visitedReference struct {
	typ     reflect.Type
	address unsafe.Pointer
	len     int
}

func (s *canonicalTextWriter) isFull() bool      { return s.tooDeep || len(s.text) > maxTextBytes }
func (s *canonicalTextWriter) write(text string) { s.text = append(s.text, text...) }

func (s *canonicalTextWriter) writeValue(v reflect.Value) {
	switch k := v.Kind(); {
	case s.isFull():
	case k == reflect.Bool:
		s.text = strconv.AppendBool(s.text, v.Bool())
	case v.CanInt():
		s.text = strconv.AppendInt(s.text, v.Int(), 10)
	case v.CanUint():
		s.text = strconv.AppendUint(s.text, v.Uint(), 10)
	case v.CanFloat():
		s.text = strconv.AppendFloat(s.text, v.Float(), 'g', -1, v.Type().Bits())
	case v.CanComplex():
		s.write(strconv.FormatComplex(v.Complex(), 'g', -1, v.Type().Bits()))
	case k == reflect.String:
		s.text = strconv.AppendQuote(s.text, v.String())
	case k == reflect.Struct:
		s.writeFields(v)
	case k == reflect.Array:
		s.writeList(v)
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		s.text = strconv.AppendQuote(s.text, string(v.Bytes()))
	case k == reflect.Slice: // nil equals empty, because a coder may convert one to the other
		s.writePointee(v, v.Len(), s.writeList)
	case k == reflect.Map:
		s.writePointee(v, 0, s.writeMapEntries)
	case v.IsNil():
		s.write("nil")
	case k == reflect.Pointer:
		s.write("&")
		s.writePointee(v, 0, func(v reflect.Value) { s.writeValue(v.Elem()) })
	case k == reflect.Interface:
		s.write(v.Elem().Type().String() + "(")
		s.writeValue(v.Elem())
		s.write(")")
	default: // a function, a channel, or an unsafe pointer
		s.write(v.Type().String())
	}
}

// writePointee formats the target of v, unless it is part of a cycle.
func (s *canonicalTextWriter) writePointee(v reflect.Value, n int, format func(reflect.Value)) {
	r := visitedReference{v.Type(), v.UnsafePointer(), n}
	if s.referencesOnPath[r] {
		s.write("(cycle)")
		return
	}
	if s.referencesOnPath == nil {
		s.referencesOnPath = map[visitedReference]bool{}
	}
	s.referencesOnPath[r], s.tooDeep = true, len(s.referencesOnPath) >= maxDepth
	format(v)
	delete(s.referencesOnPath, r)
}

func (s *canonicalTextWriter) writeList(v reflect.Value) {
	s.write("[")
	for i := 0; i < v.Len() && !s.isFull(); i++ {
		if i > 0 {
			s.write(" ")
		}
		s.writeValue(v.Index(i))
	}
	s.write("]")
}

func (s *canonicalTextWriter) writeMapEntries(v reflect.Value) {
	start := len(s.text)
	var entries []string
	for it := v.MapRange(); it.Next() && !s.isFull(); {
		from := len(s.text)
		s.writeValue(it.Key())
		s.write(":")
		s.writeValue(it.Value())
		entries = append(entries, string(s.text[from:]))
	}
	slices.Sort(entries)
	s.text = s.text[:start]
	s.write("map[" + strings.Join(entries, " ") + "]")
}

func (s *canonicalTextWriter) writeFields(v reflect.Value) {
	typ := v.Type()
	if !v.CanAddr() {
		copied := reflect.New(typ).Elem()
		copied.Set(v)
		v = copied
	}
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		s.text = p.AppendFormat(s.text, time.RFC3339Nano)
		return
	case *time.Location:
		s.write(p.String())
		return
	}
	s.write("{")
	first := true
	for i := range typ.NumField() {
		f := typ.Field(i)
		if isVolatileField(f) {
			continue
		}
		if !first {
			s.write(" ")
		}
		first = false
		s.write(f.Name + ":")
		s.writeValue(reflect.NewAt(f.Type, v.Field(i).Addr().UnsafePointer()).Elem()) // makes unexported fields readable
	}
	s.write("}")
}

// isVolatileField reports whether a field may change while its value is only being read, as locks and protobuf caches do.
func isVolatileField(f reflect.StructField) bool {
	from := f.Type.PkgPath()
	return f.Name == "_" || f.Name == "sizeCache" || from == "sync" || strings.HasPrefix(from, "google.golang.org/protobuf/internal/")
}
