package csvio

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"
	"unsafe"
)

// A codec converts between a CSV cell and a struct field. Its functions are bound once to a field of a row variable
// that is reused for every row, which avoids per-row reflection.
type codec struct {
	newSetter   func(field reflect.Value) cellSetter   // nil if the type cannot be read
	newAppender func(field reflect.Value) cellAppender // nil if the type cannot be written
	// isText is set if cells hold arbitrary text, which may be empty or need quotes.
	isText bool
	// isPointer is set if the field may be nil.
	isPointer bool
	// lacksZone is set for times without a zone.
	lacksZone bool
	// lacksYear is set for dates without a year.
	lacksYear bool
	// keepsRawBytes is set if the cell's bytes are passed on unmodified.
	keepsRawBytes bool
	// usesTextMethods is set if the type's own methods convert the cell.
	usesTextMethods bool
	// isNumber is set for numeric fields, and isInteger for integer fields.
	isNumber, isInteger bool
}

// A cellSetter parses a CSV cell into the struct field that the setter is bound to. A nil slice represents an empty,
// unquoted cell. The setter does not retain the slice.
type cellSetter func(cell []byte) error

// A cellAppender formats the struct field that it is bound to as an unquoted CSV cell, and appends the cell to dst. It
// returns present == false if the field is a nil pointer.
type cellAppender func(dst []byte) (out []byte, present bool, err error)

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
)

// codecFor returns the codec for fields of type t. The layout and the time defaults apply only to time fields.
func codecFor(t reflect.Type, layout string, defaults timeDefaults) (codec, error) {
	base, pointer := t, false
	if t.Kind() == reflect.Pointer {
		base, pointer = t.Elem(), true
	}
	if layout != "" && !isTime(base) {
		return codec{}, fmt.Errorf("tag specifies a layout, but %v is not a time type; remove the layout", t)
	}
	if hasTextMethods(base) && base != timeType {
		return textCodec(t, pointer), nil
	}
	if isTime(base) {
		c, err := timeCodecs(layout, defaults)
		if pointer {
			return c.pointer, err
		}
		return c.value, err
	}
	c, ok := builtinTypeCodecs(base)
	if !ok {
		return codec{}, fmt.Errorf("unsupported column type %v; use a string, bool, number, time.Time, time.Duration, a type with UnmarshalText and MarshalText, or a pointer to one of those", t)
	}
	selected := c.value
	if pointer {
		selected = c.pointer
	}
	zero := reflect.Zero(base)
	selected.keepsRawBytes = base.Kind() == reflect.String
	selected.isInteger = zero.CanInt() && base != durationType || zero.CanUint()
	selected.isNumber = selected.isInteger || zero.CanFloat()
	return selected, nil
}

func isTime(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.ConvertibleTo(timeType)
}

// codecPair holds the codecs for a type and for pointers to it.
type codecPair struct{ value, pointer codec }

func builtinTypeCodecs(t reflect.Type) (codecPair, bool) {
	if t == durationType {
		return codecsOf(parseDuration, appendDuration, false), true
	}
	switch t.Kind() {
	case reflect.String:
		return stringCodecs(), true
	case reflect.Bool:
		return codecsOf(parseBool, func(dst []byte, b bool) ([]byte, error) { return strconv.AppendBool(dst, b), nil }, false), true
	case reflect.Int:
		return signedIntCodecs[int](), true
	case reflect.Int8:
		return signedIntCodecs[int8](), true
	case reflect.Int16:
		return signedIntCodecs[int16](), true
	case reflect.Int32:
		return signedIntCodecs[int32](), true
	case reflect.Int64:
		return signedIntCodecs[int64](), true
	case reflect.Uint:
		return unsignedIntCodecs[uint](), true
	case reflect.Uint8:
		return unsignedIntCodecs[uint8](), true
	case reflect.Uint16:
		return unsignedIntCodecs[uint16](), true
	case reflect.Uint32:
		return unsignedIntCodecs[uint32](), true
	case reflect.Uint64:
		return unsignedIntCodecs[uint64](), true
	case reflect.Float32:
		return floatCodecs[float32](), true
	case reflect.Float64:
		return floatCodecs[float64](), true
	}
	return codecPair{}, false
}

func stringCodecs() codecPair {
	c := codecsOf(
		func(cell []byte) (string, error) { return string(cell), nil },
		func(dst []byte, s string) ([]byte, error) { return append(dst, s...), nil }, true)
	c.value.newSetter = func(field reflect.Value) cellSetter {
		p, cache := (*string)(field.Addr().UnsafePointer()), new(stringCache)
		return func(cell []byte) error {
			*p = cache.stringOf(cell)
			return nil
		}
	}
	return c
}

