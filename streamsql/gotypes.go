package streamsql

import (
	"cmp"
	"encoding"
	"encoding/json"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/model"
)

// A Decimal is an exact number as text, such as "19.90". It has the type numeric. The empty Decimal is NULL.
type Decimal string

// A codec converts between a Go type and an SQL type. Its functions take the address of the Go value.
type codec struct {
	typ      value.Type
	nullable bool // write accepts NULL
	read     func(unsafe.Pointer) value.Value
	write    func(unsafe.Pointer, value.Value) // the Go value must be zero
	form     form
}

// A form is how a Go value is held by a [value.Value]. The common types need no call of read or write.
type form uint8

const (
	converted form = iota
	asWord         // the Go value has the bits of N
	asText         // the Go value is S
)

func (c *codec) in(f form) *codec {
	c.form = f
	return c
}

// A field is a column of a Go type.
type field struct {
	*codec
	name, path string
	goType     reflect.Type
	offset     uintptr
}

func (f field) matches(column string) bool {
	return columnname.Similar(f.name, column)
}

func (f field) eval() expr.Eval {
	read, offset := f.read, f.offset
	switch { // the most common types are read without a second call
	case f.form == asText:
		return func(p unsafe.Pointer) value.Value { return value.Value{S: *(*string)(unsafe.Add(p, offset))} }
	case f.form == asWord:
		return func(p unsafe.Pointer) value.Value { return value.Value{N: *(*int64)(unsafe.Add(p, offset))} }
	case f.goType.Kind() == reflect.Uint8 && f.typ.Kind == value.SmallInt:
		return func(p unsafe.Pointer) value.Value { return value.Value{N: int64(*(*uint8)(unsafe.Add(p, offset)))} }
	}
	return func(p unsafe.Pointer) value.Value { return read(unsafe.Add(p, offset)) }
}

// plain returns the location of f if it needs no conversion, and otherwise the zero Field.
func (f field) plain() plan.Field {
	switch {
	case f.form == asWord:
		return plan.Field{Offset: f.offset, Size: 8}
	case f.goType.Kind() == reflect.Int32 && f.typ.Kind == value.Int:
		return plan.Field{Offset: f.offset, Size: 4}
	case f.goType.Kind() == reflect.Uint8 && f.typ.Kind == value.SmallInt:
		return plan.Field{Offset: f.offset, Size: 1}
	}
	return plan.Field{}
}

func (f *field) set(p unsafe.Pointer, v value.Value) {
	if !f.accepts(v) {
		value.Fail("a result is NULL, which %s cannot hold; make it a pointer, or use coalesce", f.path)
	}
	f.write(unsafe.Add(p, f.offset), v)
}

// setFields sets the fields of the struct at p to the columns of a row.
func setFields(p unsafe.Pointer, fields []field, row value.Row) {
	for i := range fields {
		f := &fields[i]
		if f.form == asWord {
			if v := row.Word(i); !v.Null {
				*(*int64)(unsafe.Add(p, f.offset)) = v.N
				continue
			}
		}
		f.set(p, row.Get(i))
	}
}

