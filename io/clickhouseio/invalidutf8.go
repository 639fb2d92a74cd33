package clickhouseio

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

var (
	replacement        = []byte("\ufffd")
	escapedReplacement = []byte(`\ufffd`)
)

// replacedByte matches the escape that stands for invalid UTF-8; see [escapeReplacedBytes].
var replacedByte = regexp.MustCompile(`[^\\](\\\\)*\\ufffd`)

// validText returns a converter that rejects a string with invalid UTF-8.
func validText(convert converter) converter {
	return func(dst, value []byte) ([]byte, error) {
		if bytes.Contains(value, escapedReplacement) && replacedByte.Match(value) {
			return nil, errors.New("the text is not valid UTF-8; convert it, as with strings.ToValidUTF8, or use a []byte field, which is stored in Base64")
		}
		return convert(dst, value)
	}
}

// escapeReplacedBytes escapes U+FFFD in the members of a row whose Go value has invalid UTF-8.
//
// encoding/json replaces invalid UTF-8 with U+FFFD, so only the Go value distinguishes it from a valid U+FFFD. The
// converters recognize the escaped form.
func escapeReplacedBytes(object []byte, row reflect.Value) []byte {
	if !bytes.Contains(object, replacement) {
		return object
	}
	invalid := membersWithInvalidUTF8(indirect(row))
	if len(invalid) == 0 {
		return object
	}

	escaped := []byte{'{'}
	for name, value := range jsondecode.Members(object) {
		if slices.Contains(invalid, string(name)) {
			value = bytes.ReplaceAll(value, replacement, escapedReplacement)
		}
		quoted, _ := json.Marshal(string(name)) // cannot fail for a string
		escaped = append(append(escaped, quoted...), ':')
		escaped = append(append(escaped, value...), ',')
	}
	return append(bytes.TrimSuffix(escaped, []byte(",")), '}')
}

// membersWithInvalidUTF8 returns the JSON names of the fields or entries of a row that contain invalid UTF-8.
func membersWithInvalidUTF8(row reflect.Value) (names []string) {
	switch row.Kind() {
	case reflect.Struct:
		for _, f := range goTypeOf(row.Type()).fields {
			if hasInvalidUTF8(f.in(row)) {
				names = append(names, f.name)
			}
		}
	case reflect.Map:
		for key, value := range row.Seq2() {
			if hasInvalidUTF8(value) {
				names = append(names, keyName(key))
			}
		}
	}
	return names
}

// hasInvalidUTF8 reports whether the text that encoding/json encodes for a value has invalid UTF-8.
func hasInvalidUTF8(v reflect.Value) bool {
	v = indirect(v)
	if !v.IsValid() {
		return false
	}
	info := goTypeOf(v.Type())
	if info.encodesItself(v) {
		return marshalerHasInvalidUTF8(v)
	}

	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Struct:
		return slices.ContainsFunc(info.fields, func(f goField) bool { return hasInvalidUTF8(f.in(v)) })
	case reflect.Map:
		for key, value := range v.Seq2() {
			if !utf8.ValidString(keyName(key)) || hasInvalidUTF8(value) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		for _, element := range v.Seq2() {
			if hasInvalidUTF8(element) {
				return true
			}
		}
	}
	return false
}

// marshalerHasInvalidUTF8 is hasInvalidUTF8 for a value that encodes itself.
func marshalerHasInvalidUTF8(v reflect.Value) bool {
	receiver := v
	if v.CanAddr() {
		receiver = v.Addr()
	}
	if receiver.CanInterface() && !receiver.Type().Implements(reflect.TypeFor[json.Marshaler]()) {
		m, _ := reflect.TypeAssert[encoding.TextMarshaler](receiver)
		text, _ := m.MarshalText() // encoding/json has reported any error
		return !utf8.Valid(text)
	}

	// MarshalJSON has already replaced the bytes. The fields of a wrapper, such as a nullable string, still have them.
	const maxDepth = 8 // the fields that a marshaler omits may form a cycle
	return wrapsInvalidUTF8(v, maxDepth)
}

// wrapsInvalidUTF8 reports whether a value, or a field of it that need not be exported, is a string with invalid UTF-8.
func wrapsInvalidUTF8(v reflect.Value, depth int) bool {
	v = indirect(v)
	if v.Kind() == reflect.String {
		return !utf8.ValidString(v.String())
	}
	if v.Kind() != reflect.Struct || depth == 0 {
		return false
	}
	for _, field := range v.Fields() {
		if wrapsInvalidUTF8(field, depth-1) {
			return true
		}
	}
	return false
}
