package tablerows

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// A writtenRow is an encoded row with its metadata. The Some field is false if there is no row. The At field is the
// row's own timestamp. The Said field is the timestamp with which the row was emitted, which is later if the row was
// re-emitted after a newer row of its key was deleted.
type writtenRow struct {
	Some   bool
	At     model.Timestamp
	Said   model.Timestamp
	Window model.Window
	Pane   model.Pane
	Row    []byte
}

func (r *writtenRow) Meta() model.Meta {
	return model.Meta{Timestamp: r.Said, Window: r.Window, Pane: r.Pane}
}

// A rowChange is the effect of an update on the rows of one key. At is the event time of the update.
type rowChange struct {
	Side     int // index of the join input
	Old, New []writtenRow
	At       model.Timestamp
}

// EncodedRow is the exported name of a stored type.
type EncodedRow = writtenRow

// EncodedChange is the exported name of a stored type.
type EncodedChange = rowChange

// LatestRowSelector is the keyed transform that stores the rows of a key in timestamp order and emits only the latest.
//
// Invariant: the last row is the only one emitted and not retracted, except during a collision in a bounded input.
type LatestRowSelector struct {
	strategy     model.WindowingStrategy // windowing of the table
	rows         state.Value[[]writtenRow]
	cleanupTimer state.EventTimer // set if a row is in a non-global window
	collisions   *collisionCheck  // nil unless the key is that of a sink
}

// NewLatestRowSelector returns the operator of a table. Unless key is nil, it fails if rows keep sharing a key.
func NewLatestRowSelector(table *model.Windowing, encode *coder.Untyped, key *SinkKey) LatestRowSelector {
	p := LatestRowSelector{table.Strategy, state.NewValue[[]writtenRow]("rows"), state.NewEventTimer("forgets"), newCollisionCheck(key, encode)}
	DeclareEncodedRows(p.rows, encode)
	return p
}

// Cells returns the state cells.
func (p LatestRowSelector) Cells() []state.Cell {
	return append([]state.Cell{p.rows, p.cleanupTimer}, p.collisions.cells()...)
}

// Callbacks returns the callbacks of one task.
func (p LatestRowSelector) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[writtenRow], _ func(model.Timestamp, model.KV[string, rowChange])) dofn.KeyedCalls[string, rowChange] {
	var before, now writtenRow // declared here, because they escape
	expire := p.expiryCallback(op, s)
	calls := dofn.KeyedCalls[string, rowChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, rowChange]) error {
			c := &e.Value
			before, now = p.apply(op, s, c)
			if p.collisions != nil && p.watchCollisions(op, s, &before, &now) {
				return nil
			}
			if !sameRow(&before, &now) {
				emitReplacement(op, next, c.At, &before, &now)
			}
			return nil
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			stateful.DropCellIndex(op)
			return expire(m, f)
		},
		Replay: func(*model.Meta, *dofn.KeyedFiring) bool {
			stateful.DropCellIndex(op)
			if rows := p.rows.Get(s); len(rows) > 0 {
				m := rows[len(rows)-1].Meta()
				next(&m, &rows[len(rows)-1])
			}
			return false
		},
	}
	if p.collisions == nil {
		return calls
	}

	rowsOf := func() []writtenRow {
		stateful.DropCellIndex(op)
		return p.rows.Get(s)
	}
	p.collisions.addTo(&calls.OnTimer, &calls.OnExpiry, op, s, rowsOf, func(m *model.Meta) {
		written := p.collisions.clear(s)
		rows := p.rows.Get(s)
		if p.collisions.IsBounded && written.Some && len(rows) > 0 && !sameRow(&written, &rows[len(rows)-1]) {
			before, now = written, rows[len(rows)-1]
			emitReplacement(op, next, m.Timestamp, &before, &now)
		}
	})
	return calls
}

// watchCollisions follows a change of the current key, given its latest rows before and after. It reports whether the
// change must be withheld from the sink. After withheld changes, it sets *before to the row that the sink has.
func (p LatestRowSelector) watchCollisions(op *engine.Op, s state.Scope, before, now *writtenRow) (isWithheld bool) {
	c := p.collisions

	// A key with a heap has too many rows to compare at each change.
	_, hasHeap := dofn.CellIndexOf(op).(*rowHeap)
	switch {
	case !hasHeap && !c.hasCollision(p.rows.Get(s)):
		if written := c.clear(s); written.Some && c.IsBounded {
			*before = written
		}
		return false
	case !before.Some:
		c.begin(s, *now)
		return false
	}
	c.begin(s, *before)
	return c.IsBounded
}

