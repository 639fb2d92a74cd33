package aggregation

import "math/bits"

// localStringHash hashes a string key for a liftedCombiner's buffer. It is faster than the partitioning hash, which cannot
// change because it determines the key groups of stored state.
func localStringHash(key *string) uint64 {
	s := *key
	h := uint64(len(s))
	for ; len(s) > 16; s = s[16:] {
		h = mixWords(uint32At(s, 0)<<32|uint32At(s, 4), uint32At(s, 8)<<32|uint32At(s, 12)) ^ h*hashMultiplier
	}
	var a, b uint64
	if n := len(s); n >= 4 { // four overlapping words cover the rest, so that no branch depends on its exact length
		offset := n / 8 * 4
		a, b = uint32At(s, 0)<<32|uint32At(s, offset), uint32At(s, n-4)<<32|uint32At(s, n-4-offset)
	} else if n > 0 {
		a = uint64(s[0])<<16 | uint64(s[n/2])<<8 | uint64(s[n-1])
	}
	return mixWords(mixWords(a, b), h)
}

const hashMultiplier = 0x9e3779b97f4a7c15

// mixWords hashes two words by folding their 128-bit product.
func mixWords(a, b uint64) uint64 {
	high, low := bits.Mul64(a^hashMultiplier, b^0xbf58476d1ce4e5b9)
	return high ^ low
}

func uint32At(s string, i int) uint64 {
	s = s[i : i+4]
	return uint64(uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24)
}
