package expr

import (
	"math/bits"
	"strings"
	"unicode/utf8"
)

// This file has the text functions that read eight bytes at a time.

// These words have the lowest and the highest bit of each byte.
const (
	lowBits  = 0x0101010101010101
	highBits = 0x8080808080808080
)

// firstWord returns the first eight bytes of s, with the first in the lowest bits.
func firstWord(s string) uint64 {
	_ = s[7]
	return uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 | uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
}

// wordAt returns the eight bytes of s at an offset. Those beyond its end are zero.
func wordAt(s string, at int) (w uint64) {
	switch {
	case at+8 <= len(s):
		return firstWord(s[at:])
	case len(s) >= 8:
		return firstWord(s[len(s)-8:]) >> (8 * uint(at+8-len(s)))
	}
	for i := len(s) - 1; i >= at; i-- {
		w = w<<8 | uint64(s[i])
	}
	return w
}

func isASCII(s string) bool {
	for at := 0; at < len(s); at += 8 {
		if wordAt(s, at)&highBits != 0 {
			return false
		}
	}
	return true
}

func runes(s string) int64 {
	if isASCII(s) {
		return int64(len(s))
	}
	return int64(utf8.RuneCountInString(s))
}

func lower(s string) string {
	for at := 0; at < len(s); at += 8 {
		// In ASCII, the first sum sets the high bit of the bytes from A on, and the second of those after Z.
		w := wordAt(s, at)
		capitals := (w + (0x80-'A')*lowBits) &^ (w + (0x7f-'Z')*lowBits)
		if (w|capitals)&highBits != 0 {
			return strings.ToLower(s)
		}
	}
	return s
}

// partBetween returns part n of s, counting from 1. Parts are usually short, so one loop is faster than a search for each.
func partBetween(s string, separator byte, n int64) string {
	start := 0
	for at := 0; at < len(s); at += 8 {
		// The sum sets the high bit of each byte that differs from the separator in a lower bit.
		differences := wordAt(s, at) ^ uint64(separator)*lowBits
		found := ^(differences&^highBits + 0x7f*lowBits | differences) & highBits
		for ; found != 0; found &= found - 1 {
			end := at + bits.TrailingZeros64(found)/8
			if end >= len(s) {
				break
			}
			if n == 1 {
				return s[start:end]
			}
			n--
			start = end + 1
		}
	}
	if n > 1 {
		return ""
	}
	return s[start:]
}
