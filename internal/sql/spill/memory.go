// Package spill holds the rows that an operator needs again when its bounded input has ended. They stay in memory up to a
// budget, and the rest is written to a temporary file. [Partitions] groups rows by the hash of a key, a [Sorter] sorts
// them, and [Rows] keeps their order.
//
// Invariant: rows are read only after all writers have finished. Their bytes never change, so a reader may retain them.
package spill

import (
	"cmp"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/util/tempfile"
	"github.com/millrace/millrace/internal/util/usercode"
)

// DefaultBudget is the default of the flag -state-memory.
const DefaultBudget = 1 << 30

// A Memory is the budget and the temporary file that the queries of a script share. It is safe for concurrent use.
//
// A quarter of the budget is for rows that wait, and a quarter for the tables of joins and aggregations. The garbage
// collector needs the other half.
type Memory struct {
	budget          int64
	isSoft          bool // see NewSoftMemory
	waiting, tables atomic.Int64

	mu      sync.Mutex
	file    *tempfile.File // nil until a chunk is written
	written int64
}

// NewMemory returns a Memory with the given budget in bytes. 0 means 1 GiB.
func NewMemory(budget int64) *Memory { return &Memory{budget: cmp.Or(budget, DefaultBudget)} }

// NewSoftMemory is like NewMemory, but rows that cannot be written to the temporary file stay in memory. It suits a job that
// may run where there is no temporary storage.
func NewSoftMemory(budget int64) *Memory {
	m := NewMemory(budget)
	m.isSoft = true
	return m
}

// Budget returns the budget in bytes.
func (m *Memory) Budget() int64 { return m.budget }

// Reserve takes bytes for a table from the budget, and reports whether they were available.
func (m *Memory) Reserve(bytes int64) bool { return m.take(&m.tables, bytes) }

// ReserveBlock takes as much as it can, up to half of the budget for tables, so that another task can do the same. The
// result may be 0.
func (m *Memory) ReserveBlock() (bytes int64) {
	for bytes = m.budget / 8; bytes > m.WorkingBytes(); bytes /= 2 {
		if m.Reserve(bytes) {
			return bytes
		}
	}
	return 0
}

// Release returns the bytes that Reserve has taken.
func (m *Memory) Release(bytes int64) { m.tables.Add(-bytes) }

func (m *Memory) take(share *atomic.Int64, bytes int64) bool {
	if share.Add(bytes) <= m.budget/4 {
		return true
	}
	share.Add(-bytes)
	return false
}

// WorkingBytes returns how many bytes of rows one task may load at a time, without reserving them. More than 4 MiB would
// not be faster, because they would not fit the processor's caches.
func (m *Memory) WorkingBytes() int64 { return min(m.budget/32, 4<<20) }

// Spilled returns the number of bytes that have been written to the temporary file.
func (m *Memory) Spilled() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.written
}

// Close removes the temporary file.
func (m *Memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return nil
	}
	return m.file.Close()
}

// A chunk is a list of records, in memory or in the file.
type chunk struct {
	data    string
	offset  int64 // in the file, if data is empty
	size    int
	records int
}

// put stores a copy of the bytes, which must not be empty.
func (m *Memory) put(b []byte) chunk {
	if m.take(&m.waiting, int64(len(b))) {
		return chunk{data: string(b), size: len(b)}
	}
	offset, err := m.write(b)
	if err != nil && m.isSoft {
		m.waiting.Add(int64(len(b)))
		return chunk{data: string(b), size: len(b)}
	}
	check(err)
	return chunk{offset: offset, size: len(b)}
}

// write adds bytes to the file.
func (m *Memory) write(b []byte) (offset int64, err error) {
	file, offset, err := m.allocate(len(b))
	if err != nil {
		return 0, err
	}
	_, err = file.WriteAt(b, offset)
	return offset, err
}

// allocate returns a part of the file that no other chunk uses.
func (m *Memory) allocate(size int) (file *tempfile.File, offset int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		created, err := tempfile.Create("spill")
		if err != nil {
			return nil, 0, err
		}
		m.file = created
	}
	offset = m.written
	m.written += int64(size)
	return m.file, offset, nil
}

// read returns the bytes of a chunk.
func (m *Memory) read(c *chunk) string {
	if c.data != "" {
		return c.data
	}
	b := make([]byte, c.size)
	_, err := m.file.ReadAt(b, c.offset)
	check(err)
	return unsafe.String(&b[0], len(b))
}

// release returns the memory of a chunk to the budget. Space in the file is not reused.
func (m *Memory) release(c *chunk) {
	m.waiting.Add(-int64(len(c.data)))
	c.data = ""
}

// check fails the query if the temporary file cannot be used.
func check(err error) {
	if err != nil {
		panic(usercode.Failure{Err: fmt.Errorf("the query has more rows than fit in memory, and cannot store them in %s: %w; "+
			"free some space there, set TMPDIR to another directory, or increase -state-memory", os.TempDir(), err)})
	}
}
