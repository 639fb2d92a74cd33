package jsondecode

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"
)

// ErrNotObject is the error of a [Scanner] for anything but one valid JSON object. Callers describe the mistake themselves.
var ErrNotObject = errors.New("not a valid JSON object")

// A Scanner validates JSON objects and locates their members, in one pass. It is not safe for concurrent use.
//
// Its caller numbers the values that it needs as slots, and converts them after the scan. Most producers repeat the order of
// their keys, so the scanner remembers the successor of each key, and compares the input with that text. It parses a key only
// if that prediction fails, and resolves a key only if it is new. Predictions never change a result.
type Scanner struct {
	// Object locates the last object, without the white space around it.
	Object Span
	// Values has the value of each slot in the last object. After an error, it has those that precede the mistake.
	Values []Span
	// HasCollision is set if several members of the last object had one slot. The slot then has the last member with an exact
	// key, or else the first member.
	HasCollision bool
	// ExtraDepth is the nesting that is accepted beyond the limit of encoding/json.
	ExtraDepth int

	resolve func(key string) (Target, error)
	// keys has the known keys by their prefixes, and keyBytes estimates their memory.
	keys     map[string]*knownKey
	keyBytes int
	// start precedes the first key of an object.
	start knownKey
	// padded is a copy of the input; see [paddingBytes].
	padded []byte
	// mayHaveNonASCII is false if the last object is known to be ASCII.
	mayHaveNonASCII bool
}

// A Target is the destination of the members with a certain key.
type Target struct {
	// Slot is an index in [Scanner.Values], or -1 for a member that is only validated.
	Slot int
	// IsExact is set if the key is spelled like the name of the slot.
	IsExact bool
	// Nested, if not nil, scans the value within the same pass if it is an object. Its spans refer to the same input.
	Nested *Scanner
}

// A Span locates a value in the input. It is zero if the object lacks the value.
type Span struct {
	Start, End int
	// IsPlainString is set for a string that is known to have no escapes.
	IsPlainString bool
}

const (
	// maxKeyBytes bounds the memory of a scanner whose input has ever new keys, such as IDs.
	maxKeyBytes = 4 << 20
	// keyOverheadBytes is the memory of a known key and its entry in the map, without the prefix.
	keyOverheadBytes = 160
)

// NewScanner returns a scanner with the given number of slots. The function receives unquoted keys, and its results are
// cached. Its error ends the scan.
func NewScanner(slots int, resolve func(key string) (Target, error)) *Scanner {
	return &Scanner{Values: make([]Span, slots), resolve: resolve, keys: map[string]*knownKey{}}
}

// Scan sets the Values of the object in b. The error is [ErrNotObject], or that of a key. Like encoding/json, Scan accepts
// invalid UTF-8 in strings; see [Scanner.IsUTF8].
func (s *Scanner) Scan(b []byte) error {
	s.padded = slices.Grow(s.padded[:0], len(b)+paddingBytes)[:len(b)+paddingBytes]
	copy(s.padded, b)
	*(*[paddingBytes]byte)(s.padded[len(b):]) = [paddingBytes]byte{}

	var err error
	s.Object.Start = SkipSpace(b, 0)
	s.Object.End, err = s.scanObject(s.padded, s.Object.Start, 1-s.ExtraDepth)
	if err == nil && SkipSpace(b, s.Object.End) != len(b) {
		return ErrNotObject
	}
	return err
}

// IsUTF8 reports whether a part of the last object is valid UTF-8. It reads the part only if the scan has left a doubt.
func (s *Scanner) IsUTF8(part []byte) bool { return !s.mayHaveNonASCII || utf8.Valid(part) }

// scanObject scans the object at b[i], and returns the index after it. The input b is padded.
func (s *Scanner) scanObject(b []byte, i, depth int) (end int, err error) {
	clear(s.Values)
	s.HasCollision = false
	s.mayHaveNonASCII = false
	if b[i] != '{' {
		return i, ErrNotObject
	}

	i++
	previous := &s.start
	for {
		i, previous = s.scanPredicted(b, i, previous)
		if end := SkipSpace(b, i); b[end] == '}' {
			return end + 1, nil
		}

		// Either the key or the value is not one that scanPredicted expects.
		key := previous.next
		if key == nil || !bytes.HasPrefix(b[i:], key.prefix) {
			previous.next, err = s.parseKey(b, i, previous == &s.start)
		} else {
			i, err = s.scanValue(b, i+len(key.prefix), depth, key)
			previous = key
		}
		if err != nil {
			return i, err
		}
	}
}

// parseKey returns the key whose prefix starts at b[i].
func (s *Scanner) parseKey(b []byte, i int, isFirst bool) (*knownKey, error) {
	start := SkipSpace(b, i)
	if !isFirst {
		if b[start] != ',' {
			return nil, ErrNotObject
		}
		start = SkipSpace(b, start+1)
	}
	if b[start] != '"' {
		return nil, ErrNotObject
	}
	end, ok := Skip(b, start)
	colon := SkipSpace(b, end)
	if !ok || b[colon] != ':' {
		return nil, ErrNotObject
	}

	prefix := b[i:SkipSpace(b, colon+1)]
	if key := s.keys[string(prefix)]; key != nil {
		return key, nil
	}
	target, err := s.resolve(string(unquoteKey(b[start:end])))
	if err != nil {
		return nil, err
	}
	return s.remember(prefix, target), nil
}

func (s *Scanner) remember(prefix []byte, target Target) *knownKey {
	if s.keyBytes > maxKeyBytes {
		clear(s.keys)
		s.keyBytes = 0
		s.start.next = nil
	}
	key := newKnownKey(prefix, target)
	s.keys[string(prefix)] = key
	s.keyBytes += keyOverheadBytes + 2*len(prefix)
	return key
}

// scanValue scans any value at or after b[i], and returns the index after it.
func (s *Scanner) scanValue(b []byte, i, depth int, key *knownKey) (end int, err error) {
	start := SkipSpace(b, i)
	if key.Nested != nil && b[start] == '{' {
		end, err = key.Nested.scanObject(b, start, depth+1)
		if err != nil {
			return end, err
		}
	} else {
		var ok bool
		end, ok = skipValue(b, start, depth)
		if !ok {
			return end, ErrNotObject
		}
	}
	s.mayHaveNonASCII = true
	s.record(key, start, end, false)
	return end, nil
}

func (s *Scanner) record(key *knownKey, start, end int, isPlainString bool) {
	if key.Slot < 0 {
		return
	}
	slot := &s.Values[key.Slot]
	if slot.End != 0 {
		s.HasCollision = true
		if !key.IsExact {
			return
		}
	}
	slot.Start = start
	slot.End = end
	slot.IsPlainString = isPlainString
}
