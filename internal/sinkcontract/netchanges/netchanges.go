// Package netchanges adds up the insertions and deletions of rows between two commits of a sink, so that the sink
// receives only their net effect.
//
// Invariant: a Buffer holds at most its limit in memory. It writes the rest to a temporary file as sorted runs, which it
// merges at the commit.
package netchanges

import (
	"bytes"
	"cmp"
	"container/heap"
	"errors"
	"slices"
)

// DefaultMemory is the memory limit of a buffer, in bytes.
const DefaultMemory = 16 << 20

// A Change is the net change of one row.
type Change struct {
	// Key groups the rows that replace each other. It is empty for a sink without keys.
	Key, Row []byte
	// Count is the number of copies that were inserted, or negative for deletions.
	Count int64
	// Meta is opaque. It is that of the row's latest change.
	Meta []byte
	// sequence numbers the changes in the order of their arrival.
	sequence uint64
}

// A Buffer collects changes. It is not safe for concurrent use.
type Buffer struct {
	limit    int
	changes  map[string]*Change // by key and row
	bytes    int                // approximate size of changes
	sequence uint64
	lookup   []byte
	spill    spillFile
}

// New returns a buffer with the given memory limit in bytes.
func New(limit int) *Buffer { return &Buffer{limit: limit, changes: map[string]*Change{}} }

// changeOverhead approximates the memory of a change besides its bytes.
const changeOverhead = 160

// Add records the insertion of a row, or with a count of -1 its deletion. It copies its arguments.
func (b *Buffer) Add(key, row, meta []byte, count int64) error {
	b.sequence++
	b.lookup = append(appendField(b.lookup[:0], key), row...)
	size := 2*len(b.lookup) + changeOverhead
	c := b.changes[string(b.lookup)]
	switch {
	case c == nil:
		both := slices.Concat(key, row)
		c = &Change{Key: both[:len(key):len(key)], Row: both[len(key):]}
		b.changes[string(b.lookup)] = c
		b.bytes += size
	case c.Count+count == 0:
		delete(b.changes, string(b.lookup))
		b.bytes -= size
		return nil
	}
	c.Count += count
	c.Meta = append(c.Meta[:0], meta...)
	c.sequence = b.sequence
	if b.bytes <= b.limit {
		return nil
	}
	return b.spill.write(b.takeSorted())
}

func (b *Buffer) takeSorted() []*Change {
	sorted := make([]*Change, 0, len(b.changes))
	for _, c := range b.changes {
		sorted = append(sorted, c)
	}
	slices.SortFunc(sorted, compareRows)
	clear(b.changes)
	b.bytes = 0
	return sorted
}

func compareRows(a, b *Change) int {
	return cmp.Or(bytes.Compare(a.Key, b.Key), bytes.Compare(a.Row, b.Row))
}

// Flush passes the net changes to write, and empties the buffer. Of the changes with one key, it passes only the latest.
// All deletions come first, because the destination may identify a deleted row and a new one by a key of its own.
func (b *Buffer) Flush(write func(key, row, meta []byte, count int64) error) error {
	inMemory := b.takeSorted()
	for _, deletions := range []bool{true, false} {
		err := eachLatest(b.merge(inMemory), func(c *Change) error {
			if c.Count < 0 != deletions {
				return nil
			}
			return write(c.Key, c.Row, c.Meta, c.Count)
		})
		if err != nil {
			return err
		}
	}
	return b.spill.close()
}

// Close removes the temporary file.
func (b *Buffer) Close() error { return b.spill.close() }

// eachLatest visits each net change without a key, and the latest net change of each key.
func eachLatest(m *merger, visit func(*Change) error) error {
	var latest *Change
	for {
		c, err := m.next()
		if err != nil {
			return err
		}
		if latest != nil && (c == nil || len(c.Key) == 0 || !bytes.Equal(c.Key, latest.Key)) {
			if err := visit(latest); err != nil {
				return err
			}
			latest = nil
		}
		if c == nil {
			return nil
		}
		if latest == nil || c.sequence > latest.sequence {
			latest = c
		}
	}
}

// A run is a sorted sequence of changes.
type run struct {
	current *Change
	read    func() (*Change, error) // returns nil at the end
}

// A merger is a heap of runs by their current changes.
type merger struct {
	runs []run
	err  error
}

func (b *Buffer) merge(inMemory []*Change) *merger {
	readers := append(b.spill.readers(), func() (*Change, error) {
		if len(inMemory) == 0 {
			return nil, nil
		}
		c := inMemory[0]
		inMemory = inMemory[1:]
		return c, nil
	})
	m := new(merger)
	for _, read := range readers {
		first, err := read()
		m.err = errors.Join(m.err, err)
		if first != nil {
			m.runs = append(m.runs, run{first, read})
		}
	}
	heap.Init(m)
	return m
}

// next returns the sum of all changes of the next row whose sum is not zero, or nil at the end.
func (m *merger) next() (*Change, error) {
	for m.err == nil && len(m.runs) > 0 {
		sum := *m.pop()
		for m.err == nil && len(m.runs) > 0 && compareRows(m.runs[0].current, &sum) == 0 {
			c := m.pop()
			sum.Count += c.Count
			if c.sequence > sum.sequence {
				sum.Meta = c.Meta
				sum.sequence = c.sequence
			}
		}
		if sum.Count != 0 {
			return &sum, m.err
		}
	}
	return nil, m.err
}

// pop returns the first change, and advances its run.
func (m *merger) pop() *Change {
	r := &m.runs[0]
	c := r.current
	r.current, m.err = r.read()
	if r.current == nil {
		heap.Pop(m)
	} else {
		heap.Fix(m, 0)
	}
	return c
}

func (m *merger) Len() int           { return len(m.runs) }
func (m *merger) Less(i, j int) bool { return compareRows(m.runs[i].current, m.runs[j].current) < 0 }
func (m *merger) Swap(i, j int)      { m.runs[i], m.runs[j] = m.runs[j], m.runs[i] }
func (m *merger) Push(r any)         { m.runs = append(m.runs, r.(run)) }

func (m *merger) Pop() any {
	m.runs = m.runs[:len(m.runs)-1]
	return nil
}
