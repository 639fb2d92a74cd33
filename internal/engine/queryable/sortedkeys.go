package queryable

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/state/backend"
)

// sortedKeyIndex keeps table indexes sorted by their keys, in chunks, so an insertion moves at most one chunk and an index takes
// four to eight bytes. Chunks are never empty, and keys are unique.
type sortedKeyIndex struct {
	compare func(a, b backend.Entry) int
	chunks  [][]backend.Entry
}

// maxSortedChunkLen is the size at which a chunk is split.
const maxSortedChunkLen = 512

// replaceAll replaces the contents of s with the given table indexes. It takes ownership of the slice.
func (s *sortedKeyIndex) replaceAll(all []backend.Entry) {
	slices.SortFunc(all, s.compare)
	s.chunks = slices.Collect(slices.Chunk(all, maxSortedChunkLen/2))
}

// seek returns the position of the first entry for which the predicate returns false. If there is none, it returns the
// position after the last entry.
func (s *sortedKeyIndex) seek(before func(backend.Entry) bool) (chunk, at int) {
	chunk = sort.Search(len(s.chunks)-1, func(c int) bool { return !before(s.chunks[c][len(s.chunks[c])-1]) })
	entries := s.chunks[chunk]
	return chunk, sort.Search(len(entries), func(i int) bool { return !before(entries[i]) })
}

func (s *sortedKeyIndex) insert(e backend.Entry) {
	if len(s.chunks) == 0 {
		s.chunks = append(s.chunks, []backend.Entry{e})
		return
	}
	c, at := s.seek(func(x backend.Entry) bool { return s.compare(x, e) < 0 })
	entries := slices.Insert(s.chunks[c], at, e)
	if s.chunks[c] = entries; len(entries) >= maxSortedChunkLen {
		s.chunks[c] = entries[:maxSortedChunkLen/2]
		s.chunks = slices.Insert(s.chunks, c+1, slices.Clone(entries[maxSortedChunkLen/2:]))
	}
}

func (s *sortedKeyIndex) remove(e backend.Entry) {
	c, at := s.seek(func(x backend.Entry) bool { return s.compare(x, e) < 0 })
	if s.chunks[c] = slices.Delete(s.chunks[c], at, at+1); len(s.chunks[c]) == 0 {
		s.chunks = slices.Delete(s.chunks, c, c+1)
	}
}

// visitFrom skips the leading entries for which before(entry) is true, and then calls visit for each remaining entry,
// in order, until visit returns false.
func (s *sortedKeyIndex) visitFrom(before, visit func(backend.Entry) bool) {
	if len(s.chunks) == 0 {
		return
	}
	for c, at := s.seek(before); c < len(s.chunks); c, at = c+1, 0 {
		for _, e := range s.chunks[c][at:] {
			if !visit(e) {
				return
			}
		}
	}
}