// apply applies a change to the rows of the current key, and returns the latest row before and after it.
func (p LatestRowSelector) apply(op *engine.Op, s state.Scope, c *rowChange) (before, now writtenRow) {
	h, _ := dofn.CellIndexOf(op).(*rowHeap)
	if rows := p.rows.Get(s); h == nil && len(rows) <= tables.MaxUnindexedValues {
		rows, before = applyRowChange(op, rows, c)
		if p.saveRows(s, rows); len(rows) > 0 {
			now = rows[len(rows)-1]
		}
		return before, now
	} else if h == nil {
		h = newRowHeap(p, s, rows)
		dofn.SetCellIndex(op, h)
	}
	if before, now = h.apply(op, c); h.Len() < tables.MaxUnindexedValues/2 {
		stateful.DropCellIndex(op)
		p.saveRows(s, p.rows.Get(s))
	} else {
		p.rows.Set(s, nil)
		stateful.SetOrClearTimer(p.cleanupTimer, s, h.firstExpiry)
	}
	return before, now
}

// saveRows saves the rows of a key.
func (p LatestRowSelector) saveRows(s state.Scope, rows []writtenRow) {
	if len(rows) == 0 {
		p.rows.Clear(s)
		p.cleanupTimer.Clear(s)
		return
	}
	p.rows.Set(s, rows)
	p.resetTimer(s, rows)
}

// expiryCallback returns the timer callback that releases the rows of expired windows.
func (p LatestRowSelector) expiryCallback(op *engine.Op, s state.Scope) func(*model.Meta, *dofn.KeyedFiring) error {
	return func(m *model.Meta, f *dofn.KeyedFiring) error {
		rows := p.rows.Get(s)
		var left, expired []writtenRow
		for i := range rows {
			isExpired := p.strategy.Expiry(rows[i].Window) <= f.At
			if isExpired && p.collisions != nil {
				expired = append(expired, rows[i])
			}
			if isLast := i == len(rows)-1; !isExpired || isLast && len(left) > 0 {
				left = append(left, rows[i])
			}
		}

		if c := p.collisions; c != nil {
			c.failIfColliding(op, m, expired) // no retraction can follow
			if c.IsBounded {                  // the row of any later window would collide with these
				return nil
			}
			if !c.hasCollision(left) {
				c.clear(s)
			}
		}
		p.saveRows(s, left)
		return nil
	}
}

// resetTimer sets the timer for the earliest expiry among the windows of the rows. The latest row, which is the one
// emitted downstream, is not released while the key has other rows.
func (p LatestRowSelector) resetTimer(s state.Scope, rows []writtenRow) {
	if len(rows) > 1 {
		rows = rows[:len(rows)-1]
	}
	first := model.EndOfGlobalWindow
	for i := range rows {
		if rows[i].Window != model.GlobalWindow {
			first = min(first, p.strategy.Expiry(rows[i].Window))
		}
	}
	stateful.SetOrClearTimer(p.cleanupTimer, s, first)
}

// applyRowChange returns the rows of a key after a change, and the row that was the latest, and thus visible
// downstream, before the change. It modifies the rows argument.
//
// If no rows are stored, an upgrade may have just added this transform to the pipeline. The retracted row is then
// assumed to have been visible downstream.
func applyRowChange(op *engine.Op, rows []writtenRow, c *rowChange) (after []writtenRow, before writtenRow) {
	if after = rows; len(rows) > 0 {
		before = rows[len(rows)-1]
	} else if len(c.Old) > 0 {
		before = c.Old[len(c.Old)-1]
	}
	for _, old := range c.Old {
		i := findRetractedRow(after, &old)
		countIfUnmatched(op, after, i, &old)
		if i >= 0 {
			after = deleteFromNearerEnd(after, i)
		}
	}
	for _, now := range c.New {
		after = slices.Insert(after, indexAfter(after, now.At), now)
	}
	if len(after) > 0 {
		c.markIfRevealed(&after[len(after)-1], &before)
	}
	return after, before
}

