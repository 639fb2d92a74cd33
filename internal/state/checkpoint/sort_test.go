package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAWordIsFilledWithZeros(t *testing.T) {
	const all = "abcdefghijklmnopqrst"
	for size := range len(all) {
		for depth := range len(all) {
			padded := append([]byte(all[:size]), make([]byte, len(all)+8)...)
			if got, want := keyWordAt([]byte(all[:size]), depth), binary.BigEndian.Uint64(padded[depth:]); got != want {
				t.Errorf("%q has %x at %d, want %x", all[:size], got, depth, want)
			}
		}
	}
}

// Keys use a small alphabet, so that many are equal or share a prefix.
func TestEntriesAreSortedByKeyAndTheLatestComesFirst(t *testing.T) {
	type entry struct {
		key            []byte
		sequenceNumber uint32
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, maxComparisonSortKeys + 1, radixSortThreshold, radixSortThreshold + 1, 5000} {
		for _, alike := range []int{0, 3, 8, 21} {
			entries := make([]entry, n)
			for i := range entries {
				key := bytes.Repeat([]byte{7}, alike)
				for range random.IntN(12) {
					key = append(key, []byte{0, 1, 255}[random.IntN(3)])
				}
				entries[i] = entry{key: key, sequenceNumber: uint32(i + 1)}
			}
			got, hasEqual := SortedByKey(entries, func(i uint32) []byte { return entries[i].key })
			slices.SortFunc(entries, func(a, b entry) int {
				return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.sequenceNumber, a.sequenceNumber))
			})
			if !slices.EqualFunc(got, entries, func(a, b entry) bool { return a.sequenceNumber == b.sequenceNumber }) {
				t.Errorf("%d keys with a common prefix of %d bytes are out of order", n, alike)
			}
			distinct := slices.CompactFunc(entries, func(a, b entry) bool { return bytes.Equal(a.key, b.key) })
			if hasEqual != (len(distinct) < n) {
				t.Errorf("%d of %d keys are distinct, and hasEqual is %v", len(distinct), n, hasEqual)
			}
		}
	}
}
