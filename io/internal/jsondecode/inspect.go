package jsondecode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
)

// Approximate heap costs in bytes, for the estimate that MaxDecodedBytes limits.
const (
	interfaceValueBytes   = 16  // a number, string or slice header in an interface
	mapOverheadBytes      = 288 // a map with its first group of eight slots
	mapEntryOverheadBytes = 32  // a key, and the unused slots of a larger map
	errorBytes            = 256 // the error for an invalid value, which is kept until the end of the record
)

// A recordInspector makes one pass over a record, guided by the shape of its type, and collects the edits after which
// the JSON library decodes it correctly. It tolerates invalid JSON, and leaves the syntax error to the library.
type recordInspector struct {
	*Decoder
	record []byte
	edits  []recordEdit
	// The caseFoldedKeys field holds the keys that match a struct field only when case is ignored. The hasExactKey
	// field records which struct fields have an exactly matching key. These and unusedKeys are stacks, with one segment for each JSON
	// object that is being inspected.
	caseFoldedKeys  []caseFoldedKey
	hasExactKey     []bool // by field
	unusedKeys      []unusedKey
	replacementText []byte // the replacement text of the edits
	editedRecord    []byte

	estimatedBytes          int  // estimated decoded bytes
	hasHighPrecisionNumbers bool // a number decoded into an interface would lose precision as a float64
	limitErr                error
}

// A recordEdit replaces b[from:to], or reports that the value there is invalid.
type recordEdit struct {
	from, to    int
	replacement []byte
	err         *Error
	ignored     bool // the value belongs to a key that is ignored
}

// A caseFoldedKey is a key that matches its field only when case is ignored.
type caseFoldedKey struct {
	field, from, to    int
	firstEdit, endEdit int // index range of the edits within the key's value
}

var inspectorPool = sync.Pool{New: func() any { return new(recordInspector) }}

func (in *recordInspector) release() {
	if len(in.record) <= 1<<20 { // larger buffers are not worth retaining
		clear(in.edits)
		*in = recordInspector{edits: in.edits[:0], caseFoldedKeys: in.caseFoldedKeys[:0], hasExactKey: in.hasExactKey[:0], unusedKeys: in.unusedKeys[:0], replacementText: in.replacementText[:0], editedRecord: in.editedRecord[:0]}
		inspectorPool.Put(in)
	}
}

// inspect returns b, or an edited copy that is valid until release.
func (in *recordInspector) inspect(d *Decoder, b []byte) ([]byte, error) {
	in.Decoder, in.record = d, b
	in.inspectValue(d.shape, d.opts.Times.Layout, 0, 0)
	if in.limitErr != nil {
		return nil, &Error{Err: in.limitErr}
	}
	if len(in.edits) == 0 {
		return b, nil
	}
	slices.SortFunc(in.edits, func(a, b recordEdit) int { return a.from - b.from })
	done := 0
	for _, e := range in.edits {
		switch {
		case e.ignored:
		case e.err == nil:
			in.editedRecord, done = append(append(in.editedRecord, b[done:e.from]...), e.replacement...), e.to
		case json.Valid(b):
			return nil, e.err
		default:
			return b, nil
		}
	}
	in.editedRecord = append(in.editedRecord, b[done:]...)
	return in.editedRecord, nil
}

// nextNonSpace returns the position and value of the first byte at or after i that is not white space. At the end of
// the record, the value is 0.
func (in *recordInspector) nextNonSpace(i int) (int, byte) {
	for b := in.record; i < len(b); i++ {
		if c := b[i]; c > ' ' || !IsSpace(c) {
			return i, c
		}
	}
	return len(in.record), 0
}

// inspectValue inspects the value at i and returns its end. After a syntax error or an exceeded limit it returns len(in.record).
func (in *recordInspector) inspectValue(s *Shape, layout string, i, depth int) int {
	i, c := in.nextNonSpace(i)
	switch {
	case c == '{' && s.Kind == Struct:
		return in.inspectObject(s, i, depth+1)
	case (c == '{' || c == '[') && s.isEmptyInterface:
		return in.inspectElements(s, layout, i, depth+1)
	case c == '{' && s.Kind == Map, c == '[' && s.Kind == List:
		return in.inspectElements(s.Elem, layout, i, depth+1)
	}
	end := in.skipValue(i, depth)
	number := c == '-' || c-'0' <= 9
	if s.isTime && (c == '"' || number) {
		in.rewriteTimestamp(s, layout, i, end)
	} else if s.isEmptyInterface && number && !in.hasHighPrecisionNumbers {
		in.hasHighPrecisionNumbers = !fitsFloat(in.record[i:end])
	}
	return end
}

// isWithinLimits reports whether the record is within the limits so far.
func (in *recordInspector) isWithinLimits(depth int) bool {
	if depth <= maxDepth && in.estimatedBytes <= in.opts.MaxDecodedBytes {
		return true
	}
	in.recordLimitExceeded(depth)
	return false
}

