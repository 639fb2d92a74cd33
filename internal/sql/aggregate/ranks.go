package aggregate

import (
	"slices"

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
	var unused [3]FrameState
	current := Partition{Rows: rows, Base: p.Base + int64(len(p.Rows)), First: rows[0], PeerGroups: p.PeerGroups}
	current.Frames = slices.Grow(unused[:0], len(e.calls))[:len(e.calls)]
	c := cursor{Partition: &current, at: current.Base, end: current.Base + int64(len(rows))}
	e.emitAll(&c, emit)
	*p = Partition{Base: c.end, PeerGroups: current.PeerGroups}
}
