package spill

import (
	"cmp"
	"slices"
)

// The rows of a page of a [Rows] are stored and loaded together. A page ends at either limit.
const (
	pageLen   = 512
	pageBytes = 256 << 10
)

// Rows is a list of rows that one task fills, and then reads by their indexes. It keeps the latest few pages in memory, so
// several readers can move through it at different positions.
type Rows struct {
	memory *Memory
	writer listWriter
	pages  []page
	len    int64
	// pagedLen is the number of rows in pages, and unpagedBytes is the size of the later rows.
	pagedLen     int64
	unpagedBytes int
	// loaded has the indexes of the pages whose rows are set, oldest first.
	loaded    []int64
	maxLoaded int
}

// A page has the rows with the indexes [from, to).
type page struct {
	from, to int64
	chunks   []chunk
	rows     []string // nil unless it is loaded
}

// NewRows returns an empty list, which will be read at the given number of positions.
func NewRows(m *Memory, positions int) *Rows { return &Rows{memory: m, maxLoaded: 2 * positions} }

// Len returns the number of rows.
func (r *Rows) Len() int64 { return r.len }

// Add copies a row. It must not follow At.
func (r *Rows) Add(row string) {
	r.writer.add(r.memory, "", "", row)
	r.len++
	r.unpagedBytes += len(row)
	if r.len-r.pagedLen == pageLen || r.unpagedBytes >= pageBytes {
		r.endPage()
	}
}

func (r *Rows) endPage() {
	r.writer.flush(r.memory)
	r.pages = append(r.pages, page{from: r.pagedLen, to: r.len, chunks: r.writer.chunks})
	r.pagedLen = r.len
	r.unpagedBytes = 0
	r.writer.list = list{}
}

// At returns the row with the given index.
func (r *Rows) At(index int64) string {
	if index >= r.pagedLen {
		r.endPage()
	}
	number := r.pageOf(index)
	p := &r.pages[number]
	if p.rows == nil {
		r.load(number)
	}
	return p.rows[index-p.from]
}

// pageOf returns the number of the page that has a row.
func (r *Rows) pageOf(index int64) int64 {
	// Short rows fill their pages, and need no search.
	if earliest := index / pageLen; index < r.pages[earliest].to {
		return earliest
	}
	number, _ := slices.BinarySearchFunc(r.pages, index, func(p page, index int64) int { return cmp.Compare(p.to-1, index) })
	return int64(number)
}

func (r *Rows) load(number int64) {
	if len(r.loaded) == r.maxLoaded {
		r.pages[r.loaded[0]].rows = nil
		r.loaded = r.loaded[1:]
	}
	p := &r.pages[number]
	rows := make([]string, 0, p.to-p.from)
	reader := listReader{memory: r.memory, chunks: p.chunks, keepsChunks: true}
	for reader.next() {
		rows = append(rows, reader.Row())
	}
	p.rows = rows
	r.loaded = append(r.loaded, number)
}

// Release returns the memory of the rows to the budget. The list must not be used afterwards.
func (r *Rows) Release() {
	for _, p := range r.pages {
		for i := range p.chunks {
			r.memory.release(&p.chunks[i])
		}
	}
	r.pages = nil
}

// Drain calls f with each row in order, and then releases them.
func (r *Rows) Drain(f func(string) bool) {
	defer r.Release()
	for i := range r.len {
		if !f(r.At(i)) {
			return
		}
	}
}
