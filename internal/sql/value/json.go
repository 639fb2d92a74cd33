package value

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// The functions in this file take JSON that is known to be valid and has no surrounding whitespace.

// skipJSON returns the offset after the JSON value that starts at s[i].
func skipJSON(s string, i int) int {
	for depth := 0; i < len(s); i++ {
		switch s[i] {
		case '"':
			for i++; s[i] != '"'; i++ {
				if s[i] == '\\' {
					i++
				}
			}
			if depth == 0 {
				return i + 1
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth <= 0 {
				return i + 1 + depth
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return i
			}
		}
	}
	return i
}

// Members iterates over the keys and values of a JSON object, or over the elements of a JSON array, whose keys are
// empty. Other JSON values have no members.
func Members(s string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		i := 1
		next := func() string {
			for s[i] <= ' ' || s[i] == ',' || s[i] == ':' {
				i++
			}
			start := i
			i = skipJSON(s, i)
			return s[start:i]
		}
		for s[0] == '{' || s[0] == '[' {
			key, member := "", next()
			if member == "" {
				return
			} else if s[0] == '{' {
				key, member = Unquote(member), next()
			}
			if !yield(key, member) {
				return
			}
		}
	}
}

// Member returns the value of a key in a JSON object, or "". As in PostgreSQL, the last of equal keys counts.
func Member(s, key string) (found string) {
	if s[0] == '{' {
		for k, v := range Members(s) {
			if k == key {
				found = v
			}
		}
	}
	return found
}

// FieldOf is [Member] for the field of a struct, whose name ignores case if there is no exact match.
func FieldOf(s, name string) (found string) {
	if found = Member(s, name); found == "" {
		for k, v := range Members(s) {
			if strings.EqualFold(k, name) {
				found = v
			}
		}
	}
	return found
}

// Unquote returns the content of a JSON string.
func Unquote(s string) string {
	if strings.IndexByte(s, '\\') < 0 {
		return s[1 : len(s)-1]
	}
	var text string
	_ = json.Unmarshal([]byte(s), &text) // s is valid
	return text
}

// AppendQuoted appends s as a JSON string.
func AppendQuoted(b []byte, s string) []byte {
	if !utf8.ValidString(s) {
		Fail("the text %.80q is not valid UTF-8, so JSON cannot represent it; correct the encoding of the input", s)
	}
	b = append(b, '"')
	copied := 0
	for i, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b = append(b, s[copied:i]...)
		copied = i + 1
		if short := strings.IndexByte("\"\\\b\f\n\r\t", c); short >= 0 {
			b = append(b, '\\', `"\bfnrt`[short])
		} else {
			b = fmt.Appendf(b, `\u%04x`, c)
		}
	}
	return append(append(b, s[copied:]...), '"')
}

// FromJSON converts a JSON value to type t. The empty string stands for a missing value, and is NULL. A string may hold
// the text of any scalar. The value may share memory with s.
func FromJSON(t Type, s string, zone *time.Location) (Value, error) {
	switch k := t.Kind; {
	case s == "" || s == "null":
		return Null, nil
	case k == JSON:
		return Value{S: s}, nil
	case k == Array && s[0] == '[':
		for _, element := range Members(s) {
			if _, err := FromJSON(t.Elem(), element, zone); err != nil {
				return Null, err
			}
		}
		return inUTC(t, Value{S: s}, zone), nil
	case k == Struct && s[0] == '{':
		for _, f := range t.Fields {
			if _, err := FromJSON(f.Type, FieldOf(s, f.Name), zone); err != nil {
				return Null, fmt.Errorf("field %s: %w", f.Name, err)
			}
		}
		return inUTC(t, Value{S: s}, zone), nil
	case s[0] == '"' && !k.IsJSON():
		return ParseInput(t, Unquote(s), zone)
	case k.IsJSON() || k == Bool && s[0] <= '9' || k.IsTime() || k == Interval:
		return Null, invalidText(t, s)
	}
	v, err := ParseInput(t, s, zone)
	if err != nil && t.Kind.IsInteger() {
		if whole, fraction, _ := strings.Cut(s, "."); strings.Trim(fraction, "0") == "" { // some producers write 1.0 for 1
			return ParseInput(t, whole, zone)
		}
	}
	return v, err
}

// Project returns v with exactly the fields of the structs in t, at any depth. [FromJSON] keeps other members, because an
// inferred type may lack fields that the sample did not have.
func Project(t Type, v Value) Value {
	if v.Null || !t.Contains(Struct) {
		return v
	} else if t.Kind == Array {
		elements := Elements(t, v)
		for i, e := range elements {
			elements[i] = Project(t.Elem(), e)
		}
		return OfArray(t.Elem(), elements)
	}
	b := []byte{'{'}
	for _, f := range t.Fields {
		b = AppendJSON(append(AppendQuoted(separate(b), f.Name), ": "...), f.Type, Project(f.Type, Nested(f.Type, FieldOf(v.S, f.Name))), time.UTC)
	}
	return Value{S: string(append(b, '}'))}
}