var (
	timeType      = reflect.TypeFor[time.Time]()
	timestampType = reflect.TypeFor[model.Timestamp]()
	wordStart     = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-rt-z])`)
)

func hasTextMethods(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) && p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func isNull(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.PkgPath() == "database/sql" && strings.HasPrefix(t.Name(), "Null")
}

// isRecord reports whether t has several columns, instead of being one. A struct that embeds a time has its methods.
func isRecord(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || isNull(t) {
		return false
	}
	return !hasTextMethods(t) || t.NumField() > 1 && slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.Anonymous && hasTextMethods(f.Type) })
}

// fieldsOf returns the columns of an element type.
func fieldsOf(t reflect.Type) []field {
	if t.Kind() == reflect.Pointer && isRecord(t.Elem()) {
		fail("the element type %v is a pointer; convert the elements to %v with transforms.Map", t, t.Elem())
	}
	if t.PkgPath() == timestampType.PkgPath() && strings.HasPrefix(t.Name(), "KV[") {
		return append(flatten(t.Field(0).Type, "key", "Key", 0, nil), flatten(t.Field(1).Type, "value", "Value", t.Field(1).Offset, nil)...)
	}
	return flatten(t, "value", cmp.Or(t.Name(), "the result"), 0, nil)
}

// flatten returns the columns of t, which is at the given offset. The outer types enclose it.
func flatten(t reflect.Type, name, path string, offset uintptr, outer []reflect.Type) (fields []field) {
	if !isRecord(t) {
		return []field{{codecOf(t, path, outer), name, path, t, offset}}
	}
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(cmp.Or(f.Tag.Get("sql"), strings.TrimPrefix(f.Tag.Get("json"), "-")), ",")
		switch path := path + "." + f.Name; {
		case f.Tag.Get("sql") == "-":
		case f.Anonymous && tag == "" && isRecord(f.Type):
			fields = append(fields, flatten(f.Type, "", path, offset+f.Offset, append(outer, t))...)
		case f.IsExported():
			name := cmp.Or(tag, strings.ToLower(wordStart.ReplaceAllString(f.Name, "${1}${3}_${2}${4}")))
			fields = append(fields, field{codecOf(f.Type, path, append(outer, t)), name, path, f.Type, offset + f.Offset})
		}
	}
	for i, f := range fields {
		if j := slices.IndexFunc(fields[:i], func(o field) bool { return o.name == f.name }); j >= 0 {
			fail("%s and %s are both column %s; give one of them an sql tag", fields[j].path, f.path, f.name)
		}
	}
	return fields
}

// codecFor returns the codec of types with the memory layout of T.
func codecFor[T any](k value.Kind, read func(T) value.Value, write func(value.Value) T) *codec {
	return &codec{typ: k.Type(), read: func(p unsafe.Pointer) value.Value { return read(*(*T)(p)) }, write: func(p unsafe.Pointer, v value.Value) { *(*T)(p) = write(v) }}
}

func integerCodec[T int | int8 | int16 | int32 | int64 | uint8 | uint16 | uint32](k value.Kind, path string) *codec {
	return &codec{typ: k.Type(), read: func(p unsafe.Pointer) value.Value { return value.Value{N: int64(*(*T)(p))} }, write: func(p unsafe.Pointer, v value.Value) {
		if *(*T)(p) = T(v.N); int64(T(v.N)) != v.N {
			value.Fail("%d does not fit in %s; use a wider type", v.N, path)
		}
	}}
}

func unsignedCodec[T uint | uint64](path string) *codec {
	return codecFor(value.Numeric, func(n T) value.Value {
		if uint64(n) > math.MaxInt64 {
			return value.Value{S: strconv.FormatUint(uint64(n), 10)}
		}
		return value.Value{N: int64(n)}
	}, func(v value.Value) T {
		text := value.Format(value.Numeric.Type(), value.Normalize(value.Numeric.Type(), v), nil)
		n, err := strconv.ParseUint(text, 10, 8*int(unsafe.Sizeof(T(0))))
		if err != nil {
			value.Fail("%s does not fit in %s; use another type", text, path)
		}
		return T(n)
	})
}

func check(path string, err error) {
	if err != nil {
		value.Fail("converting %s: %v", path, err)
	}
}

// textual returns the codec of a type that holds the text of an SQL value, and is empty for NULL.
func textual[T Decimal | json.RawMessage](k value.Kind, path string) *codec {
	c := codecFor(k, func(text T) value.Value {
		if len(text) == 0 {
			return value.Null
		}
		v, err := value.Parse(k.Type(), string(text), nil)
		check(path, err)
		return v
	}, func(v value.Value) (text T) {
		if !v.Null {
			text = T(value.Format(k.Type(), v, nil))
		}
		return text
	})
	c.nullable = true
	return c
}

func codecOf(t reflect.Type, path string, outer []reflect.Type) *codec {
	switch {
	case t == timeType:
		return codecFor(value.TimestampTZ, func(t time.Time) value.Value { return value.OfTime(t.UnixMicro()) }, value.Value.Time)
	case t == timestampType:
		return codecFor(value.TimestampTZ, value.OfTime, func(v value.Value) int64 { return v.N })
	case t == reflect.TypeFor[time.Duration]():
		return codecFor(value.Interval, func(d time.Duration) value.Value { return value.Value{N: d.Microseconds()} }, func(v value.Value) time.Duration {
			d, fits := value.MulInts(v.N+int64(v.Aux)*value.Day, 1000)
			if !fits || v.S != "" || max(v.Aux, -v.Aux) > 1<<20 {
				value.Fail("an interval has months or is too long for %s; use a string", path)
			}
			return time.Duration(d)
		})
	case t == reflect.TypeFor[Decimal]():
		return textual[Decimal](value.Numeric, path)
	case t == reflect.TypeFor[json.RawMessage]():
		return textual[json.RawMessage](value.JSON, path)
	case hasTextMethods(t) && !isRecord(t):
		return &codec{typ: value.Text.Type(), read: func(p unsafe.Pointer) value.Value {
			text, err := reflect.NewAt(t, p).Interface().(encoding.TextMarshaler).MarshalText()
			check(path, err)
			return value.Value{S: string(text)}
		}, write: func(p unsafe.Pointer, v value.Value) {
			check(path, reflect.NewAt(t, p).Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(v.S)))
		}}
	case slices.Contains(outer, t) || t.Kind() == reflect.Map || t.Kind() == reflect.Interface || t.Kind() == reflect.Array:
		return jsonCodec(t, path)
	}
	if c := scalarCodec(t.Kind(), path); c != nil {
		return c
	}
	return compoundCodec(t, path, append(outer, t))
}

func scalarCodec(k reflect.Kind, path string) *codec {
	switch k {
	case reflect.Bool:
		return codecFor(value.Bool, value.OfBool, value.Value.IsTrue)
	case reflect.Int:
		if strconv.IntSize < 64 {
			return integerCodec[int](value.BigInt, path)
		}
		return integerCodec[int](value.BigInt, path).in(asWord)
	case reflect.Int8:
		return integerCodec[int8](value.SmallInt, path)
	case reflect.Int16:
		return integerCodec[int16](value.SmallInt, path)
	case reflect.Int32:
		return integerCodec[int32](value.Int, path)
	case reflect.Int64:
		return integerCodec[int64](value.BigInt, path).in(asWord)
	case reflect.Uint8:
		return integerCodec[uint8](value.SmallInt, path)
	case reflect.Uint16:
		return integerCodec[uint16](value.Int, path)
	case reflect.Uint32:
		return integerCodec[uint32](value.BigInt, path)
	case reflect.Uint:
		return unsignedCodec[uint](path)
	case reflect.Uint64:
		return unsignedCodec[uint64](path)
	case reflect.Float32:
		return codecFor(value.Real, func(f float32) value.Value { return value.OfFloat(float64(f)) }, func(v value.Value) float32 { return float32(v.Float()) })
	case reflect.Float64:
		return codecFor(value.Double, value.OfFloat, value.Value.Float).in(asWord)
	case reflect.String:
		return codecFor(value.Text, func(s string) value.Value { return value.Value{S: s} }, func(v value.Value) string { return v.S }).in(asText)
	}
	return nil
}

func jsonCodec(t reflect.Type, path string) *codec {
	return &codec{typ: value.JSON.Type(), nullable: true, read: func(p unsafe.Pointer) value.Value {
		text, err := json.Marshal(reflect.NewAt(t, p).Interface())
		check(path, err)
		return value.Value{S: string(text), Null: string(text) == "null"}
	}, write: func(p unsafe.Pointer, v value.Value) {
		if !v.Null {
			check(path, json.Unmarshal([]byte(v.S), reflect.NewAt(t, p).Interface()))
		}
	}}
}

// optional returns the codec of a type that holds a value of inner, or NULL. The functions return the address of that
// value: get returns nil for NULL, and create makes the value present.
func optional(inner *codec, get, create func(unsafe.Pointer) unsafe.Pointer) *codec {
	return &codec{typ: inner.typ, nullable: true, read: func(p unsafe.Pointer) value.Value {
		if p = get(p); p == nil {
			return value.Null
		}
		return inner.read(p)
	}, write: func(p unsafe.Pointer, v value.Value) {
		if !v.Null {
			inner.write(create(p), v)
		}
	}}
}

func compoundCodec(t reflect.Type, path string, outer []reflect.Type) *codec {
	switch {
	case t.Kind() == reflect.Pointer:
		return optional(codecOf(t.Elem(), path, outer), func(p unsafe.Pointer) unsafe.Pointer { return *(*unsafe.Pointer)(p) }, func(p unsafe.Pointer) unsafe.Pointer {
			*(*unsafe.Pointer)(p) = reflect.New(t.Elem()).UnsafePointer()
			return *(*unsafe.Pointer)(p)
		})
	case isNull(t):
		valid := t.Field(1).Offset
		return optional(codecOf(t.Field(0).Type, path, outer), func(p unsafe.Pointer) unsafe.Pointer {
			if !*(*bool)(unsafe.Add(p, valid)) {
				return nil
			}
			return p
		}, func(p unsafe.Pointer) unsafe.Pointer { *(*bool)(unsafe.Add(p, valid)) = true; return p })
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return sliceCodec(t, field{codec: codecOf(t.Elem(), path, outer), path: "an element of " + path})
	case t.Kind() != reflect.Struct:
		fail(`%s has type %v, which SQL does not support; change it, or give the field the tag sql:"-"`, path, t)
	}
	c, fields := &codec{typ: value.Struct.Type()}, flatten(t, "", path, 0, outer)
	for _, f := range fields {
		c.typ.Fields = append(c.typ.Fields, value.Field{Name: f.name, Type: f.typ})
	}
	c.read = func(p unsafe.Pointer) value.Value {
		var b []byte
		for _, f := range fields {
			b = value.AppendJSON(append(value.AppendQuoted(append(b, ','), f.name), ':'), f.typ, f.read(unsafe.Add(p, f.offset)), time.UTC)
		}
		return value.Value{S: "{" + string(b[min(len(b), 1):]) + "}"}
	}
	c.write = func(p unsafe.Pointer, v value.Value) {
		for i, f := range fields {
			fields[i].set(p, value.Nested(f.typ, value.FieldOf(v.S, f.name)))
		}
	}
	return c
}

func sliceCodec(t reflect.Type, elem field) *codec {
	array := value.ArrayOf(elem.typ)
	return &codec{typ: array, nullable: true, read: func(p unsafe.Pointer) value.Value {
		s := reflect.NewAt(t, p).Elem()
		elements := make([]value.Value, s.Len())
		for i := range elements {
			elements[i] = elem.read(s.Index(i).Addr().UnsafePointer())
		}
		return value.OfArray(elem.typ, elements)
	}, write: func(p unsafe.Pointer, v value.Value) {
		if v.Null {
			return
		}
		elements := value.Elements(array, v)
		s := reflect.MakeSlice(t, len(elements), len(elements))
		for i, e := range elements {
			elem.set(s.Index(i).Addr().UnsafePointer(), e)
		}
		reflect.NewAt(t, p).Elem().Set(s)
	}}
}
