package jsonio

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
)

// The functions of this file look at JSON that is known to be valid.

// members yields the keys and values of an object, or the values of an array.
func members(b []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		object := b[0] == '{'
		for rest := trimLeft(b[1:]); len(rest) > 0 && rest[0] != '}' && rest[0] != ']'; {
			var key, value []byte
			if object {
				key, rest = cutValue(rest)
				key = unquoted(key)
			}
			if value, rest = cutValue(rest); len(value) == 0 || !yield(key, value) {
				return
			}
		}
	}
}

// cutValue returns the value that b begins with, and what follows its comma or colon.
func cutValue(b []byte) (value, rest []byte) {
	i := 0
	for depth := 0; i < len(b); i++ {
		c := b[i]
		if c == '"' {
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		} else if c == '{' || c == '[' {
			depth++
		} else if depth == 0 && (c == ',' || c == ':') {
			return trim(b[:i]), trimLeft(b[i+1:])
		} else if c == '}' || c == ']' {
			if depth--; depth < 0 {
				break
			}
		}
	}
	i = min(i, len(b))
	return trim(b[:i]), b[i:]
}

func unquoted(key []byte) []byte {
	if bytes.IndexByte(key, '\\') < 0 {
		return bytes.Trim(key, `"`)
	}
	var text string
	_ = json.Unmarshal(key, &text) // it is valid
	return []byte(text)
}

func blank(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

func trimLeft(b []byte) []byte {
	for len(b) > 0 && blank(b[0]) {
		b = b[1:]
	}
	return b
}

func trim(b []byte) []byte {
	for len(b) > 0 && blank(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return trimLeft(b)
}

// strictness says which fields make a row bad.
type strictness struct{ unknown, missing bool }

// check returns what is wrong with the fields of a value, or nil.
func (r strictness) check(s *shape, b []byte) *fault {
	switch {
	case b[0] == 'n' && r.missing && !s.nilable:
		return faultf("", "it is null, and RefuseMissing is set; make it a pointer if it may be")
	case b[0] == '{' && s.kind == structure:
		return r.checkFields(s, b)
	case (b[0] == '{' || b[0] == '[') && s.elem != nil:
		for _, value := range members(b) {
			if f := r.check(s.elem, value); f != nil {
				return f
			}
		}
	}
	return nil
}

func (r strictness) checkFields(s *shape, b []byte) *fault {
	seen := append(make([]bool, 0, 64), make([]bool, len(s.fields))...)
	for key, value := range members(b) {
		i := s.find(key)
		if i < 0 && r.unknown {
			return faultf(string(key), "%v has no such field, and RefuseUnknown is set; it has %s", s.typ, s.names())
		}
		if i < 0 || value[0] == 'n' && s.fields[i].optional {
			continue
		}
		if f := r.check(s.fields[i].shape, value); f != nil {
			return f.in(s.fields[i].name)
		}
		seen[i] = true
	}
	for i := range s.fields {
		if f := &s.fields[i]; r.missing && !seen[i] && !f.optional {
			return faultf(f.name, "it is missing, and RefuseMissing is set; make it a pointer, or give it the tag omitempty, if it may be")
		}
	}
	return nil
}

// unmatched returns a fault if the object b has no field of the struct s.
func unmatched(s *shape, b []byte) *fault {
	var keys []string
	for key := range members(b) {
		if s.find(key) >= 0 {
			return nil
		}
		if len(keys) < 20 {
			keys = append(keys, string(key))
		}
	}
	if keys == nil && !slices.ContainsFunc(s.fields, func(f field) bool { return !f.optional }) {
		return nil // this is how its zero value is written
	}
	if keys == nil {
		return faultf("", "it is empty, and has none of the fields of %v, which are %s", s.typ, s.names())
	}
	return faultf("", "it has none of the fields of %v, which are %s; it has %.40q; name the fields with tags such as `json:\"name\"`", s.typ, s.names(), keys)
}

// has reports whether b has something else than null in the nested field that path names.
func has(s *shape, b []byte, path []int) bool {
	if len(path) == 0 || b[0] != '{' {
		return b[0] != 'n'
	}
	for key, value := range members(b) {
		if s.find(key) == path[0] && has(s.fields[path[0]].shape, value, path[1:]) {
			return true
		}
	}
	return false
}