func (in *recordInspector) recordLimitExceeded(depth int) {
	if depth > maxDepth {
		in.limitErr = fmt.Errorf("the JSON exceeds the maximum nesting depth of %d", maxDepth)
		return
	}
	in.limitErr = fmt.Errorf("the decoded value would take more than %d bytes of memory; raise MaxDecodedBytes, or decode into a struct with only the fields you need", in.opts.MaxDecodedBytes)
}

// inspectElements inspects an array, or an object that is decoded into a map.
func (in *recordInspector) inspectElements(elem *Shape, layout string, i, depth int) int {
	keyed, cost := in.record[i] == '{', elem.valueBytes
	if elem.isEmptyInterface {
		cost += interfaceValueBytes
	}
	i, c := in.nextNonSpace(i + 1)
	if keyed {
		in.estimatedBytes += mapEntryOverheadBytes
		cost += mapEntryOverheadBytes
	}
	if c == '}' || c == ']' {
		return i + 1
	}
	if keyed {
		in.estimatedBytes += mapOverheadBytes - mapEntryOverheadBytes
	}
	for in.estimatedBytes += cost; in.isWithinLimits(depth); in.estimatedBytes += cost {
		if keyed {
			i, _ = in.nextNonSpace(i)
			if i, c = in.nextNonSpace(in.skipValue(i, depth)); c != ':' {
				break
			}
			i++
		}
		if i, c = in.nextNonSpace(in.inspectValue(elem, layout, i, depth)); c == '}' || c == ']' {
			return i + 1
		} else if c != ',' {
			break
		}
		i++
	}
	return len(in.record)
}

// inspectObject inspects an object that is decoded into a struct.
func (in *recordInspector) inspectObject(s *Shape, i, depth int) int {
	if !in.isWithinLimits(depth) {
		return len(in.record)
	}
	folded, exact := len(in.caseFoldedKeys), len(in.hasExactKey)
	unused := len(in.unusedKeys)
	in.hasExactKey = append(in.hasExactKey, make([]bool, len(s.Fields))...)
	c := byte(',')
	for guess := 0; c == ','; {
		if i, c = in.nextNonSpace(i + 1); c != '"' {
			break
		}
		from := i
		n, to, isExact := in.matchKey(s, i, guess)
		if i, c = in.nextNonSpace(to); c != ':' {
			break
		}
		if n < 0 {
			in.unusedKeys = append(in.unusedKeys, unusedKey{from, to})
			i, _ = in.nextNonSpace(i + 1)
			i, c = in.nextNonSpace(in.skipValue(i, depth))
			continue
		}
		f, first := &s.Fields[n], len(in.edits)
		if f.Kind == Scalar && !f.isTime {
			i, _ = in.nextNonSpace(i + 1)
			i = in.skipValue(i, depth)
		} else {
			if f.Nilable {
				in.estimatedBytes += f.valueBytes
			}
			i = in.inspectValue(f.Shape, cmp.Or(f.Layout, in.opts.Times.Layout), i+1, depth)
			in.prefixErrorPath(f.Name, first)
		}
		if guess = n + 1; isExact {
			in.hasExactKey[exact+n] = true
		} else {
			in.caseFoldedKeys = append(in.caseFoldedKeys, caseFoldedKey{n, from, to, first, len(in.edits)})
		}
		i, c = in.nextNonSpace(i)
	}
	for _, k := range in.caseFoldedKeys[folded:] {
		if in.hasExactKey[exact+k.field] {
			for e := k.firstEdit; e < k.endEdit; e++ {
				in.edits[e].ignored = true
			}
			in.edits = append(in.edits, recordEdit{from: k.from, to: k.to, replacement: ignoredKey})
		}
	}

	if len(in.unusedKeys) > unused {
		isPresent := in.hasExactKey[exact:]
		for _, k := range in.caseFoldedKeys[folded:] {
			isPresent[k.field] = true
		}
		in.checkSpelling(s, in.unusedKeys[unused:], isPresent, depth)
	}
	in.unusedKeys = in.unusedKeys[:unused]
	in.caseFoldedKeys, in.hasExactKey = in.caseFoldedKeys[:folded], in.hasExactKey[:exact]
	if c != '}' {
		return len(in.record)
	}
	return i + 1
}

// ignoredKey replaces a key that must be ignored. It matches no field.
var ignoredKey = []byte(`""`)

