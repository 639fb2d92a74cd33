package jsondecode

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unsafe"
)

// This file scans the members that have a predicted key and a simple value, eight bytes at a time. It only accepts valid JSON,
// and leaves everything else, including each error, to [Scanner.scanObject].

// A knownKey is a key as it was spelled in an earlier object.
type knownKey struct {
	// words has the first 16 bytes of the prefix, and masks marks those that exist.
	words, masks [2]uint64
	// prefix is the text from the brace or the previous value to the key's value, such as `,"key": `.
	prefix []byte
	// allBits is the bitwise OR of the bytes of the prefix.
	allBits uint64
	// next is the key that has last followed this one, or nil.
	next *knownKey
	Target
}

func newKnownKey(prefix []byte, target Target) *knownKey {
	key := &knownKey{prefix: bytes.Clone(prefix), Target: target}
	for i, c := range prefix {
		key.allBits |= uint64(c)
		if i < 16 {
			key.words[i/8] |= uint64(c) << (i % 8 * 8)
			key.masks[i/8] |= 0xff << (i % 8 * 8)
		}
	}
	return key
}

// paddingBytes is the number of zeros after the copy of the input. Valid JSON has no zero, so they end each scan.
const paddingBytes = 16

const highBits = 0x80 * onePerByte

// The literals of JSON as little-endian words.
const (
	trueWord  = 't' | 'r'<<8 | 'u'<<16 | 'e'<<24
	nullWord  = 'n' | 'u'<<8 | 'l'<<16 | 'l'<<24
	falseWord = 'f' | 'a'<<8 | 'l'<<16 | 's'<<24 | 'e'<<32
)

// wordAt returns the eight bytes at b[i], without a bounds check. They must be within the input or its padding.
func wordAt(b []byte, i int) uint64 {
	return binary.LittleEndian.Uint64((*[8]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(b)), i))[:])
}

// firstMarked returns the index of the first byte of a word whose high bit is set, or 8.
func firstMarked(word uint64) int { return bits.TrailingZeros64(word&highBits) >> 3 }

// endsOfString marks the first quote, backslash or control character of a word. A borrow can mark later bytes too.
func endsOfString(w uint64) uint64 {
	// Flipping bit 1 makes the quote the character that follows the control characters.
	return ((w ^ 2*onePerByte - '!'*onePerByte) | (w ^ '\\'*onePerByte - onePerByte)) &^ w & highBits
}

// endsOfDigits marks the first byte of a word that is not a digit. A carry can mark later bytes too.
func endsOfDigits(w uint64) uint64 {
	w ^= '0' * onePerByte
	return (w + (0x80-10)*onePerByte | w) & highBits
}

// scanPredicted passes the members from b[i] on that have the successors of a key, and whose values are strings without
// escapes, decimals, true, false or null. It records them, and returns the index after the last one, and its key.
//
// It calls no function, so its variables stay in registers.
func (s *Scanner) scanPredicted(b []byte, i int, previous *knownKey) (int, *knownKey) {
	var allBits uint64
members:
	for key := previous.next; key != nil; key = key.next {
		if (wordAt(b, i)^key.words[0])&key.masks[0]|(wordAt(b, i+8)^key.words[1])&key.masks[1] != 0 {
			break
		}
		for at := 16; at < len(key.prefix); at += 8 {
			from := min(at, len(key.prefix)-8)
			if wordAt(b, i+from) != wordAt(key.prefix, from) {
				break members
			}
		}
		allBits |= key.allBits

		start := i + len(key.prefix)
		end := start + 1
		first := b[start]
		if first == '-' && b[end]-'0' <= 9 {
			first = b[end]
			end++
		}
		switch {
		case first == '"':
			w := wordAt(b, end)
			for endsOfString(w) == 0 {
				allBits |= w
				end += 8
				w = wordAt(b, end)
			}
			allBits |= w
			end += firstMarked(endsOfString(w)) + 1
			if b[end-1] != '"' {
				break members
			}
		case first-'0' <= 9:
			if first == '0' && b[end]-'0' <= 9 {
				break members
			}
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
			if b[end] != ',' && b[end] != '}' {
				break members
			}
		default:
			switch w := wordAt(b, start); {
			case uint32(w) == trueWord, uint32(w) == nullWord:
				end = start + len("true")
			case w&(1<<40-1) == falseWord:
				end = start + len("false")
			default:
				break members
			}
		}
		s.record(key, start, end, first == '"')
		i = end
		previous = key
	}
	if allBits&highBits != 0 {
		s.mayHaveNonASCII = true
	}
	return i, previous
}
