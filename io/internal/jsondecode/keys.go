package jsondecode

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// The quick checks in this file let most records skip the slower recordInspector. They process eight bytes at a time.

const (
	onePerByte       = 0x0101010101010101
	lowSevenBitsMask = 0x7f * onePerByte
	asciiCaseBitMask = 0x20 * onePerByte
)

// matchingByteMask returns a word with the high bit set in each byte of w that equals c.
func matchingByteMask(w uint64, c byte) uint64 {
	x := w ^ uint64(c)*onePerByte
	return ^(x&lowSevenBitsMask + lowSevenBitsMask | x | lowSevenBitsMask)
}

// keysAreLowerCase reports whether all keys in b are free of upper-case letters, escapes and non-ASCII characters. If
// so, any match between a key and a lower-case field name is exact. The check is conservative: it may return false even
// though all keys qualify.
func keysAreLowerCase(b []byte) bool {
	for len(b) > 0 {
		if len(b) >= 8 {
			w := binary.LittleEndian.Uint64(b)
			low := w & lowSevenBitsMask
			hits := (w | (low+(0x80-'A')*onePerByte)&^(low+(0x7f-'\\')*onePerByte)) &^ lowSevenBitsMask
			if hits == 0 {
				b = b[8:]
				continue
			}
			b = b[bits.TrailingZeros64(hits)/8:]
		} else if c := b[0]; c < 'A' || c > '\\' && c < 0x80 {
			b = b[1:]
			continue
		}
		quote := bytes.IndexByte(b, '"')
		if quote < 0 {
			break
		}
		if b = TrimLeft(b[quote+1:]); len(b) > 0 && b[0] == ':' {
			return false
		}
	}
	return true
}

// keysAreDistinct reports whether b has no two keys that differ only in ASCII case, at any depth. It is several
// times faster than an inspector, because it looks only at the bytes before colons. When in doubt it returns false.
func keysAreDistinct(b []byte) bool {
	if len(b) < 8 || len(b) > 1<<16-1 || hasEscapedLetter(b) {
		return false
	}
	var table [256]uint16 // open-addressed hash table of the offset of each distinct key's closing quote
	free := len(table) / 2
	for at := 0; at < len(b); at += 8 {
		var colons uint64
		if rest := b[at:]; len(rest) >= 8 {
			colons = matchingByteMask(binary.LittleEndian.Uint64(rest), ':')
		} else {
			colons = matchingByteMask(binary.LittleEndian.Uint64(b[len(b)-8:]), ':') >> (8 * (8 - len(rest)))
		}
		for ; colons != 0; colons &= colons - 1 {
			end := at + bits.TrailingZeros64(colons)/8 - 1
			for end > 0 && b[end] <= ' ' {
				end--
			}
			if end < 2 || b[end] != '"' {
				continue
			}
			// The hash covers the last bytes of the key, from its opening quote on.
			var tail uint64
			if end >= 8 {
				tail = binary.LittleEndian.Uint64(b[end-8:])
			} else {
				tail = binary.LittleEndian.Uint64(b) << (8 * (8 - end))
			}
			tail >>= uint(bits.Len64(matchingByteMask(tail, '"'))) & 63
			slot := uint8((tail | asciiCaseBitMask) * 0x9e3779b97f4a7c15 >> 56)
			for ; table[slot] != 0; slot++ {
				if folded, exact := compareKeys(b, int(table[slot]), end); exact {
					free++
					break
				} else if folded {
					return false
				}
			}
			if free--; free == 0 {
				return false
			}
			table[slot] = uint16(end)
		}
	}
	return true
}

// compareKeys compares the keys whose closing quotes are at offsets i and j, where i < j. The first result reports
// whether the keys are equal ignoring case; it may also be true for keys that differ in punctuation. The second reports
// whether they are identical.
func compareKeys(b []byte, i, j int) (folded, exact bool) {
	var diff byte
	for i, j = i-1, j-1; i >= 0 && (b[i]^b[j])&^0x20 == 0; i, j = i-1, j-1 {
		if diff |= b[i] ^ b[j]; b[i] == '"' {
			return true, diff == 0
		}
	}
	return false, false
}

// hasEscapedLetter reports whether b has an escape in the range \u0040 to \u007f, which could hide a letter of a key.
func hasEscapedLetter(b []byte) bool {
	for {
		i := bytes.IndexByte(b, '\\')
		if i < 0 || len(b)-i < len(`\u0041`) {
			return false
		}
		if string(b[i+1:i+4]) == "u00" && b[i+4] >= '4' && b[i+4] <= '7' {
			return true
		}
		b = b[i+2:]
	}
}