// matchKey matches the key at offset i to a field of s. It returns the field's index or -1, the end offset of the key,
// and whether the match is exact. The guess argument is the index of the field to try first, because keys are usually
// in field order.
func (in *recordInspector) matchKey(s *Shape, i, guess int) (field, end int, exact bool) {
	b := in.record
	if guess < len(s.Fields) {
		name := s.Fields[guess].Name
		if end = i + 1 + len(name); end < len(b) && b[end] == '"' && string(b[i+1:end]) == name {
			return guess, end + 1, true
		}
	}
	for end = i + 1; end < len(b) && b[end] != '"' && b[end] != '\\' && b[end] < 0x80; {
		end++
	}
	if end == len(b) || b[end] != '"' {
		end = in.skipValue(i, 0)
		key := unquoteKey(b[i:end])
		field = s.FindField(key)
		return field, end, field >= 0 && s.Fields[field].Name == string(key)
	}
	field, key := -1, b[i+1:end] // ASCII, so only names of the same length can match
	for n := range s.Fields {
		switch name := s.Fields[n].Name; {
		case len(name) != len(key) || name[0]|0x20 != key[0]|0x20:
		case name == string(key):
			return n, end + 1, true
		case field < 0 && strings.EqualFold(name, string(key)):
			field = n
		}
	}
	return field, end + 1, false
}

// prefixErrorPath prepends name to the path of the first error in in.edits[first:].
func (in *recordInspector) prefixErrorPath(name string, first int) {
	for _, e := range in.edits[first:] {
		if e.err != nil && !e.ignored {
			if len(e.err.Field) < 200 {
				e.err.Field = strings.TrimSuffix(name+"."+e.err.Field, ".")
			}
			return
		}
	}
}

// skipValue returns the end of the value that starts at i.
func (in *recordInspector) skipValue(i, depth int) int {
	b := in.record
	if i < len(b) && b[i] == '"' {
		return stringEnd(b, i)
	}
	for open := 0; i < len(b); i++ {
		if !isDelimiter[b[i]] {
			continue
		}
		switch b[i] {
		case '"':
			i = stringEnd(b, i) - 1
		case '{', '[':
			if open++; !in.isWithinLimits(depth + open) {
				return len(b)
			}
		case '}', ']':
			if open--; open <= 0 {
				return i + 1 + open
			}
		default:
			if open == 0 {
				return i
			}
		}
	}
	return len(b)
}

var isDelimiter = [256]bool{'"': true, '{': true, '}': true, '[': true, ']': true, ',': true, ' ': true, '\t': true, '\r': true, '\n': true}

// stringEnd returns the position after the string that starts at i.
func stringEnd(b []byte, i int) int {
	for {
		n := bytes.IndexByte(b[i+1:], '"')
		if n < 0 {
			return len(b)
		}
		i += 1 + n
		escapes := 0
		for b[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i + 1
		}
	}
}

// rewriteTimestamp rewrites the string or number in.record[from:to] as RFC 3339.
func (in *recordInspector) rewriteTimestamp(s *Shape, layout string, from, to int) {
	raw := in.record[from:to]
	if layout == "" && isRFC3339(raw) {
		return
	}
	parser := in.opts.Times
	parser.Layout = layout
	if raw[0] == '"' {
		raw = unquoteKey(raw)
	}
	t, err := parser.Parse(string(raw))
	if err != nil {
		// model.Timestamp accepts additional spellings, such as the text of its minimum and maximum values.
		if s.Type == timeType || json.Unmarshal(in.record[from:to], new(model.Timestamp)) != nil {
			in.reject(from, to, &Error{Err: err})
		}
		return
	}
	if err := checkUnit(layout, raw, t); err != nil {
		in.reject(from, to, &Error{Err: err})
		return
	}
	if _, offset := t.Zone(); offset%60 != 0 { // RFC 3339 has no seconds in offsets
		t = t.UTC()
	}
	start := len(in.replacementText)
	in.replacementText = append(t.AppendFormat(append(in.replacementText, '"'), time.RFC3339Nano), '"')
	in.edits = append(in.edits, recordEdit{from: from, to: to, replacement: in.replacementText[start:]})
	if !in.inspectAll.Load() {
		in.inspectAll.Store(true)
	}
}

// reject makes the record invalid because of in.record[from:to].
func (in *recordInspector) reject(from, to int, err *Error) {
	in.estimatedBytes += errorBytes
	in.edits = append(in.edits, recordEdit{from: from, to: to, err: err})
}

// isRFC3339 reports whether a quoted string has the form that time.Time decodes. The library validates the digits.
func isRFC3339(q []byte) bool {
	n := len(q)
	if n < len(`"2006-01-02T15:04:05Z"`) || q[5] != '-' || q[11] != 'T' || q[14] != ':' || q[17] != ':' || q[18] == '6' || q[12] == '2' && q[13] == '4' {
		return false
	}
	zone := n - 2
	if q[zone] != 'Z' {
		if zone = n - 7; zone < 20 || q[n-4] != ':' || q[zone] != '+' && q[zone] != '-' {
			return false
		}
	}
	return q[zone-1]-'0' <= 9 && (zone == 20 || q[20] == '.')
}
