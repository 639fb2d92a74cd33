package coder

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

// Any bytes count: numbers of each length, with zeros behind their digits, cut off, or too large.
func TestVarintsAreReadAsPackageBinaryReadsThem(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		src, long := make([]byte, rng.IntN(14)), rng.IntN(12)
		for i := range src {
			if src[i] = byte(rng.IntN(256)); i < long {
				src[i] |= 0x80
			}
		}
		want, n := binary.Uvarint(src)
		got, rest, err := uvarint(src)
		if (err == nil) != (n > 0) || err == nil && (got != want || len(rest) != len(src)-n) {
			t.Fatalf("%x: got %d, with %d bytes left, and %v; want %d, of %d bytes", src, got, len(rest), err, want, n)
		}
	}
}
