package checkpoint

import (
	"encoding/binary"
	"testing"
)

func TestAWordIsFilledWithZeros(t *testing.T) {
	const all = "abcdefghijklmnopqrst"
	for size := range len(all) {
		for depth := range len(all) {
			padded := append([]byte(all[:size]), make([]byte, len(all)+8)...)
			if got, want := word([]byte(all[:size]), depth), binary.BigEndian.Uint64(padded[depth:]); got != want {
				t.Errorf("%q has %x at %d, want %x", all[:size], got, depth, want)
			}
		}
	}
}
