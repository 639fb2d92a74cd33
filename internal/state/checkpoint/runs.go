package checkpoint

import (
	"bytes"
	"slices"
	"sort"
)

// A sortedRun is an immutable, sorted, in-memory set of point changes.
type sortedRun struct {
	bytes []byte
	// ends holds the end offsets in bytes of each change's key and value.
	ends []entryEndOffsets
}

type entryEndOffsets struct {
	key, value uint32 // value is 0 for a deletion
}

func (r *sortedRun) add(key, value []byte, deleted bool) {
	r.bytes = append(r.bytes, key...)
	end := entryEndOffsets{key: uint32(len(r.bytes))}
	if !deleted {
		r.bytes = append(r.bytes, value...)
		end.value = uint32(len(r.bytes))
	}
	r.ends = append(r.ends, end)
}

func (r *sortedRun) key(i int) []byte {
	start := uint32(0)
	if i > 0 {
		start = max(r.ends[i-1].key, r.ends[i-1].value)
	}
	return r.bytes[start:r.ends[i].key]
}

func (r *sortedRun) value(i int) (value []byte, deleted bool) {
	end := r.ends[i]
	if end.value == 0 {
		return nil, true
	}
	return r.bytes[end.key:end.value], false
}

// search returns the index of the first change at or after key.
func (r *sortedRun) search(key []byte) int {
	return sort.Search(len(r.ends), func(i int) bool { return bytes.Compare(r.key(i), key) >= 0 })
}

// sortedRuns is a list of sorted runs, oldest first, in which later changes override earlier ones. It is immutable, so
// readers need no lock.
type sortedRuns []*sortedRun

// size returns the memory use of the runs.
func (rs sortedRuns) size() (n int) {
	for _, r := range rs {
		n += len(r.bytes) + 8*len(r.ends)
	}
	return n
}

// runMergeFanIn is the number of similarly sized runs that are merged into one.
const runMergeFanIn = 4

// withChanges returns rs plus the changes of p, which must have no range deletions.
func (rs sortedRuns) withChanges(p *pendingChanges) sortedRuns {
	p.normalize()
	r := &sortedRun{bytes: make([]byte, 0, p.size-pendingEntryOverheadBytes*len(p.entries)), ends: make([]entryEndOffsets, 0, len(p.entries))}
	for _, e := range p.entries {
		r.add(e.key, e.value, e.deleted)
	}
	rs = append(slices.Clone(rs), r)
	for n := len(rs) - runMergeFanIn; n >= 0 && rs[n:n+1].size() <= rs[n+1:].size(); n = len(rs) - runMergeFanIn {
		merged := rs[n:].mergeAll()
		clear(rs[n:])
		rs = append(rs[:n], merged)
	}
	return rs
}

func (rs sortedRuns) mergeAll() *sortedRun {
	size, n := 0, 0
	for _, r := range rs {
		size, n = size+len(r.bytes), n+len(r.ends)
	}
	to := &sortedRun{bytes: make([]byte, 0, size), ends: make([]entryEndOffsets, 0, n)}
	for c := rs.iterateRange(nil, nil); c.key != nil; c.next() {
		to.add(c.key, c.value, c.deleted)
	}
	return to
}

func (rs sortedRuns) get(key []byte) (value []byte, deleted, found bool) {
	for _, r := range slices.Backward(rs) {
		if i := r.search(key); i < len(r.ends) && bytes.Equal(r.key(i), key) {
			value, deleted = r.value(i)
			return value, deleted, true
		}
	}
	return nil, false, false
}

// A runIterator is a merging iterator over runs. It yields the latest change of each key, in key order.
type runIterator struct {
	key, value []byte // key is nil once the iterator is exhausted
	deleted    bool

	end []byte
	// cursors holds a cursor for each unexhausted run, ordered by their next keys and then newest first.
	cursors []runCursor
}

type runCursor struct {
	*sortedRun
	entryIndex, runAge int
	nextKey            []byte
}

func (h *runCursor) compare(o *runCursor) int {
	if c := bytes.Compare(h.nextKey, o.nextKey); c != 0 {
		return c
	}
	return h.runAge - o.runAge
}

// iterateRange returns an iterator over the keys in [start, end). A nil end means no limit.
func (rs sortedRuns) iterateRange(start, end []byte) *runIterator {
	c := &runIterator{end: end, cursors: make([]runCursor, 0, len(rs))}
	for i, r := range rs {
		if at := r.search(start); at < len(r.ends) {
			c.cursors = append(c.cursors, runCursor{r, at, len(rs) - i, r.key(at)})
		}
	}
	slices.SortFunc(c.cursors, func(a, b runCursor) int { return a.compare(&b) })
	c.next()
	return c
}

func (c *runIterator) next() {
	if len(c.cursors) == 0 || c.end != nil && bytes.Compare(c.cursors[0].nextKey, c.end) >= 0 {
		c.key = nil
		return
	}
	h := &c.cursors[0]
	c.key = h.nextKey
	c.value, c.deleted = h.value(h.entryIndex)
	for c.advanceFirstRun(); len(c.cursors) > 0 && bytes.Equal(c.cursors[0].nextKey, c.key); {
		c.advanceFirstRun()
	}
}

// advanceFirstRun advances the cursor of the run with the lowest key, and restores the order of the cursors.
func (c *runIterator) advanceFirstRun() {
	h := &c.cursors[0]
	if h.entryIndex++; h.entryIndex == len(h.ends) {
		c.cursors = c.cursors[1:]
		return
	}
	h.nextKey = h.key(h.entryIndex)
	for i := 1; i < len(c.cursors) && c.cursors[i].compare(&c.cursors[i-1]) < 0; i++ {
		c.cursors[i], c.cursors[i-1] = c.cursors[i-1], c.cursors[i]
	}
}
