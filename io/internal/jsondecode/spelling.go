package jsondecode

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// A field that a record lacks stays zero. This file finds the exception: a record that has the value of a required field
// under a key that does not match it. The result depends only on the record, so a restart decides in the same way.

// IsTypo reports whether two names differ by one added letter, or by two exchanged ones. A replaced letter, a digit or a
// short name more often means another field, as in user_id and user_ip.
func IsTypo(a, b string) bool {
	const minLength = 4
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(a) < minLength {
		return false
	}

	for a != "" && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	if b == "" || strings.ContainsAny(b[:1], "0123456789") {
		return false
	}
	if len(a) < len(b) {
		return a == b[1:]
	}
	return len(a) >= 2 && a[0] == b[1] && a[1] == b[0] && a[2:] == b[2:]
}

// appendFolded appends a name without separators, and with its ASCII letters in lower case.
func appendFolded(dst, name []byte) []byte {
	for _, c := range name {
		switch {
		case c == '_' || c == '-':
		case 'A' <= c && c <= 'Z':
			dst = append(dst, c-'A'+'a')
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// resembling calls yield with each required field of which a key is evidently a misspelling. The key must match no field.
func (s *Shape) resembling(key []byte, yield func(field int)) {
	var scratch [64]byte
	b := appendFolded(scratch[:0], key)
	if len(b) == 0 {
		return
	}
	folded := unsafe.String(&b[0], len(b))
	for i := range s.Fields {
		name := s.Fields[i].foldedName
		if s.Fields[i].Optional || name == "" {
			continue
		}

		// A further letter at either end usually names another field, as in errors and mtime.
		hasSameEnds := name[0] == folded[0] && name[len(name)-1] == folded[len(folded)-1]
		if name == folded || (hasSameEnds || len(name) == len(folded)) && IsTypo(name, folded) {
			yield(i)
		}
	}
}

// An unusedKey is the position of a key that matches no field, including its quotes.
type unusedKey struct{ from, to int }

var errConnectWrapper = errors.New("the record has Kafka Connect's schema and payload instead of the fields; set schemas.enable=false, or decode into a struct with the field Payload")

// checkSpelling examines the unused keys of an object. The argument isPresent has the fields that the object has.
func (in *recordInspector) checkSpelling(s *Shape, unused []unusedKey, isPresent []bool, depth int) {
	lacksRequiredField := false
	for i := range s.Fields {
		lacksRequiredField = lacksRequiredField || !isPresent[i] && !s.Fields[i].Optional
	}
	if !lacksRequiredField {
		return
	}

	wrapperKeys := 0
	for _, k := range unused {
		key := unquoteKey(in.record[k.from:k.to])
		if string(key) == "schema" || string(key) == "payload" {
			wrapperKeys++
		}
		absent := -1
		s.resembling(key, func(field int) {
			if !isPresent[field] {
				absent = field
			}
		})
		if absent >= 0 {
			in.reject(k.from, k.to, &Error{s.Fields[absent].Name, misspellingError(s, absent, key)})
			return
		}
	}
	if depth == 1 && wrapperKeys == 2 && len(unused) == 2 && !slices.Contains(isPresent, true) {
		in.reject(unused[0].from, unused[0].to, &Error{Err: errConnectWrapper})
	}
}

func misspellingError(s *Shape, field int, key []byte) error {
	goName := s.Type.FieldByIndex(s.Fields[field].Index).Name
	return fmt.Errorf("the record lacks this field, but has the similar key %.80q; correct the json tag of %v.%s, or add omitempty to the tag if the key is another field", key, s.Type, goName)
}

// hasZeroRequiredField reports whether the record of a decoded value may lack a required field. It spares most records
// an inspection.
func hasZeroRequiredField(s *Shape, v reflect.Value) bool {
	if s.Kind != Struct && (s.Elem == nil || s.Elem.Kind != Struct && s.Elem.Elem == nil) {
		return false
	}
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}

	switch v.Kind() {
	case reflect.Struct:
		for i := range s.Fields {
			f := &s.Fields[i]
			value, err := v.FieldByIndexErr(f.Index)
			if err == nil && (!f.Optional && value.IsZero() || hasZeroRequiredField(f.Shape, value)) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if hasZeroRequiredField(s.Elem, v.Index(i)) {
				return true
			}
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			if hasZeroRequiredField(s.Elem, entries.Value()) {
				return true
			}
		}
	}
	return false
}
