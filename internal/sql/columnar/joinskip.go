package columnar

import (
	"sync/atomic"

	"github.com/millrace/millrace/internal/util/flat"
)

// A semi or anti join that loads its left side is finished with a row at its first match. Lookups must not even visit such
// rows, or a key with many rows on both sides would take quadratic time.

// An unmatchedRows finds the rows of one key that have no match yet. A place is the entry of a row, or for a join with a
// range, its index in sorted.
//
// Invariant: all rows between a row and the target of its link have a match. A match is final, so tasks may overwrite each
// other's links.
type unmatchedRows struct {
	table  *joinTable
	sorted []sortedRow
}

// linkRows links each row to the next one of its key.
func (t *joinTable) linkRows() {
	t.links = make([]atomic.Uint32, len(t.rows))
	for number, ref := range t.rows {
		t.links[number].Store(uint32(t.next(ref)))
	}
	for _, key := range t.sorted {
		for i, row := range key.rows {
			t.links[t.number(row.ref)].Store(uint32(i + 1))
		}
	}
}

// from returns the first place, from the given one on, whose row may still need candidates. The end is len(u.sorted), which
// for a chain is the entry 0.
func (u unmatchedRows) from(place uint32) uint32 {
	t := u.table
	if t.links == nil {
		return place
	}
	var previous *atomic.Uint32
	for place != uint32(len(u.sorted)) {
		ref := flat.Ref(place)
		if u.sorted != nil {
			ref = u.sorted[place].ref
		}
		number := t.number(ref)
		if !t.matched[number].Load() {
			break
		}

		// Each search halves the path for the next one.
		place = t.links[number].Load()
		if previous != nil {
			previous.Store(place)
		}
		previous = &t.links[number]
	}
	return place
}
