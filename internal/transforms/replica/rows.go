package replica

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/transforms/tablerows"
)

const rowsPerPage = 1024

// pagedRows holds the row of each entry. One slice would copy each row about five times while a table loads.
type pagedRows[R ~string] [][]tablerows.Row[R]

func (p pagedRows[R]) at(k backend.Entry) *tablerows.Row[R] { return &p[k/rowsPerPage][k%rowsPerPage] }

// grow makes room for k, which is at most one more than the highest entry so far.
func (p *pagedRows[R]) grow(k backend.Entry) {
	page := int(k / rowsPerPage)
	if page == len(*p) {
		// The first page starts empty, because a Kafka worker has a table for each key group.
		*p = append(*p, make([]tablerows.Row[R], min(k, rowsPerPage)))
	}
	if rows := &(*p)[page]; int(k%rowsPerPage) == len(*rows) {
		*rows = append(*rows, tablerows.Row[R]{})
	}
}
