package tables

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file emits the results of an [Aggregate].

// Flush emits the changes of all keys that have received elements, and removes those that have become empty. It stops after
// about PartSize results, so that the caller can send them. The table must not change until a later call reports that it is done.
func (t *Aggregate) Flush() (isDone bool) {
	t.room = t.PartSize
	for ; t.flushed < len(t.changed); t.flushed++ {
		c := &t.changed[t.flushed]
		r := &t.rows[c.key]
		r.change = 0
		if t.Output.Failed() {
			continue
		}
		if t.room <= 0 || c.Count > 0 && !t.fire(c, r) {
			return false
		}
		if r.values == 0 && !t.hasPanes(c.key) {
			t.Keys.Remove(c.key)
		}
	}
	t.changed = t.changed[:0]
	t.flushed = 0
	return true
}

// IsChanging reports whether some key has received elements whose results have not all been emitted.
func (t *Aggregate) IsChanging() bool { return len(t.changed) > 0 }

// ChangedKeys returns the number of keys that the next Flush visits.
func (t *Aggregate) ChangedKeys() int { return len(t.changed) }

// fire emits the next pane of a key. For a join, it may emit only a part.
func (t *Aggregate) fire(c *change, r *row) (isDone bool) {
	t.room--
	switch x := t.IndexOf(c.key).(type) {
	case *JoinIndex:
		// A consumer may select the on-time pane, so that must hold all results.
		if t.join.isOpen || r.values > 0 && t.timing(c, r) != model.OnTime {
			return t.emitStoredChanges(c, r, x)
		}
		t.dropIndex(c.key)
	case *ListIndex:
		t.dropIndex(c.key)
	}
	if t.Indexer != nil && t.Indexer.Trees != nil {
		t.Indexer.Trees.Firing, _ = t.indexes[c.key].(*Tree)
	}
	t.replacePane(c, r)
	return true
}

// replacePane retracts the results of a key, and emits all its current ones.
func (t *Aggregate) replacePane(c *change, r *row) {
	k := c.key
	at := t.paneTimestamp(c)
	if last, ok := t.lastTimestamp(k, r); ok && t.Timestamps == model.Latest { // a changelog must not move backward in time
		at = max(at, last)
	}

	var pane any
	if r.values > 0 {
		t.enter(k, at)
		pane = t.BuildPane(t.Keys.Keys, k, t.Accs, k, t.spare)
		if only := t.onlyPane(k, r); only != nil && t.EqualPanes != nil && t.EqualPanes(pane, only) {
			return
		}
	}

	t.Output.BeginUpdate(at)
	t.retractPanes(k, r)
	t.beginPane(c, r, at)
	if pane != nil {
		*t.PaneCount++
		t.storePane(k, r, pane)
		t.EmitPane(&t.meta, pane)
	}
	t.Output.EndUpdate() // not deferred: after a panic, the update is incomplete
}

func (t *Aggregate) enter(k backend.Entry, at model.Timestamp) {
	t.meta.Timestamp = at
	t.meta.Window = model.GlobalWindow
	t.Output.Enter(k, &t.meta)
}

// paneTimestamp returns the timestamp of the pane of a change. If all its elements were behind the watermark, that is the
// watermark, so that the pane is not late downstream.
func (t *Aggregate) paneTimestamp(c *change) model.Timestamp {
	switch {
	case t.Timestamps == model.EndOfWindow:
		return model.GlobalWindow.MaxTimestamp()
	case c.At == backend.Never:
		return min(max(t.Watermark, model.GlobalWindow.Start), model.GlobalWindow.MaxTimestamp())
	}
	return c.At
}

// timing returns that of the next pane. It is early unless the input has ended, and the strategy allows lateness.
func (t *Aggregate) timing(c *change, r *row) model.Timing {
	switch {
	case t.Watermark < model.GlobalWindow.End:
		return model.Early
	case c.IsOnTime && (!r.isRare || t.rare[c.key].nonEarlyPanes == 0):
		return model.OnTime
	}
	return model.Late
}

// earlyPane describes the pane with the given index, if the input has not ended.
func earlyPane(index int64) model.Pane {
	return model.Pane{Index: index, NonSpeculativeIndex: -1, Timing: model.Early, First: index == 0}
}

// beginPane sets the metadata of the next pane of a key, and counts that pane.
func (t *Aggregate) beginPane(c *change, r *row, at model.Timestamp) {
	t.meta.Pane = earlyPane(r.panes)
	r.panes++
	if timing := t.timing(c, r); timing != model.Early {
		rare := t.rareStateOf(c.key)
		t.meta.Pane.Timing = timing
		t.meta.Pane.NonSpeculativeIndex = rare.nonEarlyPanes
		rare.nonEarlyPanes++
	}
	t.enter(c.key, at)
}

// retractPanes retracts the panes of a key that no index holds.
func (t *Aggregate) retractPanes(k backend.Entry, r *row) {
	if r.hasPane {
		t.meta.Pane = earlyPane(r.panes - 1)
		t.meta.Pane.Retraction = true
		t.enter(k, r.at)
		t.EmitPane(&t.meta, t.panes.At(int(k)))
		r.hasPane = false
	}
	if !r.isRare {
		return
	}
	for _, p := range t.rare[k].emitted {
		t.meta = p.Meta
		t.meta.Pane.Retraction = true
		t.Output.Enter(k, &t.meta)
		t.EmitPane(&t.meta, p.Contents)
	}
	t.forgetPanes(k)
}
