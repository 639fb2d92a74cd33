package spill

// pageLen is the number of rows of a [Rows] that are stored and loaded together.
const pageLen = 512

// Rows is a list of rows that one task fills, and then reads by their indexes. It keeps the latest few pages in memory, so
// several readers can move through it at different positions.
type Rows struct {
	memory *Memory
	writer listWriter
	pages  []page
	len    int64
	// loaded has the indexes of the pages whose rows are set, oldest first.
	loaded    []int64
	maxLoaded int
}

// A page has pageLen rows, or fewer if it is the last one.
type page struct {
	chunks []chunk
	rows   []string // nil unless it is loaded
}

// NewRows returns an empty list, which will be read at the given number of positions.
func NewRows(m *Memory, positions int) *Rows { return &Rows{memory: m, maxLoaded: 2 * positions} }

// Len returns the number of rows.
func (r *Rows) Len() int64 { return r.len }

// Add copies a row. It must not follow At.
func (r *Rows) Add(row string) {
	r.writer.add(r.memory, "", "", row)
	r.len++
	if r.len%pageLen == 0 {
		r.endPage()
	}
}

func (r *Rows) endPage() {
	r.writer.flush(r.memory)
	r.pages = append(r.pages, page{chunks: r.writer.chunks})
	r.writer.list = list{}
}

// At returns the row with the given index.
func (r *Rows) At(index int64) string {
	number := index / pageLen
	if number == int64(len(r.pages)) {
		r.endPage()
	}
	if r.pages[number].rows == nil {
		r.load(number)
	}
	return r.pages[number].rows[index%pageLen]
}

func (r *Rows) load(number int64) {
	if len(r.loaded) == r.maxLoaded {
		r.pages[r.loaded[0]].rows = nil
		r.loaded = r.loaded[1:]
	}
	p := &r.pages[number]
	rows := make([]string, 0, pageLen)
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
