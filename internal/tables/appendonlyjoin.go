package tables

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// An inner join of inputs without retractions never retracts a result. If its results can also be computed again for an
// upgrade, as in SQL, a key needs only its two lists: no index, and no results. It is saved with one empty pane, which has
// the timestamp and index of its latest.

func (t *Aggregate) listLengths(k backend.Entry) [2]int {
	lists := t.AppendOnlyJoin.Lists(t.Accs.Value(k))
	return [2]int{lenOf(lists[0]), lenOf(lists[1])}
}

// emitNewPairs emits the pairs that have a row beyond the earlier end of its list. The panes are those of any other join,
// whose first is emitted even if it is empty.
func (t *Aggregate) emitNewPairs(c *change, r *row) {
	at := t.paneTimestamp(c)
	if r.hasPane && t.Timestamps == model.Latest {
		at = max(at, r.at)
	}
	hasBegun := false
	begin := func() {
		t.Output.BeginUpdate(at)
		t.beginPane(c, r, at)
		*t.PaneCount++
		r.at = at
		r.hasPane = true
		hasBegun = true
	}
	if !r.hasPane {
		begin()
	}

	j := t.AppendOnlyJoin
	g := t.group(c.key)
	lists := j.Lists(g.Acc)
	pair := func(left, right int) {
		values := [2]any{j.Sides[0].At(lists[0], left), j.Sides[1].At(lists[1], right)}
		t.enter(c.key, at)
		if j.Match != nil && j.Match(g.Key, values) != PairMatches {
			return
		}
		if !hasBegun {
			begin()
		}
		j.Compute(t.pairResult(), g.Key, values)
		j.Emit(&t.meta, t.pairResult())
	}

	old := c.lengths
	now := [2]int{lenOf(lists[0]), lenOf(lists[1])}
	for left := old[0]; left < now[0]; left++ {
		for right := range old[1] {
			pair(left, right)
		}
	}
	for right := old[1]; right < now[1]; right++ {
		for left := range now[0] {
			pair(left, right)
		}
	}
	if hasBegun {
		t.Output.EndUpdate()
	}
}

// pairResult returns the memory for one result.
func (t *Aggregate) pairResult() any {
	if t.result == nil {
		t.result = reflect.New(t.PaneType.Elem()).Interface()
	}
	return t.result
}

// restoreAppendOnly keeps only the time of the panes, whose results an earlier release has stored.
func (t *Aggregate) restoreAppendOnly(k backend.Entry, emitted []Pane) {
	r := &t.rows[k]
	for _, p := range emitted {
		if !r.hasPane || p.Meta.Timestamp > r.at {
			r.at = p.Meta.Timestamp
		}
		r.hasPane = true
	}
}

// OmitsResults reports whether the panes may be those of an append-only join, so that their results must be computed again.
func OmitsResults(emitted []Pane) bool { return len(emitted) == 1 && lenOf(emitted[0].Contents) == 0 }