// codecsOf builds codecs from V's parse and format functions. The codecs also work for named types with V's memory
// layout.
func codecsOf[V any](parse func([]byte) (V, error), format func([]byte, V) ([]byte, error), text bool) codecPair {
	value := codec{
		isText: text,
		newSetter: func(field reflect.Value) cellSetter {
			p := (*V)(field.Addr().UnsafePointer())
			return func(cell []byte) (err error) {
				*p, err = parse(cell)
				return err
			}
		},
		newAppender: func(field reflect.Value) cellAppender {
			p := (*V)(field.Addr().UnsafePointer())
			return func(dst []byte) ([]byte, bool, error) {
				dst, err := format(dst, *p)
				return dst, true, err
			}
		},
	}
	pointer := codec{
		isText: text, isPointer: true,
		newSetter: func(field reflect.Value) cellSetter {
			p := (**V)(field.Addr().UnsafePointer())
			return func(cell []byte) error {
				*p = nil
				if cell == nil || len(cell) == 0 && !text {
					return nil
				}
				v, err := parse(cell)
				if err == nil {
					*p = &v
				}
				return err
			}
		},
		newAppender: func(field reflect.Value) cellAppender {
			p := (**V)(field.Addr().UnsafePointer())
			return func(dst []byte) ([]byte, bool, error) {
				if *p == nil {
					return dst, false, nil
				}
				dst, err := format(dst, **p)
				return dst, true, err
			}
		},
	}
	return codecPair{value, pointer}
}

var (
	unmarshalerType = reflect.TypeFor[encoding.TextUnmarshaler]()
	marshalerType   = reflect.TypeFor[encoding.TextMarshaler]()
	appenderType    = reflect.TypeFor[encoding.TextAppender]()
)

func hasTextMethods(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(unmarshalerType) || p.Implements(marshalerType) || p.Implements(appenderType)
}

// textCodec returns a codec that uses the type's text marshaling methods. Only pointer fields need per-row
// reflection, to allocate the value.
func textCodec(t reflect.Type, pointer bool) codec {
	c := codec{isText: true, isPointer: pointer, keepsRawBytes: true, usesTextMethods: true}
	methods := reflect.PointerTo(t)
	if pointer {
		methods = t
	}
	// target returns the value on which to call the field's MarshalText or UnmarshalText method.
	target := func(field reflect.Value) any {
		if pointer {
			return field.Interface()
		}
		return field.Addr().Interface()
	}
	if methods.Implements(unmarshalerType) {
		c.newSetter = func(field reflect.Value) cellSetter {
			if !pointer {
				return target(field).(encoding.TextUnmarshaler).UnmarshalText
			}
			return func(cell []byte) error {
				field.SetZero()
				if cell == nil {
					return nil
				}
				v := reflect.New(t.Elem())
				if err := v.Interface().(encoding.TextUnmarshaler).UnmarshalText(cell); err != nil {
					return err
				}
				field.Set(v)
				return nil
			}
		}
	}
	if methods.Implements(marshalerType) || methods.Implements(appenderType) {
		c.newAppender = func(field reflect.Value) cellAppender {
			if !pointer {
				return textAppenderFor(target(field))
			}
			return func(dst []byte) ([]byte, bool, error) {
				if field.IsNil() {
					return dst, false, nil
				}
				return textAppenderFor(target(field))(dst)
			}
		}
	}
	return c
}

func textAppenderFor(v any) cellAppender {
	if a, ok := v.(encoding.TextAppender); ok {
		return func(dst []byte) ([]byte, bool, error) {
			dst, err := a.AppendText(dst)
			return dst, true, err
		}
	}
	m := v.(encoding.TextMarshaler)
	return func(dst []byte) ([]byte, bool, error) {
		text, err := m.MarshalText()
		return append(dst, text...), true, err
	}
}

// unsafeString returns cell as a string without copying. The caller must not retain the result.
func unsafeString(cell []byte) string { return unsafe.String(unsafe.SliceData(cell), len(cell)) }

var errEmpty = errors.New(`cell is empty; to allow this, make the field a pointer or tag it optional`)

// parseError returns the error for a cell that is not a valid V; err is the strconv error.
func parseError[V any](cell []byte, kind string, err error) error {
	switch {
	case len(cell) == 0:
		return errEmpty
	case errors.Is(err, strconv.ErrRange):
		return fmt.Errorf("%s does not fit in %v", quoteCell(cell), reflect.TypeFor[V]())
	}
	return fmt.Errorf("%s is not %s", quoteCell(cell), kind)
}

