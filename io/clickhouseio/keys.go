package clickhouseio

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"
)

// The converters in this file reject a key that the server would store as another key.

var errRoundedKey = errors.New("the server would round the key, so different rows could replace each other; use a type with more digits, such as Float64, Int64 or Decimal, or a float32 field for a Float32")

// floatConverter returns the converter of Float32, Float64 or BFloat16.
func floatConverter(typ string, rules valueRules) converter {
	isKey := rules.isKey
	bits := 32
	if typ == "Float64" {
		bits = 64
	}
	return func(dst, value []byte) ([]byte, error) {
		text := textOf(value)
		stored, err := strconv.ParseFloat(string(text), bits)
		if err != nil {
			return nil, errors.New("the value is not a number in its range; correct it, or change the type of the column")
		}
		if isKey && !identifiesFloat(text, stored, bits) || isKey && typ == "BFloat16" && !identifiesBFloat16(stored) {
			return nil, errRoundedKey
		}

		// A narrower type cannot tell an integer from a whole float64, which it is declared to round.
		if bits == 64 && isRoundedInteger(text, stored) {
			return nil, errors.New("the server would round the integer; use an integer or Decimal column, or convert the value to a float in the pipeline")
		}
		return append(dst, value...), nil
	}
}

// isRoundedInteger reports whether a number is an integer that is neither the stored float64 nor its shortest form.
func isRoundedInteger(text []byte, stored float64) bool {
	const firstInexact = 1 << 53
	if math.Abs(stored) < firstInexact || bytes.ContainsAny(text, ".eE") {
		return false
	}
	return !identifiesFloat(text, stored, 64) && string(text) != strconv.FormatFloat(stored, 'f', 0, 64)
}

// identifiesFloat reports whether a number is the shortest decimal form of the stored float, which is how Go and the
// server print it. No other number is accepted, not even the float's exact value, because it would be a second key.
func identifiesFloat(text []byte, stored float64, bits int) bool {
	if math.IsNaN(stored) || math.IsInf(stored, 0) || string(text) == strconv.FormatFloat(stored, 'f', -1, bits) {
		return true
	}
	written, ok := new(big.Rat).SetString(string(text))
	if !ok {
		return false
	}
	shortest, _ := new(big.Rat).SetString(strconv.FormatFloat(stored, 'e', -1, bits))
	return written.Cmp(shortest) == 0
}

// identifiesBFloat16 reports whether a float32 has no more than the two digits that a BFloat16 distinguishes, or else
// is a BFloat16 to which no such number is rounded.
func identifiesBFloat16(stored float64) bool {
	const (
		step           = 1 << 16 // between the bits of consecutive values
		smallestNormal = 0x1p-126
	)
	twoDigits, _ := strconv.ParseFloat(strconv.FormatFloat(stored, 'e', 1, 32), 32)
	bits := int64(math.Float32bits(float32(stored)))
	distance := bits - int64(math.Float32bits(float32(twoDigits)))
	if distance == 0 {
		return bits%step == 0 || math.Abs(stored) >= smallestNormal
	}
	return bits%step == 0 && max(distance, -distance) >= step
}

// fixedStringConverter returns the converter of a FixedString, which the server pads with zero bytes.
func fixedStringConverter(size int, isKey bool) converter {
	convert := checking("the value is too long", func(text []byte) bool { return len(text) <= size })
	return func(dst, value []byte) ([]byte, error) {
		// A value of the full size is stored unchanged.
		if text := textOf(value); isKey && len(text) < size && bytes.HasSuffix(text, []byte{0}) {
			return nil, errors.New("the server would pad the key, so different rows could replace each other; remove its trailing zero bytes, or use a String")
		}
		return convert(dst, value)
	}
}
