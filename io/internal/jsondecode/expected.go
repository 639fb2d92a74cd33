package jsondecode

import (
	"encoding/binary"
	"unsafe"
)

// Most producers write the keys of every object in the same order. This file decodes members by comparing their keys with
// those of an earlier object, which is faster than parsing the keys and looking them up.

const (
	maxExpectedBytes = 24
	// maxExpectedMembers bounds the memory for an object with many unused keys.
	maxExpectedMembers = 256
)

// An expectedMember predicts one member of a JSON object. It holds the text that precedes the member's value, such as
// `,"key":`, and the struct field that the value is decoded into.
type expectedMember struct {
	// The text is stored as 64-bit words, because comparing words is faster than comparing strings.
	words, masks      [maxExpectedBytes / 8]uint64
	len               int
	flatField                // zero if the key matches no field
	matchedFieldsMask uint64 // bit set of the struct fields matched by this member and the earlier ones
}

// newExpectedMember returns the member for text. The field may be nil.
func newExpectedMember(text []byte, field *flatField, fieldsSoFar uint64) expectedMember {
	m := expectedMember{len: len(text), matchedFieldsMask: fieldsSoFar}
	if field != nil {
		m.flatField = *field
	}
	if len(text) > maxExpectedBytes {
		m.words[0] = 1 // never matches
		return m
	}
	for i, c := range text {
		m.words[i/8] |= uint64(c) << (i % 8 * 8)
		m.masks[i/8] |= 0xff << (i % 8 * 8)
	}
	return m
}

// matches reports whether b starts with the text.
func (m *expectedMember) matches(b *[maxExpectedBytes]byte) bool {
	le := binary.LittleEndian
	return (le.Uint64(b[:8])&m.masks[0]^m.words[0])|(le.Uint64(b[8:16])&m.masks[1]^m.words[1]) == 0 &&
		(m.len <= 16 || le.Uint64(b[16:])&m.masks[2] == m.words[2])
}

// decodeExpectedMembers decodes the object members that start at b[i] into the struct at p. It continues while the keys
// match expected[next:] and the values need no special handling. It returns the offset in b and the index in the
// expected slice of the first member that it did not decode. An offset of -1 means that the JSON library must decode
// the record instead.
func decodeExpectedMembers(expected []expectedMember, next int, b []byte, i int, p unsafe.Pointer) (int, int) {
	base := unsafe.Pointer(unsafe.SliceData(b))
	for ; uint(next) < uint(len(expected)); next++ {
		m := &expected[next]
		if len(b)-i <= maxExpectedBytes || !m.matches((*[maxExpectedBytes]byte)(unsafe.Add(base, i))) {
			break
		}
		end, ok := i+m.len, true
		switch c := b[end]; {
		case m.decode != nil:
			if c <= ' ' || c == 'n' {
				return i, next
			}
			if end = m.decode(b, end, unsafe.Add(p, m.offset)); end < 0 {
				return -1, next
			}
		case c == '"':
			end = plainStringEnd(b, end+1) + 1
			ok = hasByteAt(b, end-1, '"')
		case c-'1' < 9:
			end, _ = skipDigits(b, end+1)
			ok = hasByteAt(b, end, ',')
		default:
			end, ok = skipValue(b, end, maxDepth) // leaves objects and arrays to the caller, which knows their depth
		}
		if !ok {
			break
		}
		i = end
	}
	return i, next
}

// nextExpectedMember returns the index of the member to expect after a member whose key had to be parsed. The second
// argument is the index that was expected for the parsed member. The third is that member's field, or nil if its key
// matches no field.
func nextExpectedMember(expected []expectedMember, next int, field *flatField) int {
	for i := next; field != nil && i < min(len(expected), next+4); i++ {
		if expected[i].bit == field.bit {
			return i + 1
		}
	}
	return next + 1
}
