package csvio

import (
	"encoding/binary"
	"math/bits"
)

// A stringCache shares the short strings of a column with few distinct values, such as a key or a category, so that
// reading the column does not allocate. It turns itself off if most of the column's values are not found.
type stringCache struct {
	// sets is a two-way set-associative hash table. It is nil at first, because many readers decode only a few rows.
	sets            *[stringCacheSets][2]cachedString
	lookups, misses int
	disabled        bool
}

// A cachedString holds a string and a copy of its bytes, so that a lookup does not follow the string's pointer.
type cachedString struct {
	first, last uint64 // see packBytes
	s           string
}

const (
	stringCacheSets = 1 << 11
	// The table is allocated after uncachedStrings lookups, and its hit rate is checked every lookupsPerHitRateCheck.
	uncachedStrings, lookupsPerHitRateCheck = 1 << 10, 16 << 10
)

// stringOf returns string(cell).
func (c *stringCache) stringOf(cell []byte) string {
	if c.disabled || len(cell) < 2 || len(cell) > 16 { // the runtime does not allocate single bytes
		return string(cell)
	}
	if c.lookups++; c.sets == nil {
		if c.lookups == uncachedStrings {
			c.sets = new([stringCacheSets][2]cachedString)
		}
		return string(cell)
	}
	first, last := packBytes(cell)
	high, low := bits.Mul64(first^0x9e3779b97f4a7c15, last^0xbf58476d1ce4e5b9)
	set := &c.sets[(high^low)%stringCacheSets]
	for i := range set {
		if e := &set[i]; e.first == first && e.last == last && len(e.s) == len(cell) {
			return e.s
		}
	}
	s := string(cell)
	set[0], set[1] = cachedString{first, last, s}, set[0]
	if c.misses++; c.lookups >= lookupsPerHitRateCheck {
		if c.disabled = c.misses > c.lookups/2; c.disabled {
			c.sets = nil
		}
		c.lookups, c.misses = 0, 0
	}
	return s
}

// packBytes returns two words that, with len(b), determine b. Its length must be between 2 and 16.
func packBytes(b []byte) (first, last uint64) {
	switch n := len(b); {
	case n >= 8:
		return binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[n-8:])
	case n >= 4:
		return uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[n-4:]))
	default:
		return uint64(binary.LittleEndian.Uint16(b)), uint64(b[n-1])
	}
}
