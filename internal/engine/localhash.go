package engine

import (
	"hash/maphash"
	"math/bits"
)

// localStringHash hashes a string key for a liftedCombiner's buffer. It is faster than the partitioning hash, but differs
// between processes. That does not affect the output, because the buffer sends its keys in order of arrival.
func localStringHash(key *string) uint64 {
	s := *key
	n := len(s)
	if n < 4 || n > 16 {
		return maphash.String(localHashSeed, s)
	}
	// Four overlapping words cover the string, so that no branch depends on its length.
	offset := n / 8 * 4
	a := uint32At(s, 0)<<32 | uint32At(s, offset)
	b := uint32At(s, n-4)<<32 | uint32At(s, n-4-offset)
	high, low := bits.Mul64(a^localHashKeys[0], b^localHashKeys[1])
	high, low = bits.Mul64(low^localHashKeys[0]^uint64(n), high^localHashKeys[1])
	return high ^ low
}

var (
	localHashSeed = maphash.MakeSeed()
	localHashKeys = [2]uint64{maphash.String(localHashSeed, "0"), maphash.String(localHashSeed, "1")}
)

func uint32At(s string, i int) uint64 {
	s = s[i : i+4]
	return uint64(uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24)
}
