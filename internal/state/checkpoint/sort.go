package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// A sortKey holds the index of an entry and the eight bytes of its key that are currently being sorted on.
type sortKey struct {
	keyWord    uint64
	entryIndex uint32
}

// SortedByKey returns a copy of list in the order of the keys, and reports whether some keys are equal. Of such elements, the
// last comes first. It radix-sorts eight key bytes at a time in a contiguous array, which is ten times faster than comparing
// the keys in place.
func SortedByKey[T any](list []T, keyOf func(i uint32) []byte) (sorted []T, hasEqual bool) {
	keys, hasEqual := sortKeys(len(list), keyOf)
	sorted = make([]T, len(list))
	for i, k := range keys {
		sorted[i] = list[k.entryIndex]
	}
	return sorted, hasEqual
}

func sortKeys(count int, keyOf func(i uint32) []byte) (keys []sortKey, hasEqual bool) {
	keys = make([]sortKey, count)
	isAscending := true // the changes of a ledger often are
	for i := range uint32(count) {
		keys[i].entryIndex = i
		isAscending = isAscending && (i == 0 || bytes.Compare(keyOf(i-1), keyOf(i)) < 0)
	}
	if isAscending {
		return keys, false
	}
	s := keySorter{keyOf: keyOf, scratch: make([]sortKey, count)}
	s.sortFromDepth(keys, 0)
	return keys, s.hasEqual
}

type keySorter struct {
	keyOf    func(i uint32) []byte
	scratch  []sortKey
	hasEqual bool
}

// maxComparisonSortKeys is the largest group that is sorted by comparing whole keys.
const maxComparisonSortKeys = 16

// compareFullKeys notices all equal keys, because a sort must compare the keys that end up adjacent.
func (s *keySorter) compareFullKeys(a, b sortKey) int {
	if a.keyWord != b.keyWord {
		return cmp.Compare(a.keyWord, b.keyWord)
	}
	if c := bytes.Compare(s.keyOf(a.entryIndex), s.keyOf(b.entryIndex)); c != 0 {
		return c
	}
	s.hasEqual = true
	return cmp.Compare(b.entryIndex, a.entryIndex)
}

// sortFromDepth sorts keys whose first depth bytes are equal.
func (s *keySorter) sortFromDepth(keys []sortKey, depth int) {
	longer := false // some key is longer than depth
	for i := range keys {
		key := s.keyOf(keys[i].entryIndex)
		longer = longer || len(key) > depth
		keys[i].keyWord = keyWordAt(key, depth)
	}
	if len(keys) <= maxComparisonSortKeys || !longer {
		slices.SortFunc(keys, s.compareFullKeys)
		return
	}
	radixSortByWord(keys, s.scratch[:len(keys)])
	for start := 0; start < len(keys); {
		end := start + 1
		for end < len(keys) && keys[end].keyWord == keys[start].keyWord {
			end++
		}
		if end-start > 1 {
			s.sortFromDepth(keys[start:end], depth+8)
		}
		start = end
	}
}

// radixSortThreshold is the largest group for which a comparison sort beats the radix sort.
const radixSortThreshold = 96

// radixSortByWord radix-sorts keys by keyWord, skipping the byte positions at which all words are equal.
func radixSortByWord(keys, scratch []sortKey) {
	if len(keys) <= radixSortThreshold {
		slices.SortFunc(keys, func(a, b sortKey) int { return cmp.Compare(a.keyWord, b.keyWord) })
		return
	}
	var differingBits uint64
	for _, k := range keys {
		differingBits |= k.keyWord ^ keys[0].keyWord
	}
	from, to := keys, scratch
	for shift := 0; shift < 64; shift += 8 {
		if byte(differingBits>>shift) == 0 {
			continue
		}
		var next [256]int
		for _, k := range from {
			next[byte(k.keyWord>>shift)]++
		}
		before := 0
		for b, n := range next {
			next[b], before = before, before+n
		}
		for _, k := range from {
			at := &next[byte(k.keyWord>>shift)]
			to[*at] = k
			*at++
		}
		from, to = to, from
	}
	copy(keys, from)
}

// keyWordAt returns the eight bytes of key at offset depth, padded with zeros.
func keyWordAt(key []byte, depth int) uint64 {
	switch missing := depth + 8 - len(key); {
	case missing <= 0:
		return binary.BigEndian.Uint64(key[depth:])
	case len(key) >= 8:
		return binary.BigEndian.Uint64(key[len(key)-8:]) << (8 * missing)
	}
	var w uint64
	for i := depth; i < len(key); i++ {
		w |= uint64(key[i]) << (56 - 8*(i-depth))
	}
	return w
}
