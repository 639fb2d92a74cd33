package filetable

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unsafe"
)

// This file scans the members of a JSON row that are like those of the previous row. It only accepts valid JSON, and leaves
// everything else, including each error, to [jsonDecoder.consume].

// A member is a key at its place in a row.
type member struct {
	prefix []byte // from the end of the previous value through the colon
	slot   int
	folded bool // the key differs from the column's name in case
	// words has the first 16 bytes of the prefix, and masks marks those that exist.
	words, masks [2]uint64
}

const (
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// paddingBytes is the number of zeros after the copy of a row. No prefix or value has a zero, so they end each scan.
const paddingBytes = 16

// pad copies a row to d.padded.
func (d *jsonDecoder) pad(row []byte) {
	d.padded = slices.Grow(d.padded[:0], len(row)+paddingBytes)[:len(row)+paddingBytes]
	copy(d.padded, row)
	*(*[paddingBytes]byte)(d.padded[len(row):]) = [paddingBytes]byte{}
}

// wordAt returns the eight bytes at b[i], without a bounds check. They must be within the row or its padding.
func wordAt(b []byte, i int) uint64 {
	return binary.LittleEndian.Uint64((*[8]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(b)), i))[:])
}

// firstMarked returns the index of the first byte of a word whose high bit is set, or 8.
func firstMarked(word uint64) int { return bits.TrailingZeros64(word&highBits) >> 3 }

// endsOfString marks the first quote, backslash or control character of a word. A borrow can mark later bytes too.
func endsOfString(w uint64) uint64 {
	// Flipping bit 1 makes the quote the character that follows the control characters.
	return ((w ^ 2*eachByte - '!'*eachByte) | (w ^ '\\'*eachByte - eachByte)) &^ w & highBits
}

// endsOfDigits marks the first byte of a word that is not a digit. A carry can mark later bytes too.
func endsOfDigits(w uint64) uint64 {
	w ^= '0' * eachByte
	return (w + (0x80-10)*eachByte | w) & highBits
}

// skipKnown passes the members from d.padded[i] on that have the keys of d.members[n:], and whose values are strings without
// escapes, decimals, true, false or null. It records their spans, and returns i and n for the next member.
//
// It calls no function, so its variables stay in registers.
func (d *jsonDecoder) skipKnown(i, n int) (int, int) {
	b := d.padded
	for members := d.members; n < len(members); n++ {
		m := &members[n]
		if (wordAt(b, i)^m.words[0])&m.masks[0]|(wordAt(b, i+8)^m.words[1])&m.masks[1] != 0 {
			break
		}
		for at := 16; at < len(m.prefix); at += 8 {
			from := min(at, len(m.prefix)-8)
			if wordAt(b, i+from) != wordAt(m.prefix, from) {
				return i, n
			}
		}
		start := i + len(m.prefix)
		if b[start] == ' ' {
			start++
		}

		end := start + 1
		switch first := b[start]; {
		case first == '"':
			ends := endsOfString(wordAt(b, end))
			for ends == 0 {
				end += 8
				ends = endsOfString(wordAt(b, end))
			}
			end += firstMarked(ends) + 1
			if b[end-1] != '"' {
				return i, n
			}
		case first-'0' <= 9:
			for hasPoint := false; ; {
				digits := firstMarked(endsOfDigits(wordAt(b, end)))
				end += digits
				if digits == 8 {
					continue
				}
				if b[end] != '.' || hasPoint || b[end+1]-'0' > 9 {
					break
				}
				hasPoint = true
				end++
			}
			hasLeadingZero := first == '0' && end > start+1 && b[start+1] != '.'
			if hasLeadingZero || b[end] != ',' && b[end] != '}' {
				return i, n
			}
		default:
			switch w := wordAt(b, start); {
			case uint32(w) == trueWord, uint32(w) == nullWord:
				end = start + len("true")
			case w&(1<<40-1) == falseWord:
				end = start + len("false")
			default:
				return i, n
			}
		}
		d.record(m, span{start, end, b[start] == '"'})
		i = end
	}
	return i, n
}

// The literals of JSON as little-endian words.
const (
	trueWord  = 't' | 'r'<<8 | 'u'<<16 | 'e'<<24
	nullWord  = 'n' | 'u'<<8 | 'l'<<16 | 'l'<<24
	falseWord = 'f' | 'a'<<8 | 'l'<<16 | 's'<<24 | 'e'<<32
)

// record notes the value of a member if its column is needed. A key that is spelled like the column takes precedence.
func (d *jsonDecoder) record(m *member, at span) {
	if m.slot >= 0 && (!m.folded || d.values[m.slot].end == 0) {
		d.values[m.slot] = at
		d.seen[m.slot] = true
	}
}
