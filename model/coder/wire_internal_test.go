package coder

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

func TestVarintsAreWrittenAsPackageBinaryWritesThem(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for bits := range 65 {
		for _, u := range []uint64{1<<bits - 1, 1 << bits, rng.Uint64() >> bits, rng.Uint64() >> bits} {
			if got, want := appendUvarint([]byte{9}, u), binary.AppendUvarint([]byte{9}, u); !bytes.Equal(got, want) {
				t.Errorf("%#x: got %x, want %x", u, got, want)
			}
		}
	}
}

// The inputs are arbitrary bytes, covering varints of every length, as well as zero-padded, truncated and overflowing
// ones.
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
