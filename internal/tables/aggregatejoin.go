package tables

import (
	"math"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file emits the next pane of a join as its difference from the earlier panes.
//
// A row may have millions of partners, and the consumers hold an atomic update in memory. A pane with more than PartSize
// changes is therefore emitted as several updates. All changes for one partner are in the same update, so that a result is
// still replaced atomically, as in a foreign-key join.

// A joinPane is the progress of such a pane.
type joinPane struct {
	isOpen bool
	// hasBegun is set once the pane has been counted, and meta describes it. Before that, only its timestamp is set.
	hasBegun bool
	meta     model.Meta
}

// openJoinPane starts the pane of a change. The previous pane of the key had the timestamp latest.
func (t *Aggregate) openJoinPane(c *change, latest model.Timestamp) {
	at := t.paneTimestamp(c)
	if t.Timestamps == model.Latest {
		at = max(at, latest)
	}
	t.join.isOpen = true
	t.join.hasBegun = false
	t.join.meta.Timestamp = at
}

// enterJoinPane sets the metadata of the output to that of the open pane.
func (t *Aggregate) enterJoinPane(c *change, r *row) {
	if t.join.hasBegun {
		t.meta = t.join.meta
		t.Output.Enter(c.key, &t.meta)
		return
	}
	t.beginPane(c, r, t.join.meta.Timestamp)
	t.join.meta = t.meta
	t.join.hasBegun = true
}

// partLimit returns the size of the next part of a key's pane. If the index has not taken over the earlier panes, it does
// not know which results replace theirs, so the pane cannot be divided.
func (t *Aggregate) partLimit(k backend.Entry, r *row) (limit int, hasOtherPanes bool) {
	if _, hasOtherPanes = t.lastTimestamp(k, r); hasOtherPanes {
		return math.MaxInt, true
	}
	return t.PartSize, false
}

// emitStoredChanges emits the next part of the pane of a key with a JoinIndex.
func (t *Aggregate) emitStoredChanges(c *change, r *row, x *JoinIndex) (isDone bool) {
	k := c.key
	if !t.join.isOpen {
		t.openJoinPane(c, x.Latest)
		t.enter(k, t.join.meta.Timestamp)
		x.Join(t.group(k), nil)
		if len(x.fresh) > 0 {
			*t.PaneCount++
		}
	}

	limit, hasOtherPanes := t.partLimit(k, r)
	size, isDone := x.NextPart(limit)
	if size > 0 || hasOtherPanes {
		t.Output.BeginUpdate(t.join.meta.Timestamp)
		t.retractPanes(k, r)
		t.Output.Enter(k, &t.meta)
		x.RetractStale(&t.meta)
		t.enterJoinPane(c, r)
		x.EmitFresh(&t.meta)
		t.Output.EndUpdate()
	}

	t.room -= size
	t.join.isOpen = !isDone
	if isDone && x.IsOversized() {
		t.dropIndex(k)
	}
	return isDone
}