// countIfUnmatched counts a retraction unless it equals rows[i], which is the closest row. The index is -1 if there is
// none. Only the global window is checked, because the rows of other windows are released.
func countIfUnmatched(op *engine.Op, rows []writtenRow, i int, old *writtenRow) {
	if old.Window == model.GlobalWindow && (i < 0 || string(rows[i].Row) != string(old.Row)) {
		op.CountUnmatchedRetraction()
	}
}

// markIfRevealed gives the latest row the time of the change if the change has made it visible again.
func (c *rowChange) markIfRevealed(latest, before *writtenRow) {
	if !sameRow(latest, before) && !slices.ContainsFunc(c.New, func(r writtenRow) bool { return sameRow(&r, latest) }) {
		latest.Said = max(latest.At, c.At)
	}
}

// indexAfter returns the index of the first row whose timestamp is later than at.
func indexAfter(rows []writtenRow, at model.Timestamp) int {
	return sort.Search(len(rows), func(i int) bool { return rows[i].At > at })
}

func deleteFromNearerEnd(rows []writtenRow, i int) []writtenRow {
	if i >= len(rows)/2 {
		return slices.Delete(rows, i, i+1)
	}
	copy(rows[1:], rows[:i])
	rows[0] = writtenRow{}
	return rows[1:]
}

// findRetractedRow returns the index of the row to which the given retraction refers, or -1.
func findRetractedRow(rows []writtenRow, old *writtenRow) int {
	first := sort.Search(len(rows), func(i int) bool { return rows[i].At >= old.At })
	if i := findEqualRow(rows[first:indexAfter(rows, old.At)], old); i >= 0 {
		return first + i
	}
	return findChangedRow(rows, old)
}

// findChangedRow is findRetractedRow for a retraction that equals no row. After an upgrade of an upstream function, its
// value may differ from the row's, but its window, timestamp and pane still match. The rows may be in any order.
func findChangedRow(rows []writtenRow, old *writtenRow) int {
	equal := findEqualRow(rows, old)
	if equal < 0 || rows[equal].At != old.At {
		if i := findMostSimilarRow(rows, old, samePane); i >= 0 {
			return i
		}
	}
	return equal
}

func samePane(row, old *writtenRow) bool { return row.At == old.At && row.Pane.Index == old.Pane.Index }

// findMostSimilarRow returns the index of the row whose encoding is most similar to that of the given retraction, or
// -1. It considers only rows that are in the retraction's window and satisfy the predicate.
func findMostSimilarRow(rows []writtenRow, old *writtenRow, candidate func(row, old *writtenRow) bool) int {
	best, bestScore := -1, -1
	for i := range rows {
		if r := &rows[i]; r.Window == old.Window && candidate(r, old) {
			if n := engine.CommonPrefixSuffixLen(r.Row, old.Row); n > bestScore {
				best, bestScore = i, n
			}
		}
	}
	return best
}

// findEqualRow returns the index of a row that has the same value and window as the given retraction, or -1 if there is
// none. It prefers a row that also has the same timestamp.
func findEqualRow(rows []writtenRow, old *writtenRow) int {
	found := -1
	for i := range rows {
		if r := &rows[i]; haveSameWindow(r, old) && string(r.Row) == string(old.Row) {
			if r.At == old.At {
				return i
			}
			if found < 0 {
				found = i
			}
		}
	}
	return found
}

// haveSameWindow reports whether two rows are in one window. A new SQL plan version moves the rows of a sink between the global
// window and that of their own microsecond, so a retraction must find its row in either.
func haveSameWindow(a, b *writtenRow) bool {
	if a.Window == b.Window {
		return true
	}
	if b.Window == model.GlobalWindow {
		a, b = b, a
	}
	return a.Window == model.GlobalWindow && b.Window == model.Window{Start: a.At, End: a.At + 1}
}

func sameRow(a, b *writtenRow) bool {
	return a.Some == b.Some && a.At == b.At && a.Window == b.Window && string(a.Row) == string(b.Row)
}

// emitReplacement replaces the visible row in one atomic update. Either row may be absent.
func emitReplacement(op *engine.Op, next engine.Emit[writtenRow], at model.Timestamp, before, now *writtenRow) {
	op.BeginUpdate(at)
	if before.Some {
		m := before.Meta()
		m.Pane.Retraction = true
		next(&m, before)
	}
	if now.Some {
		m := now.Meta()
		next(&m, now)
	}
	op.EndUpdate()
}