func parseBool(cell []byte) (bool, error) {
	b, err := strconv.ParseBool(unsafeString(cell))
	if err != nil {
		if b, ok := parseBoolWord(cell); ok {
			return b, nil
		}
		return false, parseError[bool](cell, "true or false", err)
	}
	return b, nil
}

func signedIntCodecs[I int | int8 | int16 | int32 | int64]() codecPair {
	bits := reflect.TypeFor[I]().Bits()
	parse := func(cell []byte) (I, error) {
		if n, ok := parseShortInt(cell); ok && int64(I(n)) == n {
			return I(n), nil
		}
		n, err := strconv.ParseInt(unsafeString(trimZeroFraction(cell)), 10, bits)
		if err != nil {
			return 0, parseError[I](cell, "a whole number", err)
		}
		return I(n), nil
	}
	return codecsOf(parse, func(dst []byte, n I) ([]byte, error) { return strconv.AppendInt(dst, int64(n), 10), nil }, false)
}

// parseShortInt parses a cell of up to 18 digits. For all other cells ok is false.
func parseShortInt(cell []byte) (n int64, ok bool) {
	digits := cell
	if len(digits) > 0 && digits[0] == '-' {
		digits = digits[1:]
	}
	if len(digits) == 0 || len(digits) > 18 {
		return 0, false
	}
	for _, c := range digits {
		if c -= '0'; c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	if cell[0] == '-' {
		n = -n
	}
	return n, true
}

func unsignedIntCodecs[U uint | uint8 | uint16 | uint32 | uint64]() codecPair {
	bits := reflect.TypeFor[U]().Bits()
	parse := func(cell []byte) (U, error) {
		if n, ok := parseShortInt(cell); ok && cell[0] != '-' && int64(U(n)) == n {
			return U(n), nil
		}
		n, err := strconv.ParseUint(unsafeString(trimZeroFraction(cell)), 10, bits)
		if err != nil {
			return 0, parseError[U](cell, "a whole number of at least 0", err)
		}
		return U(n), nil
	}
	return codecsOf(parse, func(dst []byte, n U) ([]byte, error) { return strconv.AppendUint(dst, uint64(n), 10), nil }, false)
}

func floatCodecs[F float32 | float64]() codecPair {
	bits := reflect.TypeFor[F]().Bits()
	parse := func(cell []byte) (F, error) {
		if f, ok := parseShortFloat(cell); ok && bits == 64 { // float32 would be rounded twice
			return F(f), nil
		}
		f, err := strconv.ParseFloat(unsafeString(cell), bits)
		if err != nil {
			return 0, parseError[F](cell, "a number", err)
		}
		return F(f), nil
	}
	return codecsOf(parse, func(dst []byte, f F) ([]byte, error) { return strconv.AppendFloat(dst, float64(f), 'g', -1, bits), nil }, false)
}

var powersOf10 = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15}

// parseShortFloat parses a cell of up to 15 digits with an optional decimal point; otherwise ok is false. The digits and
// the power of ten are exact, so their quotient is correctly rounded. It is twice as fast as strconv.
func parseShortFloat(cell []byte) (f float64, ok bool) {
	digits := cell
	if len(digits) > 0 && digits[0] == '-' {
		digits = digits[1:]
	}
	if len(digits) == 0 || len(digits) > 16 || len(digits) == 1 && digits[0] == '.' {
		return 0, false
	}
	n, point := int64(0), len(digits)-1
	for i, c := range digits {
		if c == '.' && point == len(digits)-1 {
			point = i
			continue
		}
		if c -= '0'; c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	if n >= 1<<53 {
		return 0, false
	}
	f = float64(n) / powersOf10[len(digits)-1-point]
	if cell[0] == '-' {
		f = -f
	}
	return f, true
}

func parseDuration(cell []byte) (time.Duration, error) {
	parse := parseClockDuration
	if bytes.IndexByte(cell, ':') < 0 {
		parse = func(cell []byte) (time.Duration, error) { return time.ParseDuration(unsafeString(cell)) }
	}
	d, err := parse(cell)
	if err != nil {
		return 0, parseError[time.Duration](cell, `a duration such as "1h30m"`, err)
	}
	return d, nil
}

func appendDuration(dst []byte, d time.Duration) ([]byte, error) {
	return append(dst, d.String()...), nil
}
