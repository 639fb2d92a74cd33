package columnar

import (
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// Over produces window functions of a sort whose groups are their partitions. Each pair has a row and its results.
func (s *Sort) Over(e *aggregate.Evaluator) Source {
	return Source{Partitions: s.shards, NewReader: func(next Sink) func(int) {
		r := &overReader{Sort: s, evaluator: e, out: pairBuffer{next: next}}
		return r.read
	}}
}

// An overReader passes sorted rows to the window functions.
type overReader struct {
	*Sort
	evaluator *aggregate.Evaluator
	partition aggregate.Partition
	// rows has the rows of the partition that the evaluator has not received, and retained is memory for those that it has.
	rows, retained []value.Row
	// If rows has too many bytes, overflow replaces it for the rest of the partition.
	bytes    int64
	overflow *spill.Rows
	out      pairBuffer
}

func (r *overReader) read(shard int) {
	needsAll := r.evaluator.NeedsWholePartition()
	group := ""
	rank := 0
	for record := range r.sorter.Sorted(shard) {
		row := value.Row(record.Row())
		if record.Group() != group {
			r.endPartition()
			group = record.Group()
			rank = 0
		}
		rank++
		if r.Limit > 0 && rank > r.Limit {
			continue
		}

		// A long partition is evaluated in pieces, which must not separate peers.
		if !needsAll && r.hasFullPiece() && r.evaluator.Peers(r.rows[len(r.rows)-1], row) != 0 {
			r.evaluate()
		}
		r.add(row)
	}
	r.endPartition()
	r.out.flush()
}

// hasFullPiece reports whether rows has enough for one call of the evaluator.
func (r *overReader) hasFullPiece() bool {
	return len(r.rows) >= vector.BatchLen || r.bytes >= maxBufferedBytes
}

func (r *overReader) add(row value.Row) {
	if r.overflow != nil {
		r.overflow.Add(string(row))
		return
	}

	// The row that fills a piece must not overflow, because the next row may end that piece.
	wasFull := r.hasFullPiece()
	r.rows = append(r.rows, row)
	r.bytes += int64(len(row))
	if !wasFull || r.bytes <= r.memory.WorkingBytes() {
		return
	}
	r.overflow = spill.NewRows(r.memory, r.evaluator.Positions())
	for _, row := range r.rows {
		r.overflow.Add(string(row))
	}
	r.clearRows()
}

func (r *overReader) clearRows() {
	clear(r.rows)
	r.rows = r.rows[:0]
	r.bytes = 0
}

func (r *overReader) evaluate() {
	r.evaluator.Append(&r.partition, r.rows, r.out.add)
	r.clearRows()
}

func (r *overReader) endPartition() {
	switch {
	case r.overflow != nil:
		rowAt := func(index int64) value.Row { return value.Row(r.overflow.At(index)) }
		r.evaluator.Finish(&r.partition, r.overflow.Len(), rowAt, r.out.add)
		r.overflow.Release()
		r.overflow = nil
	case len(r.rows) > 0:
		r.evaluate()
	default:
		return
	}
	if r.retained == nil {
		r.retained = make([]value.Row, 0, vector.BatchLen)
	}
	r.partition = aggregate.Partition{Rows: r.retained}
}
