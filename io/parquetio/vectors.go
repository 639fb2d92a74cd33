package parquetio

import (
	"slices"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
)

// A vectorReader reads rows as one vector per column. It reads common scalar columns from the arrays of their pages, and
// other columns row by row.
type vectorReader struct {
	binder  *columnBinder
	vectors []records.Vector
	flat    []*flatColumn
	rowWise []rowWiseColumn
	// counted, if set, is a column that is read only to verify the row count.
	counted *columnReader
	cell    records.Cell // scratch space
	// storedPage is the shared buffer for compressed pages, and hasBuffers is set once the pool has been asked for buffers.
	storedPage []byte
	hasBuffers bool
}

// pageBuffers are the large buffers of a vectorReader. A split would otherwise allocate megabytes for each column.
type pageBuffers struct {
	stored   []byte
	contents [][]byte // by flat column
}

// takeBuffers reuses the buffers of an earlier split. Only its first call has an effect.
func (r *vectorReader) takeBuffers(pool *sync.Pool) {
	if r.hasBuffers {
		return
	}
	r.hasBuffers = true
	if b, ok := pool.Get().(*pageBuffers); ok {
		r.storedPage = b.stored
		for i := range min(len(r.flat), len(b.contents)) {
			r.flat[i].content = b.contents[i]
		}
	}
}

// releaseBuffers passes the buffers on to a later split. No vector refers to them.
func (r *vectorReader) releaseBuffers(pool *sync.Pool) {
	b := &pageBuffers{stored: r.storedPage}
	r.storedPage = nil
	for _, c := range r.flat {
		b.contents = append(b.contents, c.content)
		c.content = nil
	}
	pool.Put(b)
}

// A rowWiseColumn is a column that is read through a [records.Cell].
type rowWiseColumn struct {
	boundField
	vector int
	isText bool
}

// add selects a top-level column.
func (r *vectorReader) add(n *schemaNode) error {
	f, err := r.binder.bindCell(n)
	if err != nil {
		return err
	}
	kind := columnOf(n, false).Kind
	if isFlat(n) {
		c := r.binder.columns[len(r.binder.columns)-1]
		c.stringCache = nil
		c.flat = &flatColumn{column: c, shape: f.typeShape, kind: kind, vector: len(r.vectors)}
		c.flat.flatPages = flatPages{schemaNode: n, stored: &r.storedPage}
		r.flat = append(r.flat, c.flat)
	} else {
		r.rowWise = append(r.rowWise, rowWiseColumn{f, len(r.vectors), kind >= records.BigDecimal})
	}
	r.vectors = append(r.vectors, records.Vector{})
	return nil
}

// read fills the vectors with up to n rows. It returns the number of complete rows. An error refers to the row after those.
func (r *vectorReader) read(n int) (_ int, err error) {
	clear(r.vectors)
	if r.counted != nil {
		if err := r.counted.skipRows(int64(n)); err != nil {
			return 0, err
		}
	}

	// Ending at the first page boundary limits the memory of the vectors.
	for _, c := range r.flat {
		if err := c.openPage(); err != nil {
			return 0, err
		}
		n = min(n, c.rows)
	}

	var rowBytes []int64
	if r.rowWise != nil {
		rowBytes, err = r.readRowWise(n)
		n = len(rowBytes)
	}
	if n == 0 {
		return 0, err
	}

	// The sizes of the rows are summed only if the longest values could exceed the limit together.
	var bound int64
	if rowBytes != nil {
		bound = slices.Max(rowBytes)
	}
	valid := n
	for _, c := range r.flat {
		read, columnErr := c.read(&r.vectors[c.vector], n)
		if read < valid {
			valid, err = read, columnErr
		}
		bound += c.longest
	}
	if bound > r.binder.limits.maxRowBytes {
		if row, sizeErr := r.checkRowSizes(valid, rowBytes); sizeErr != nil {
			return row, sizeErr
		}
	}
	return valid, err
}

// readRowWise reads up to n rows of the row-wise columns, and returns the size of each complete row.
func (r *vectorReader) readRowWise(n int) (rowBytes []int64, err error) {
	for _, c := range r.rowWise {
		if c.isText {
			r.vectors[c.vector].Texts = make([]string, n)
		} else {
			r.vectors[c.vector].Words = make([]int64, n)
		}
	}

	rowBytes = make([]int64, 0, n)
	for row, total := 0, int64(0); row < n && total < filesource.MaxBatchBytes; row++ {
		r.binder.rowBytes = 0
		for i := range r.rowWise {
			c := &r.rowWise[i]
			r.cell = records.Cell{}
			if err := c.readInto(unsafe.Add(unsafe.Pointer(&r.cell), c.offset)); err != nil {
				return rowBytes, err
			}
			switch v := &r.vectors[c.vector]; {
			case r.cell.Null:
				if v.Nulls == nil {
					v.Nulls = make([]bool, n)
				}
				v.Nulls[row] = true
			case c.isText:
				v.Texts[row] = r.cell.S
			default:
				v.Words[row] = r.cell.N
			}
		}
		rowBytes = append(rowBytes, r.binder.rowBytes)
		total += r.binder.rowBytes
	}
	return rowBytes, nil
}

// checkRowSizes returns the first of n rows that exceeds the limit, if any, given the sizes of their row-wise columns.
func (r *vectorReader) checkRowSizes(n int, rowBytes []int64) (int, error) {
	for row := range n {
		r.binder.rowBytes = 0
		if rowBytes != nil {
			r.binder.rowBytes = rowBytes[row]
		}
		for _, c := range r.flat {
			if texts := r.vectors[c.vector].Texts; texts != nil {
				if err := r.binder.addRowBytes(c.schemaNode, len(texts[row])); err != nil {
					return row, err
				}
			}
		}
	}
	return n, nil
}

// first returns the vectors, limited to their first n rows.
func (r *vectorReader) first(n int) []records.Vector {
	for i := range r.vectors {
		v := &r.vectors[i]
		v.Words = v.Words[:min(n, len(v.Words))]
		v.Texts = v.Texts[:min(n, len(v.Texts))]
		v.Nulls = v.Nulls[:min(n, len(v.Nulls))]
	}
	return r.vectors
}
