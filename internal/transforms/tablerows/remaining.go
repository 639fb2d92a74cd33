package tablerows

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// A loggedChange is an encoded [Change].
type loggedChange struct {
	Kind     ChangeKind
	Old, New writtenRow
}

// LoggedChange is the exported name of a stored type.
type LoggedChange = loggedChange

// RemainingRowEmitter is the keyed transform that forwards changes and, after a deletion, re-emits the key's remaining row.
//
// Invariant: if a key has any rows, at least one is in the ordered list, r.rows, rather than in the overflow map,
// r.overflowRows.
type RemainingRowEmitter struct {
	LatestRowSelector
	overflowRows state.Map[string, moreRows] // overflow rows: those beyond maxOrderedRows, keyed by their encoding
	// PerWindow is set if all rows of a key have the same window. If it is not set, only rows in the global window may be
	// moved to the overflow map.
	PerWindow bool
	// HasSinkKey is set if the key is one that the sink computes, rather than that of a model.KV.
	HasSinkKey bool
	// SinkMatchesRows is set if the sink records which row it has written to each key. A retraction that equals no stored row
	// is then left to the sink, which also has the rows from before this operator was added to the job.
	SinkMatchesRows bool
	destination     *mirror.Destination // nil unless keys that revert to an older row are reported
}

// moreRows is an entry of the map that holds a key's rows in excess of maxOrderedRows. It counts rows of one window
// that differ only in their timestamps.
type moreRows struct {
	N    int
	Last writtenRow // metadata of the last counted row; its Row field is empty
}

// maxOrderedRows is the number of rows per key that are kept in order. A key with more rows is unlikely to be a
// primary key.
const maxOrderedRows = 16

// NewRemainingRowEmitter returns the operator of a changelog. Unless to is nil, it reports keys that revert to an older row.
// Unless key is nil, it fails if rows keep sharing a key.
func NewRemainingRowEmitter(table *model.Windowing, encode *coder.Untyped, to *mirror.Destination, key *SinkKey) RemainingRowEmitter {
	r := RemainingRowEmitter{LatestRowSelector: NewLatestRowSelector(table, encode, key), overflowRows: state.NewMap[string, moreRows]("more"), destination: to}
	DeclareEncodedRows(r.overflowRows, encode)
	return r
}

// Cells returns the state cells.
func (r RemainingRowEmitter) Cells() []state.Cell {
	return append(r.LatestRowSelector.Cells(), r.overflowRows)
}

// Callbacks returns the callbacks of one task.
func (r RemainingRowEmitter) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[loggedChange], _ func(model.Timestamp, model.KV[string, loggedChange])) dofn.KeyedCalls[string, loggedChange] {
	expire := r.expiryCallback(op, s)
	reverted := r.trackRevertedKeys(op)
	var replaced model.Meta
	calls := dofn.KeyedCalls[string, loggedChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, loggedChange]) error {
			c := &e.Value
			m := c.New.Meta()
			if !c.New.Some {
				m = c.Old.Meta()
			}
			var left, removed writtenRow
			if !op.IsBypassed() {
				left, removed = r.applyChange(op, s, c)
			} else if rows := r.rows.Get(s); len(rows) > 0 {
				left = rows[len(rows)-1]
			}
			if r.collisions != nil && !op.IsBypassed() && r.watchCollisions(s, left) {
				return nil
			}

			// A sink with its own key deletes only the row that it has written, and a retraction may differ from that row,
			// as in an "updated at" column.
			if r.HasSinkKey && !r.SinkMatchesRows && c.Kind == Delete && removed.Some {
				c.Old.Row = removed.Row
			}
			replaced = model.Meta{Timestamp: c.Old.At, Pane: c.Old.Pane}
			op.SetReplacedMeta(&replaced)
			next(&m, c)
			op.SetReplacedMeta(nil)
			if c.Kind == Delete && left.Some {
				repeatRow(next, left, m.Timestamp)
			}
			if reverted != nil {
				reverted.Observe(e.Key, c.Kind == Delete && left.Some && removed.Some && left.At < removed.At)
			}
			return nil
		},
		OnTimer: func(m *model.Meta, f *dofn.KeyedFiring) error {
			err := expire(m, f)
			if r.PerWindow && len(r.rows.Get(s)) == 0 {
				r.overflowRows.Clear(s)
			}
			return err
		},
	}
	if c := r.collisions; c != nil {
		rowsOf := func() []writtenRow { return r.rowsToCompare(s) }
		c.addTo(&calls.OnTimer, &calls.OnExpiry, op, s, rowsOf, func(*model.Meta) { c.clear(s) })
	}
	return calls
}

// watchCollisions follows a change of the current key, given one of its rows. It reports whether the change must be
// withheld from the sink. The change that ends a collision always writes the row that remains.
func (r RemainingRowEmitter) watchCollisions(s state.Scope, row writtenRow) (isWithheld bool) {
	c := r.collisions
	if !c.hasCollision(r.rowsToCompare(s)) {
		c.clear(s)
		return false
	}
	c.begin(s, row)
	return c.IsBounded
}

// rowsToCompare returns enough rows of the current key to find a collision. Any two overflow rows differ.
func (r RemainingRowEmitter) rowsToCompare(s state.Scope) []writtenRow {
	rows := r.rows.Get(s)
	if r.overflowRows.Len(s) == 0 {
		return rows
	}
	all := slices.Clip(rows)
	for k, m := range r.overflowRows.All(s) {
		m.Last.Row = []byte(k)
		all = append(all, m.Last)
		if len(all) == len(rows)+2 {
			break
		}
	}
	return all
}