// inUTC makes the timestamps inside an array or struct independent of the zone in which they were read.
func inUTC(t Type, v Value, zone *time.Location) Value {
	if zone == time.UTC || !t.Contains(TimestampTZ) {
		return v
	}
	return Value{S: string(appendJSON(nil, t, v, zone, zone, false))}
}

// Contains reports whether t, or an element or field at any depth, has kind k.
func (t Type) Contains(k Kind) bool {
	return t.Kind == k || slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Type.Contains(k) })
}

// Nested returns an element of an array or a field of a struct, given as JSON.
func Nested(t Type, s string) Value { return nested(t, s, time.UTC) }

func nested(t Type, s string, zone *time.Location) Value {
	if t.Kind.IsJSON() && s != "" && s != "null" { // it was checked as part of the enclosing value
		return Value{S: s}
	}
	v, err := FromJSON(t, s, zone)
	if err != nil {
		Fail("%v", err)
	}
	return v
}

// Elements returns the elements of an array of type t.
func Elements(t Type, array Value) (elements []Value) {
	for _, s := range Members(array.S) {
		elements = append(elements, Nested(t.Elem(), s))
	}
	return elements
}

// OfArray returns the array of the given elements, which have type t.
func OfArray(t Type, elements []Value) Value {
	b := []byte{'['}
	for _, e := range elements {
		b = AppendJSON(separate(b), t, e, time.UTC)
	}
	return Value{S: string(append(b, ']'))}
}

// separate appends a comma unless b ends with the start of an array or object.
func separate(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ", "...)
}

// AppendJSON appends v as JSON, in the spelling of PostgreSQL's jsonb.
func AppendJSON(b []byte, t Type, v Value, zone *time.Location) []byte {
	return appendJSON(b, t, v, time.UTC, zone, false)
}

// appendJSON reads nested timestamps in one zone and writes them in another. If asKey is set, equal values have equal
// text.
func appendJSON(b []byte, t Type, v Value, from, to *time.Location, asKey bool) []byte {
	if asKey && !v.Null && !t.Kind.IsJSON() {
		v = Normalize(t, v)
	}
	switch k := t.Kind; {
	case v.Null:
		return append(b, "null"...)
	case k == Bool, k.IsNumber() && (!k.IsFloat() || !math.IsNaN(v.Float()-v.Float())):
		return Append(b, t, v, to)
	case k.IsTime():
		return append(appendTime(append(b, '"'), k, v, to, true), '"')
	case !k.IsJSON():
		return AppendQuoted(b, Format(t, v, to))
	case v.S[0] == '[':
		elem := t
		if k == Array {
			elem = t.Elem()
		}
		b = append(b, '[')
		for _, s := range Members(v.S) {
			b = appendJSON(separate(b), elem, nested(elem, s, from), from, to, asKey)
		}
		return append(b, ']')
	case v.S[0] == '{':
		members := SortedMembers(v.S)
		for _, f := range t.Fields {
			if FieldOf(v.S, f.Name) == "" && !asKey {
				members = append(members, [2]string{f.Name, "null"})
			}
		}
		b = append(b, '{')
		for _, m := range members {
			field := JSON.Type()
			if i := slices.IndexFunc(t.Fields, func(f Field) bool { return strings.EqualFold(f.Name, m[0]) && FieldOf(v.S, f.Name) == m[1] }); i >= 0 {
				field = t.Fields[i].Type
			}
			if !asKey || k == JSON || m[1] != "null" {
				b = appendJSON(append(AppendQuoted(separate(b), m[0]), ": "...), field, nested(field, m[1], from), from, to, asKey)
			}
		}
		return append(b, '}')
	case v.S[0] == '"':
		return AppendQuoted(b, Unquote(v.S))
	}
	if n, ok := parseNumeric(v.S); ok {
		return appendJSON(b, Numeric.Type(), n, from, to, asKey)
	}
	return append(b, v.S...)
}

// SortedMembers returns the keys and values of an object in the order of jsonb: shorter keys first.
func SortedMembers(object string) (members [][2]string) {
	for k, v := range Members(object) {
		members = append(members, [2]string{k, v})
	}
	slices.Reverse(members) // the last of equal keys counts
	slices.SortStableFunc(members, func(a, b [2]string) int { return cmp.Or(len(a[0])-len(b[0]), cmp.Compare(a[0], b[0])) })
	return slices.CompactFunc(members, func(a, b [2]string) bool { return a[0] == b[0] })
}
