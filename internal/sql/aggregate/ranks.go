package aggregate

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/sql/value"
)

// isRank reports whether the result of c follows from the numbers of earlier rows and peer groups.
func (c *WindowCall) isRank() bool {
	return c.Name == "row_number" || c.Name == "rank" || c.Name == "dense_rank"
}

// OnlyRanks reports whether [Evaluator.Rank] can replace [Evaluator.Append].
func (e *Evaluator) OnlyRanks() bool {
	return !slices.ContainsFunc(e.calls, func(c boundWindowCall) bool { return !c.isRank() })
}

// Rank is like Append, but leaves only numbers in the partition, which a deduplication keeps for every key.
func (e *Evaluator) Rank(p *Partition, rows []value.Row, emit func(row, results value.Row)) {
	if len(rows) == 0 {
		return
	}
	first := p.Base + int64(len(p.Rows))
	if e.emitFirstRowNumbers(first, rows, emit) {
		*p = Partition{Base: first + int64(len(rows))}
		return
	}

	var unused [3]FrameState
	current := Partition{Rows: rows, Base: first, First: rows[0], PeerGroups: p.PeerGroups}
	current.Frames = slices.Grow(unused[:0], len(e.calls))[:len(e.calls)]
	c := cursor{Partition: &current, at: current.Base, end: current.Base + int64(len(rows))}
	e.emitAll(&c, emit)
	*p = Partition{Base: c.end, PeerGroups: current.PeerGroups}
}

// emitFirstRowNumbers emits the rows from the given position on, if their results are among firstRowNumbers. Most
// partitions of a top-N or a deduplication have a few rows, which then need no allocation.
func (e *Evaluator) emitFirstRowNumbers(position int64, rows []value.Row, emit func(row, results value.Row)) (isDone bool) {
	numbers := firstRowNumbers()
	if len(e.calls) != 1 || e.calls[0].Name != "row_number" || position+int64(len(rows)) > int64(len(numbers)) {
		return false
	}
	for i, row := range rows {
		emit(row, numbers[position+int64(i)])
	}
	return true
}

// firstRowNumbers returns the results of row_number for the first rows of a partition.
var firstRowNumbers = sync.OnceValue(func() []value.Row {
	numbers := make([]value.Row, 128)
	for i := range numbers {
		numbers[i] = value.RowOf([]value.Kind{value.BigInt}, value.Value{N: int64(i + 1)})
	}
	return numbers
})
