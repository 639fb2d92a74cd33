package csvio

import (
	"encoding/binary"
	"math/bits"
)

// appendFieldOffsets appends to offsets the position after each comma in record.
func appendFieldOffsets(offsets []int, record []byte, comma byte) []int {
	for at := 0; at < len(record); at += 64 {
		for found := matchingByteBitmap(record[at:], comma); found != 0; found &= found - 1 {
			offsets = append(offsets, at+bits.TrailingZeros64(found)+1)
		}
	}
	return offsets
}

// matchingByteBitmap returns a bitmap in which bit i is set if b[i] == c, for the first 64 bytes of b. Its branches
// depend only on len(b), so the CPU predicts them better than the branches of a byte search.
func matchingByteBitmap(b []byte, c byte) (found uint64) {
	n, pattern := min(len(b), 64), uint64(c)*0x0101010101010101
	if n < 8 {
		for i := range n {
			if b[i] == c {
				found |= 1 << i
			}
		}
		return found
	}
	if n >= 32 { // the halves may overlap
		return matchesIn32((*[32]byte)(b), pattern) | matchesIn32((*[32]byte)(b[n-32:]), pattern)<<((n-32)&63)
	}
	for at := 0; at < n; at += 8 {
		from := min(at, n-8) // the last word may overlap the previous one
		found |= matchesIn8(b[from:], pattern) << (from & 63)
	}
	return found
}

func matchesIn32(b *[32]byte, pattern uint64) uint64 {
	return matchesIn8(b[:], pattern) | matchesIn8(b[8:], pattern)<<8 | matchesIn8(b[16:], pattern)<<16 | matchesIn8(b[24:], pattern)<<24
}

// matchesIn8 returns the bitmap of the first eight bytes that equal those of the pattern.
func matchesIn8(b []byte, pattern uint64) uint64 {
	const lowBits, gather = 0x7f7f7f7f7f7f7f7f, 0x0002040810204081 // multiplying by gather packs the high bits into a byte
	w := binary.LittleEndian.Uint64(b) ^ pattern
	return ^(w&lowBits + lowBits | w | lowBits) * gather >> 56
}
