// Package canonical converts values of any type to text, so that the results of two runs can be compared.
//
// Invariant: the text contains no memory address, and does not depend on the order of a map.
package canonical

import (
	"encoding"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// maxDepth bounds the nesting of a value, so that a cycle is an error.
const maxDepth = 200

// Text returns the canonical text of v: equal values have the same text in any process. Package fmt does not
// suffice, because it prints addresses, and String methods may round or omit data.
func Text(v reflect.Value) (string, error) {
	var w textWriter
	text := w.text(v, 0)
	return text, w.err
}

// ApproximateText is like [Text], but omits the differences that a runner may cause: it rounds floats, whose sums depend on
// their order, equates empty slices and maps with nil ones, as a checkpoint does, and omits the zone of a time.Time.
func ApproximateText(v reflect.Value) (string, error) {
	w := textWriter{approximates: true}
	text := w.text(v, 0)
	return text, w.err
}

type textWriter struct {
	approximates bool
	err          error
}

// roundedText keeps about two thirds of a float's digits. It also drops the remainder of a sum that should be 0.
func roundedText(v reflect.Value) string {
	digits := 10
	if v.Kind() == reflect.Float32 {
		digits = 5
	}
	if math.Abs(v.Float()) < math.Pow10(-digits) {
		return "0"
	}
	return strconv.FormatFloat(v.Float(), 'g', digits, 64)
}

func (w *textWriter) text(v reflect.Value, depth int) string {
	if depth > maxDepth && w.err == nil {
		w.err = fmt.Errorf("a value of type %v is cyclic, or nested more than %d levels deep", v.Type(), maxDepth)
	}
	if w.err != nil {
		return ""
	}
	switch v.Kind() {
	case reflect.Invalid:
		return "nil"
	case reflect.Interface:
		v = makeAddressable(v)
		if err, ok := v.Interface().(error); ok && !(v.Elem().Kind() == reflect.Pointer && v.Elem().IsNil()) {
			// The unexported fields of an error value are ignored, because they often hold a stack trace.
			if t := reflect.Indirect(v.Elem()).Type(); t.Kind() == reflect.Struct && hasExportedFields(t) {
				return strconv.Quote(err.Error()) + " " + w.text(v.Elem(), depth+1)
			}
			return strconv.Quote(err.Error())
		}
		return w.text(v.Elem(), depth+1)
	case reflect.Pointer:
		return w.text(v.Elem(), depth+1)
	case reflect.Slice, reflect.Map:
		if v.IsNil() || w.approximates && v.Len() == 0 { // JSON and SQL distinguish null from an empty list
			return "nil"
		}
	case reflect.Float32, reflect.Float64:
		if w.approximates {
			return roundedText(v)
		}
	case reflect.String:
		return strconv.Quote(v.String())
	}
	v = makeAddressable(v)
	if at, isTime := v.Addr().Interface().(*time.Time); isTime && w.approximates {
		v = reflect.ValueOf(new(at.UTC())).Elem()
	}
	if m, ok := v.Addr().Interface().(encoding.TextMarshaler); ok {
		// Ignore MarshalText for a struct with exported fields. The method may be promoted from an embedded field, such as
		// a time.Time, and would then omit the other fields.
		if v.Kind() != reflect.Struct || !hasExportedFields(v.Type()) {
			if text, err := m.MarshalText(); err == nil && (v.CanInt() || v.CanUint() || v.CanFloat()) { // a sink may write either form
				return strconv.Quote(string(text)) + " " + scalarText(v)
			} else if err == nil {
				return strconv.Quote(string(text))
			}
		}
	}
	var parts []string
	switch v.Kind() {
	case reflect.Struct:
		_, isProto := v.Addr().Type().MethodByName("ProtoReflect") // skip a protobuf message's unexported fields, which are caches
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() || !isProto {
				parts = append(parts, f.Name+": "+w.text(makeAddressable(v.Field(i)), depth+1))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return "bytes(" + strconv.Quote(string(v.Bytes())) + ")"
		}
		for i := range v.Len() {
			parts = append(parts, w.text(v.Index(i), depth+1))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, w.text(key, depth+1)+": "+w.text(value, depth+1))
		}
		slices.Sort(parts)
		return "{" + strings.Join(parts, ", ") + "}"
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
		if v.Kind() != reflect.Func || v.IsNil() || !v.Type().CanSeq() {
			return v.Kind().String()
		}
		for value := range v.Seq() { // the values of a GroupByKey, which have no order
			parts = append(parts, w.text(value, depth+1))
		}
		slices.Sort(parts)
	default:
		return scalarText(v)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func hasExportedFields(t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}

func scalarText(v reflect.Value) string {
	switch {
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10)
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'g', -1, v.Type().Bits())
	case v.CanComplex():
		return strconv.FormatComplex(v.Complex(), 'g', -1, v.Type().Bits())
	}
	return strconv.FormatBool(v.Bool())
}

// makeAddressable returns v as an addressable value whose methods can be called, even if it is an unexported field.
func makeAddressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// GuessKey guesses the key of a value: the field Key of a struct, or else its first exported field. For a string, it
// returns the text before the first separator. Other values are their own key.
func GuessKey(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		if i := strings.IndexAny(v.String(), ",;\t "); i >= 0 {
			return reflect.ValueOf(v.String()[:i])
		}
	case reflect.Struct:
		if f, ok := v.Type().FieldByName("Key"); ok && len(f.Index) == 1 {
			return v.Field(f.Index[0])
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				return v.Field(i)
			}
		}
	}
	return v
}

// IsData reports whether the text of a value of type t can be taken while a job uses it. That excludes a sequence, which only
// its consumer may iterate, and objects with channels or locks, which other goroutines may change.
func IsData(t reflect.Type) bool { return isData(t, map[reflect.Type]bool{}) }

func isData(t reflect.Type, seen map[reflect.Type]bool) bool {
	if _, isProto := t.MethodByName("ProtoReflect"); seen[t] || isProto {
		return true
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Func, reflect.Chan:
		return false
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return isData(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if !isData(f.Type, seen) {
				return false
			}
		}
	}
	return t.PkgPath() != "sync" && t.PkgPath() != "sync/atomic"
}
