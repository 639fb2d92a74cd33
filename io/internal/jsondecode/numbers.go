package jsondecode

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
)

// fitsFloat reports whether a JSON number can be converted to float64 without loss. An integer must be exactly
// representable. Any other number must equal the printed form of the nearest float64, using either the shortest form or
// the original number of digits.
func fitsFloat(number []byte) bool {
	const alwaysExact = 15 // decimal digits
	if len(number) <= alwaysExact && !bytes.ContainsAny(number, "eE") {
		return true
	}
	x, err := strconv.ParseFloat(string(number), 64)
	if err != nil {
		return false
	}
	var buf [32]byte
	if !bytes.ContainsAny(number, ".eE") {
		return bytes.Equal(strconv.AppendFloat(buf[:0], x, 'f', 0, 64), number)
	}
	if bytes.Equal(strconv.AppendFloat(buf[:0], x, 'f', -1, 64), number) {
		return true
	}
	digits := significantDigits(string(number))
	return digits == significantDigits(strconv.FormatFloat(x, 'e', -1, 64)) ||
		digits == significantDigits(strconv.FormatFloat(x, 'e', min(len(digits), 800)-1, 64))
}

func significantDigits(number string) string {
	if e := strings.IndexAny(number, "eE"); e >= 0 {
		number = number[:e]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// convertExactNumbersToFloat replaces each json.Number in an interface value within v by a float64, if no precision is lost.
func convertExactNumbersToFloat(s *Shape, v reflect.Value) {
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	switch {
	case !v.IsValid():
	case s.isEmptyInterface && !v.IsNil():
		v.Set(reflect.ValueOf(toFloatIfExact(v.Interface())))
	case s.Kind == Struct:
		for _, f := range s.Fields {
			if field, err := v.FieldByIndexErr(f.Index); err == nil {
				convertExactNumbersToFloat(f.Shape, field)
			}
		}
	case s.Kind == List:
		for i := range v.Len() {
			convertExactNumbersToFloat(s.Elem, v.Index(i))
		}
	case s.Kind == Map:
		elem := reflect.New(v.Type().Elem()).Elem() // map values are not addressable
		for key, value := range v.Seq2() {
			elem.Set(value)
			convertExactNumbersToFloat(s.Elem, elem)
			v.SetMapIndex(key, elem)
		}
	}
}

func toFloatIfExact(v any) any {
	switch v := v.(type) {
	case json.Number:
		if x, _ := v.Float64(); fitsFloat([]byte(v)) {
			return x
		}
	case []any:
		for i := range v {
			v[i] = toFloatIfExact(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = toFloatIfExact(v[key])
		}
	}
	return v
}
