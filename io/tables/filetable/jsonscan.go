package filetable

import (
	"encoding/binary"
	"math/bits"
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

// wordAt returns the eight bytes at b[i], with zeros beyond the end. The slice must have at least eight bytes, and i must
// not exceed its length.
func wordAt(b []byte, i int) uint64 {
	last := len(b) - 8
	if i <= last {
		return binary.LittleEndian.Uint64(b[i : i+8 : i+8])
	}
	return binary.LittleEndian.Uint64(b[last:]) >> (uint(i-last) * 8)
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

// skipKnown passes the members from b[i] on that have the keys of d.members[n:], and whose values are strings without
// escapes, decimals, true, false or null. It records their spans, and returns i and n for the next member.
//
// It calls no function, so its variables stay in registers.
func (d *jsonDecoder) skipKnown(b []byte, i, n int) (int, int) {
	if len(b) < 8 {
		return i, n
	}
	for members := d.members; n < len(members); n++ {
		m := &members[n]
		start := i + len(m.prefix)
		if start+1 >= len(b) || (wordAt(b, i)^m.words[0])&m.masks[0] != 0 {
			break
		}
		if len(m.prefix) > 8 {
			if (wordAt(b, i+8)^m.words[1])&m.masks[1] != 0 {
				break
			}
			for at := 16; at < len(m.prefix); at += 8 {
				from := min(at, len(m.prefix)-8)
				if wordAt(b, i+from) != wordAt(m.prefix, from) {
					return i, n
				}
			}
		}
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
			if end > len(b) || b[end-1] != '"' {
				return i, n
			}
		case first-'0' <= 9:
			for hasPoint := false; ; {
				digits := firstMarked(endsOfDigits(wordAt(b, end)))
				end += digits
				if digits == 8 {
					continue
				}
				if hasPoint || end+1 >= len(b) || b[end] != '.' || b[end+1]-'0' > 9 {
					break
				}
				hasPoint = true
				end++
			}
			hasLeadingZero := first == '0' && end > start+1 && b[start+1] != '.'
			if hasLeadingZero || end == len(b) || b[end] != ',' && b[end] != '}' {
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
		d.record(m, span{start, end})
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
