package value

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// A sort key is a byte string that sorts like its value, so a sort needs no comparison function. Equal values have equal
// keys, and no key is a prefix of another, so the keys of several columns can be concatenated. Sort keys are never stored.

// The first byte of a sort key. A text or an array ends with keyEnd, which precedes all of them.
const (
	keyEnd = iota
	keyNullFirst
	keyPresent
	keyNullLast
)

const signBit = 1 << 63

// AppendKey appends the sort key of v, which has the order of [Order.Comparer].
func (o *Order) AppendKey(b []byte, v Value) []byte {
	switch {
	case v.Null && o.NullsFirst:
		return append(b, keyNullFirst)
	case v.Null:
		return append(b, keyNullLast)
	}
	b = append(b, keyPresent)
	start := len(b)
	b = appendAscending(b, &o.Type, v)
	if o.Desc {
		invert(b[start:])
	}
	return b
}

func invert(b []byte) {
	for i := range b {
		b[i] = ^b[i]
	}
}

func appendAscending(b []byte, t *Type, v Value) []byte {
	switch k := t.Kind; {
	case k == Numeric:
		return appendNumericKey(b, v)
	case k.IsFloat():
		return appendFloatKey(b, v.Float())
	case k.IsWord():
		return appendIntegerKey(b, v.N)
	case k == Interval:
		days, micros := span(v)
		return appendIntegerKey(appendIntegerKey(b, days), micros)
	case k == Array:
		elements := Order{Type: t.Elem()}
		for _, e := range Elements(*t, v) {
			b = elements.AppendKey(b, e)
		}
		return append(b, keyEnd)
	case k.IsJSON():
		return appendTextKey(b, Normalize(*t, v).S)
	}
	return appendTextKey(b, v.S)
}

func appendIntegerKey(b []byte, n int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(n)^signBit)
}

func appendFloatKey(b []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return binary.BigEndian.AppendUint64(b, math.MaxUint64)
	case f < 0:
		return binary.BigEndian.AppendUint64(b, ^math.Float64bits(f))
	}
	return binary.BigEndian.AppendUint64(b, math.Float64bits(f)|signBit) // -0 gets the key of 0
}

// appendTextKey escapes each zero byte, so that the end of a text precedes every character.
func appendTextKey(b []byte, s string) []byte {
	for {
		zero := strings.IndexByte(s, 0)
		if zero < 0 {
			return append(append(b, s...), keyEnd, keyEnd)
		}
		b = append(append(b, s[:zero]...), keyEnd, 0xff)
		s = s[zero+1:]
	}
}

// appendNumericKey appends the sign, the position of the first digit, and the digits without trailing zeros.
func appendNumericKey(b []byte, v Value) []byte {
	sign := Sign(v)
	b = append(b, byte(sign+1))
	if sign == 0 {
		return b
	}

	var scratch [20]byte
	digits := v.S
	if digits == "" {
		digits = View(strconv.AppendInt(scratch[:0], v.N, 10))
	}
	digits = strings.TrimPrefix(digits, "-")

	start := len(b)
	exponent := len(digits) - int(v.Aux)
	b = binary.BigEndian.AppendUint16(b, uint16(exponent+1<<15))
	b = append(b, strings.TrimRight(digits, "0")...)
	b = append(b, keyEnd)
	if sign < 0 {
		invert(b[start:])
	}
	return b
}
