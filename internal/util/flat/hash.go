package flat

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"unsafe"
)

// The seeds are random, so that no input can be prepared to collide.
var (
	seed    = maphash.MakeSeed()
	secrets = [4]uint64{maphash.String(seed, "a"), maphash.String(seed, "b"), maphash.String(seed, "c"), maphash.String(seed, "d")}
)

// Hash returns the hash of a key. A table uses only the low 32 bits, so the others can assign keys to tables.
//
// Most keys are a few words. For those, two or three multiplications take a third of the time of package maphash.
func Hash(key string) uint64 {
	n := len(key)
	if n < 8 || n > 32 {
		return maphash.String(seed, key)
	}
	b := unsafe.Slice(unsafe.StringData(key), n)
	h := mix(word(b)^secrets[0], word(b[n-8:])^secrets[1])
	if n > 16 {
		h ^= mix(word(b[8:])^secrets[2], word(b[n-16:])^secrets[3])
	}
	return mix(h^uint64(n), goldenRatio)
}

func word(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

// goldenRatio is 2^64 divided by the golden ratio, whose multiples are evenly spread.
const goldenRatio = 0x9e3779b97f4a7c15

func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}
