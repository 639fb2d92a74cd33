// Package partition computes window functions over partitions that need not fit in memory. A [Stream] takes sorted rows,
// both from the sort of package columnar and from [SortAndEvaluate], which serves the groups of a stored job.
//
// Invariant: the results and their order are those of [aggregate.Evaluator.Evaluate] on the sorted partition.
package partition

import (
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
)

// A piece of a partition is evaluated once it reaches either limit.
const (
	pieceLen   = 2048
	pieceBytes = 1 << 20
)

// A Stream passes the sorted rows of one partition after another to the window functions.
type Stream struct {
	evaluator *aggregate.Evaluator
	needsAll  bool
	memory    *spill.Memory
	emit      func(row, results value.Row)

	partition aggregate.Partition
	// rows has the rows of the partition that the evaluator has not received, and retained is memory for those that it has.
	rows, retained []value.Row
	// If rows has too many bytes, overflow replaces it for the rest of the partition.
	bytes    int64
	overflow *spill.Rows
}

// NewStream returns a stream that emits each row with its results.
func NewStream(e *aggregate.Evaluator, m *spill.Memory, emit func(row, results value.Row)) *Stream {
	return &Stream{evaluator: e, needsAll: e.NeedsWholePartition(), memory: m, emit: emit}
}

// Add adds the next row of the current partition.
func (s *Stream) Add(row value.Row) {
	if s.overflow != nil {
		s.overflow.Add(string(row))
		return
	}

	// A long partition is evaluated in pieces, which must not separate peers.
	if !s.needsAll && s.hasFullPiece() && s.evaluator.Peers(s.rows[len(s.rows)-1], row) != 0 {
		s.evaluate()
	}

	// The row that fills a piece must not overflow, because the next row may end that piece.
	wasFull := s.hasFullPiece()
	s.rows = append(s.rows, row)
	s.bytes += int64(len(row))
	if !wasFull || s.bytes <= s.memory.WorkingBytes() {
		return
	}
	s.overflow = spill.NewRows(s.memory, s.evaluator.Positions())
	for _, row := range s.rows {
		s.overflow.Add(string(row))
	}
	s.clearRows()
}

// hasFullPiece reports whether rows has enough for one call of the evaluator.
func (s *Stream) hasFullPiece() bool {
	return len(s.rows) >= pieceLen || s.bytes >= pieceBytes
}

func (s *Stream) clearRows() {
	clear(s.rows)
	s.rows = s.rows[:0]
	s.bytes = 0
}

func (s *Stream) evaluate() {
	s.evaluator.Append(&s.partition, s.rows, s.emit)
	s.clearRows()
}

// EndPartition emits the remaining rows of the current partition, which may be empty.
func (s *Stream) EndPartition() {
	switch {
	case s.overflow != nil:
		rowAt := func(index int64) value.Row { return value.Row(s.overflow.At(index)) }
		s.evaluator.Finish(&s.partition, s.overflow.Len(), rowAt, s.emit)
		s.overflow.Release()
		s.overflow = nil
	case len(s.rows) > 0:
		s.evaluate()
	default:
		return
	}
	if s.retained == nil {
		s.retained = make([]value.Row, 0, pieceLen)
	}
	s.partition = aggregate.Partition{Rows: s.retained}
}
