// Package valuetext formats users' values for display, in a notation that resembles JSON. Unlike package fmt, it
// follows pointers. Unlike package json, it shows unexported fields and accepts every value. The text is not meant to
// be parsed.
//
// Invariant: the text contains no memory address, and its length is bounded even if the value is cyclic.
package valuetext

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// Format returns the text of v. Text beyond limit bytes is replaced with "…". A string is quoted only inside another
// value. A type's MarshalText, Error or String method, in that order, provides the text of its values.
func Format(v any, limit int) string {
	f := formatter{limit: limit}
	f.value(reflect.ValueOf(v))
	if f.Len() > limit {
		return strings.ToValidUTF8(f.String()[:limit], "") + "…"
	}
	return f.String()
}

type formatter struct {
	strings.Builder
	limit int
	path  []reference // the pointers, maps and slices that lead to the current value
}

type reference struct {
	address uintptr
	of      reflect.Type
	length  int
}

func (f *formatter) value(v reflect.Value) {
	kind := v.Kind()
	if !v.IsValid() || (kind == reflect.Pointer || kind == reflect.Interface) && v.IsNil() {
		f.WriteString("null")
		return
	}
	if !v.CanAddr() { // unexported fields and pointer methods are reachable only through an address
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	if text, ok := methodText(v); ok && !(isKV(v.Type()) && strings.Contains(text, "0x")) { // fmt prints nested pointers as addresses
		f.text(text)
		return
	}
	if kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice {
		r := reference{address: v.Pointer(), of: v.Type()}
		if kind == reflect.Slice {
			r.length = v.Len()
		}
		if slices.Contains(f.path, r) {
			f.WriteString("<cycle>")
			return
		}
		f.path = append(f.path, r)
		defer func() { f.path = f.path[:len(f.path)-1] }()
	}
	switch kind {
	case reflect.Pointer, reflect.Interface:
		f.value(v.Elem())
	case reflect.String:
		f.text(v.String())
	case reflect.Struct:
		f.fields(v)
	case reflect.Map:
		f.entries(v)
	case reflect.Slice, reflect.Array:
		if kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 && utf8.Valid(v.Bytes()) {
			f.WriteString(strconv.Quote(string(v.Bytes()[:min(v.Len(), f.limit)])))
			return
		}
		f.list("[", "]", v.Len(), func(i int) { f.value(v.Index(i)) })
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
		fmt.Fprintf(f, "<%v>", v.Type())
	default:
		fmt.Fprint(f, v)
	}
}

func (f *formatter) text(s string) {
	if s = s[:min(len(s), f.limit+1)]; f.Len() > 0 {
		s = strconv.Quote(s)
	}
	f.WriteString(s)
}

func (f *formatter) list(open, end string, n int, item func(i int)) {
	f.WriteString(open)
	for i := 0; i < n && f.Len() <= f.limit; i++ {
		if i > 0 {
			f.WriteByte(',')
		}
		item(i)
	}
	f.WriteString(end)
}

func (f *formatter) fields(v reflect.Value) {
	for field := range v.Type().Fields() {
		// Other goroutines may be writing to a struct that has a lock, and a concurrent read of a map ends the process.
		if t := field.Type; slices.Contains(lockTypes, t) || t.Kind() == reflect.Pointer && slices.Contains(lockTypes, t.Elem()) {
			fmt.Fprintf(f, "<%v>", v.Type())
			return
		}
	}
	f.list("{", "}", v.NumField(), func(i int) {
		field := v.Type().Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			name = field.Name
		}
		fmt.Fprintf(f, "%q:", name)
		f.value(v.Field(i))
	})
}

var lockTypes = []reflect.Type{reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex]()}

func (f *formatter) entries(v reflect.Value) {
	type entry struct {
		key   string
		value reflect.Value
	}
	var entries []entry
	for key, value := range v.Seq2() {
		k := formatter{limit: f.limit - f.Len(), path: f.path}
		if k.limit > 0 {
			k.value(key)
		}
		entries = append(entries, entry{k.String(), value})
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.key, b.key) })
	f.list("{", "}", len(entries), func(i int) {
		f.text(entries[i].key)
		f.WriteByte(':')
		f.value(entries[i].value)
	})
}

// methodText returns the text that a method of v provides. It ignores a method that fails or panics.
func methodText(v reflect.Value) (text string, ok bool) {
	defer func() { _ = recover() }()
	if v.Kind() == reflect.Struct && v.NumField() > 1 {
		for field := range v.Type().Fields() {
			// The method may be that of an embedded field, such as a time.Time, and would then hide the other fields.
			if field.Anonymous && (hasTextMethod(field.Type) || hasTextMethod(reflect.PointerTo(field.Type))) {
				return "", false
			}
		}
	}
	switch x := v.Addr().Interface().(type) {
	case encoding.TextMarshaler:
		b, err := x.MarshalText()
		return string(b), err == nil
	case error:
		return x.Error(), true
	case fmt.Stringer:
		return x.String(), true
	}
	return "", false
}

// isKV reports whether t is a model.KV or a pointer to one. Its String method formats the user's value with package fmt.
func isKV(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[interface{ AnyKey() any }]())
}

func hasTextMethod(t reflect.Type) bool {
	return slices.ContainsFunc([]reflect.Type{reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[error](), reflect.TypeFor[fmt.Stringer]()}, t.Implements)
}
