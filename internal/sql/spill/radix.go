package spill

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// An entry locates a record in an arena. While it is sorted, prefix has the next eight bytes that may differ from the others.
type entry struct {
	prefix      uint64
	start, size uint32
}

// A radixSorter sorts records by their bytes, starting with the most significant ones. It moves only entries, and reads
// the arena once for each eight bytes that are needed to tell the records apart.
type radixSorter struct {
	entries, scratch []entry
	data             []byte
}

const (
	prefixBytes = 8
	// Up to maxInsertionSort entries, an insertion sort is faster than counting.
	maxInsertionSort = 32
	// Beyond maxRadixDepth equal bytes, comparisons are faster, and limit the recursion.
	maxRadixDepth = 128
)

func (s *radixSorter) sort(data []byte) {
	s.data = data
	s.scratch = slices.Grow(s.scratch[:0], len(s.entries))[:len(s.entries)]
	s.sortFrom(s.entries, 0)
	s.data = nil
}

// sortFrom sorts records whose first bytes, up to the given depth, are equal.
func (s *radixSorter) sortFrom(entries []entry, depth uint32) {
	if len(entries) < 2 || entries[0].size <= depth { // no record is a proper prefix of another, so all are equal
		return
	}
	if depth >= maxRadixDepth {
		slices.SortFunc(entries, func(a, b entry) int { return bytes.Compare(s.rest(a, depth), s.rest(b, depth)) })
		return
	}

	for i, e := range entries {
		entries[i].prefix = prefixOf(s.rest(e, depth))
	}
	s.sortByPrefix(entries)

	for start := 0; start < len(entries); {
		end := start + 1
		for end < len(entries) && entries[end].prefix == entries[start].prefix {
			end++
		}
		if end-start > 1 {
			s.sortFrom(entries[start:end], depth+prefixBytes)
		}
		start = end
	}
}

func (s *radixSorter) rest(e entry, depth uint32) []byte {
	return s.data[e.start:][depth:e.size]
}

func prefixOf(b []byte) uint64 {
	if len(b) >= prefixBytes {
		return binary.BigEndian.Uint64(b)
	}
	var padded [prefixBytes]byte
	copy(padded[:], b)
	return binary.BigEndian.Uint64(padded[:])
}

// sortByPrefix distributes the entries by the highest eight bits in which they differ, and then sorts each bucket.
func (s *radixSorter) sortByPrefix(entries []entry) {
	if len(entries) <= maxInsertionSort {
		insertionSort(entries)
		return
	}
	var differing uint64
	for _, e := range entries {
		differing |= e.prefix ^ entries[0].prefix
	}
	if differing == 0 {
		return
	}
	shift := uint(max(bits.Len64(differing)-8, 0))

	var next [256]uint32 // the position of the next entry of each bucket
	for _, e := range entries {
		next[byte(e.prefix>>shift)]++
	}
	var total uint32
	for i, count := range next {
		next[i] = total
		total += count
	}
	for _, e := range entries {
		bucket := byte(e.prefix >> shift)
		s.scratch[next[bucket]] = e
		next[bucket]++
	}
	copy(entries, s.scratch)
	if shift == 0 {
		return
	}

	var start uint32
	for _, end := range next {
		if end-start > 1 {
			s.sortByPrefix(entries[start:end])
		}
		start = end
	}
}

func insertionSort(entries []entry) {
	for i, e := range entries {
		for ; i > 0 && entries[i-1].prefix > e.prefix; i-- {
			entries[i] = entries[i-1]
		}
		entries[i] = e
	}
}
