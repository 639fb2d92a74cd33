package tables

import (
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

// emitNewPairs emits the next part of the pairs that have a row beyond the earlier end of its list. The panes are those of
// any other join, whose first is emitted even if it is empty.
func (t *Aggregate) emitNewPairs(c *change, r *row) (isDone bool) {
	j := t.AppendOnlyJoin
	g := t.group(c.key)
	lists := j.Lists(g.Acc)
	old := c.lengths
	now := [2]int{lenOf(lists[0]), lenOf(lists[1])}

	p := &t.join
	if !p.isOpen {
		latest := model.MinTimestamp
		if r.hasPane {
			latest = r.at
		}
		t.openJoinPane(c, latest)
		p.right = 0
		p.left = 0
		if now[1] == old[1] { // the old left rows have no new partners
			p.left = old[0]
		}
	}

	at := p.meta.Timestamp
	size := 0
	isInUpdate := false
	beginUpdate := func() {
		if !p.hasBegun {
			*t.PaneCount++
		}
		t.Output.BeginUpdate(at)
		t.enterJoinPane(c, r)
		r.at = at
		r.hasPane = true
		isInUpdate = true
	}
	if !r.hasPane {
		beginUpdate()
	}

	for p.left < now[0] && size < t.PartSize {
		if p.left < old[0] {
			p.right = max(p.right, old[1])
		}
		if p.right == now[1] {
			p.left++
			p.right = 0
			continue
		}
		values := [2]any{j.Sides[0].At(lists[0], p.left), j.Sides[1].At(lists[1], p.right)}
		p.right++
		t.enter(c.key, at)
		if j.Match != nil && j.Match(g.Key, values) != PairMatches {
			continue
		}
		if !isInUpdate {
			beginUpdate()
		}
		j.Emit(&t.meta, j.compute(g.Key, values))
		size++
	}
	if isInUpdate {
		t.Output.EndUpdate()
	}
	t.room -= size
	p.isOpen = p.left < now[0]
	return !p.isOpen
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