// trackRevertedKeys returns a tracker for one task, or nil if reverted keys are not reported.
func (r RemainingRowEmitter) trackRevertedKeys(op *engine.Op) *mirror.RevertedKeys {
	if r.destination == nil {
		return nil
	}
	reverted := mirror.NewRevertedKeys(op.Context(), r.destination)
	op.OnClose(func() error {
		reverted.Close(!op.Failed())
		return nil
	})
	return reverted
}

// repeatRow emits an update from a row to itself, no earlier than at.
func repeatRow(next engine.Emit[loggedChange], row writtenRow, at model.Timestamp) {
	row.Said = max(row.Said, at)
	next(new(row.Meta()), &loggedChange{Update, row, row})
}

// applyChange applies a change and returns one of the key's current rows. This is the latest row, unless the key has
// had more than maxOrderedRows rows, whose order is not fully tracked. It also returns the stored row that the change
// has removed, if any.
func (r RemainingRowEmitter) applyChange(op *engine.Op, s state.Scope, c *loggedChange) (latest, removed writtenRow) {
	rows := r.rows.Get(s)
	change := rowChange{At: model.MinTimestamp}
	if c.Old.Some {
		var i int
		removed, i = r.findReplacedRow(op, s, rows, &c.Old)
		if i >= 0 {
			change.Old = rows[i : i+1]
		}
	}
	if c.New.Some {
		change.New = []writtenRow{c.New}
	}
	rows, _ = applyRowChange(op, rows, &change)
	for len(rows) > maxOrderedRows && (r.PerWindow || rows[0].Window == model.GlobalWindow) { // other rows are released when their windows expire
		r.putOverflowRow(s, rows[0])
		rows = rows[1:]
	}
	if len(rows) == 0 {
		rows = r.popOverflowRows(s)
	}
	r.saveRows(s, rows)
	if len(rows) > 0 {
		latest = rows[len(rows)-1]
	}
	return latest, removed
}

// maxSearchedRows is the largest overflow map that is scanned when a change refers to a row that has no exact match, as
// happens if an upgrade changed the row's value. The scan must stay cheap, because it also runs for every row that was
// written before the job had this state.
const maxSearchedRows = 1024

// findReplacedRow returns the stored row that a change replaces, and its index in the rows argument. If the row is in
// the overflow map instead, findReplacedRow removes it from that map, and the index is -1. The index is also -1 if the
// row is not found.
func (r RemainingRowEmitter) findReplacedRow(op *engine.Op, s state.Scope, rows []writtenRow, old *writtenRow) (writtenRow, int) {
	if i := findEqualRow(rows, old); i >= 0 || r.removeOverflowRow(s, old) {
		return *old, i
	}
	if !r.SinkMatchesRows {
		countIfUnmatched(op, rows, -1, old)
	}
	all := slices.Clip(rows)
	if r.overflowRows.Len(s) <= maxSearchedRows {
		for k, m := range r.overflowRows.All(s) {
			m.Last.Row = []byte(k)
			all = append(all, m.Last)
		}
	}
	i := findMostSimilarRow(all, old, samePane)
	if i < 0 { // the stored row may be from an earlier pane, because a changelog omits no-op updates
		i = findMostSimilarRow(all, old, func(row, old *writtenRow) bool { return row.At < old.At && row.Pane.Index < old.Pane.Index })
	}
	if i < 0 {
		i = findLatestRowUpTo(all, old)
	}
	switch {
	case i < 0:
		return writtenRow{}, -1
	case i >= len(rows):
		r.removeOverflowRow(s, &all[i])
		return all[i], -1
	}
	return all[i], i
}

// findLatestRowUpTo returns the index of the latest row in a retraction's window that is not newer than the retraction,
// or -1. A retraction is never older than its row. A mirror's ledger applies the same rule.
func findLatestRowUpTo(rows []writtenRow, old *writtenRow) int {
	latest := -1
	for i, row := range rows {
		if row.Window == old.Window && row.At <= old.At && (latest < 0 || row.At >= rows[latest].At) {
			latest = i
		}
	}
	return latest
}

func (r RemainingRowEmitter) putOverflowRow(s state.Scope, row writtenRow) {
	k := string(row.Row)
	row.Row = nil
	r.overflowRows.Put(s, k, moreRows{r.overflowRows.Get(s, k).N + 1, row})
}

// removeOverflowRow removes an overflow row, and reports whether it existed.
func (r RemainingRowEmitter) removeOverflowRow(s state.Scope, row *writtenRow) bool {
	k := string(row.Row)
	m, ok := r.overflowRows.Lookup(s, k)
	switch {
	case !ok || row.Window != m.Last.Window:
		return false
	case m.N > 1:
		m.N--
		r.overflowRows.Put(s, k, m)
	default:
		r.overflowRows.Remove(s, k)
	}
	return true
}

// popOverflowRows removes up to maxOrderedRows overflow rows and returns them in timestamp order.
func (r RemainingRowEmitter) popOverflowRows(s state.Scope) (rows []writtenRow) {
	for k, m := range r.overflowRows.All(s) {
		if len(rows) == maxOrderedRows {
			break
		}
		m.Last.Row = []byte(k)
		rows = append(rows, m.Last)
	}
	for i := range rows {
		r.removeOverflowRow(s, &rows[i])
	}
	slices.SortStableFunc(rows, func(a, b writtenRow) int { return cmp.Compare(a.At, b.At) })
	return rows
}
