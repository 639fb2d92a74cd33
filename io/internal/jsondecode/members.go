package jsondecode

import (
	"bytes"
	"encoding/json"
	"iter"
)

// The iterators in this file require valid JSON without leading white space.

// A Member is a key of an object, unquoted, and its value.
type Member struct{ Key, Value []byte }

// Match yields each member of the object b with the index of the field that it is decoded into, or -1.
func (s *Shape) Match(b []byte) iter.Seq2[int, Member] {
	return func(yield func(int, Member) bool) {
		var exact []bool // by field; built at the first key that differs in case
		for key, value := range Members(b) {
			i := s.FindField(key)
			if i >= 0 && s.Fields[i].Name != string(key) {
				if exact == nil {
					exact = s.exactKeys(b)
				}
				if exact[i] {
					i = -1
				}
			}
			if !yield(i, Member{key, value}) {
				return
			}
		}
	}
}

func (s *Shape) exactKeys(b []byte) []bool {
	exact := make([]bool, len(s.Fields))
	for key := range Members(b) {
		if i := s.FindField(key); i >= 0 && s.Fields[i].Name == string(key) {
			exact[i] = true
		}
	}
	return exact
}

// Members yields the keys and values of an object, or the values of an array.
func Members(b []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		object := b[0] == '{'
		for rest := TrimLeft(b[1:]); len(rest) > 0 && rest[0] != '}' && rest[0] != ']'; {
			var key, value []byte
			if object {
				key, rest = cutValue(rest)
				key = unquoteKey(key)
			}
			if value, rest = cutValue(rest); len(value) == 0 || !yield(key, value) {
				return
			}
		}
	}
}

// cutValue returns the first JSON value in b, and the bytes after the comma or colon that follows it.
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
			return Trim(b[:i]), TrimLeft(b[i+1:])
		} else if c == '}' || c == ']' {
			if depth--; depth < 0 {
				break
			}
		}
	}
	i = min(i, len(b))
	return Trim(b[:i]), b[i:]
}

func unquoteKey(key []byte) []byte {
	if bytes.IndexByte(key, '\\') < 0 {
		return bytes.Trim(key, `"`)
	}
	var text string
	_ = json.Unmarshal(key, &text) // cannot fail: the key is valid JSON
	return []byte(text)
}

// IsSpace reports whether c is JSON white space.
func IsSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

// TrimLeft removes leading white space.
func TrimLeft(b []byte) []byte {
	for len(b) > 0 && IsSpace(b[0]) {
		b = b[1:]
	}
	return b
}

// Trim removes leading and trailing white space.
func Trim(b []byte) []byte {
	for len(b) > 0 && IsSpace(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return TrimLeft(b)
}
