package jsonio

import (
	"slices"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// The functions in this file assume syntactically valid JSON.

// strictFieldChecks specifies whether unknown and missing fields make a row bad.
type strictFieldChecks struct{ rejectUnknown, rejectMissing bool }

// check returns the first unknown or missing field in the JSON value b, or nil.
func (r strictFieldChecks) check(s *jsondecode.Shape, b []byte) *fieldError {
	switch {
	case b[0] == 'n' && r.rejectMissing && !s.Nilable:
		return fieldErrorf("", "value is null and RefuseMissing is set; make the field a pointer to allow null")
	case b[0] == '{' && s.Kind == jsondecode.Struct:
		return r.checkFields(s, b)
	case (b[0] == '{' || b[0] == '[') && s.Elem != nil:
		for _, value := range jsondecode.Members(b) {
			if f := r.check(s.Elem, value); f != nil {
				return f
			}
		}
	}
	return nil
}

func (r strictFieldChecks) checkFields(s *jsondecode.Shape, b []byte) *fieldError {
	seen := append(make([]bool, 0, 64), make([]bool, len(s.Fields))...)
	for i, m := range s.Match(b) {
		key, value := m.Key, m.Value
		if i < 0 && r.rejectUnknown {
			return fieldErrorf(string(key), "%v has no such field, and RefuseUnknown is set; it has %s", s.Type, s.FieldNames())
		}
		if i < 0 || value[0] == 'n' && s.Fields[i].Optional {
			continue
		}
		if f := r.check(s.Fields[i].Shape, value); f != nil {
			return f.withParentField(s.Fields[i].Name)
		}
		seen[i] = true
	}
	for i := range s.Fields {
		if f := &s.Fields[i]; r.rejectMissing && !seen[i] && !f.Optional {
			return fieldErrorf(f.Name, "value is missing and RefuseMissing is set; to allow this, make the field a pointer or tag it omitempty")
		}
	}
	return nil
}

// noMatchingFieldsError returns an error if the object b contains none of the fields of struct s.
func noMatchingFieldsError(s *jsondecode.Shape, b []byte) *fieldError {
	var keys []string
	for key := range jsondecode.Members(b) {
		if s.FindField(key) >= 0 {
			return nil
		}
		if len(keys) < 20 {
			keys = append(keys, string(key))
		}
	}
	if keys == nil && !slices.ContainsFunc(s.Fields, func(f jsondecode.Field) bool { return !f.Optional }) {
		return nil // the zero value is encoded as an empty object
	}
	if keys == nil {
		return fieldErrorf("", "object is empty and has none of the fields of %v, which are %s", s.Type, s.FieldNames())
	}
	if f := wrapperFormatError(s, b); f != nil {
		return f
	}
	return fieldErrorf("", "object has none of the fields of %v, which are %s; its keys are %.40q; name the fields with tags such as `json:\"name\"`", s.Type, s.FieldNames(), keys)
}

// hasValue reports whether b has a non-null value in the nested field at path.
func hasValue(s *jsondecode.Shape, b []byte, path []int) bool {
	if len(path) == 0 || b[0] != '{' {
		return b[0] != 'n'
	}
	for i, m := range s.Match(b) {
		if i == path[0] && hasValue(s.Fields[i].Shape, m.Value, path[1:]) {
			return true
		}
	}
	return false
}
