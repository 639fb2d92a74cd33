package aggregation

import (
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// An upgrade can change the trigger of a global window to that of a table. The saved keys may then have elements without a
// pane, wakeups and watermark holds. This file emits those panes when time first advances, or when the key changes. The
// key is then like any other.

// An inheritedKey is the state of a key that no table would have saved.
type inheritedKey struct {
	tables.Pending
	due backend.DueTimes
	// isFinished is set if the former trigger has finished, so that the key drops all elements.
	isFinished bool
}

// inheritedKeys holds the inherited keys that are in memory.
type inheritedKeys struct {
	inherited map[backend.Entry]*inheritedKey // nil if there are none
	// queues has the keys by each of their due times. An entry is stale if its key no longer has that time.
	queues       [len(backend.NotDue)]timequeue.KeyQueue
	justRestored bool // no batch has arrived since the restore
}

func (t *tableOp) setInherited(k backend.Entry, state inheritedKey) {
	if state.Count == 0 && state.due == backend.NotDue && !state.isFinished {
		t.forgetInherited(k)
		return
	}
	if t.inherited == nil {
		t.inherited = map[backend.Entry]*inheritedKey{}
	}
	t.inherited[k] = new(state)
}

func (t *tableOp) forgetInherited(k backend.Entry) {
	if t.inherited == nil {
		return
	}
	delete(t.inherited, k)
	if len(t.inherited) == 0 {
		t.inherited = nil
	}
}

// resumeInherited makes the pending elements of a key part of the current update. It reports false if the key is finished.
func (t *tableOp) resumeInherited(k backend.Entry) bool {
	state := t.inherited[k]
	switch {
	case state == nil:
		return true
	case state.isFinished:
		state.due = backend.NotDue
		return false
	}
	t.rows.Resume(k, state.Pending)
	t.forgetInherited(k)
	return true
}

// Advance implements [engine.Receiver].
func (t *tableOp) Advance(_ int, watermark model.Timestamp) {
	if watermark >= model.GlobalWindow.End {
		t.emitDeferred()
	}
	if t.wakeInherited(backend.EventTime, watermark) {
		t.rows.Watermark = watermark
	}
}

// AdvanceProcessingTime implements [engine.Receiver].
func (t *tableOp) AdvanceProcessingTime(now model.Timestamp) {
	t.wakeInherited(backend.ProcessingTime, now)
}

// wakeInherited emits the panes of the keys that are due. It reports false if the task has paused before the last.
func (t *tableOp) wakeInherited(clock int, now model.Timestamp) bool {
	queue := &t.queues[clock]
	for !t.op.Failed() {
		timequeue.LoadDueKeys(queue, t.keys, clock, now)
		due, ok := queue.PopDue(now)
		if !ok {
			break
		}
		if t.isCurrent(clock, &due) {
			t.keys.MarkDirty(due.Payload)
			t.trackInJournal(due.Payload, false)
			t.resumeInherited(due.Payload)
		}
		t.endUpdate()
		t.op.FinishParts()
		t.emitDeferred()
		if t.op.ShouldPause() {
			return false
		}
	}
	return true
}

func (t *tableOp) isCurrent(clock int, e *timequeue.QueuedKey) bool {
	state := t.inherited[e.Payload]
	return state != nil && state.due[clock] == e.At
}

// nextDue returns the earliest time of any key on a clock.
func (t *tableOp) nextDue(clock int) model.Timestamp {
	queue := &t.queues[clock]
	for len(queue.Items) > 0 && !t.isCurrent(clock, &queue.Items[0]) {
		queue.PopDue(queue.Items[0].At)
	}
	return min(queue.EarliestTime(), t.keys.NextDue(clock))
}

// NextProcessingTime implements [engine.Receiver].
func (t *tableOp) NextProcessingTime() model.Timestamp { return t.nextDue(backend.ProcessingTime) }

// NextWatermark implements [engine.Receiver].
func (t *tableOp) NextWatermark() model.Timestamp { return t.nextDue(backend.EventTime) }

// Hold implements [engine.Receiver].
func (t *tableOp) Hold() model.Timestamp { return t.nextDue(backend.WatermarkHold) }

// DueAt implements [backend.SpillListener].
func (t *tableOp) DueAt(k backend.Entry) backend.DueTimes {
	if state := t.inherited[k]; state != nil {
		return state.due
	}
	return backend.NotDue
}

// PageIn implements [backend.SpillListener].
func (t *tableOp) PageIn(k backend.Entry) {
	for clock, at := range t.DueAt(k) {
		if at < never {
			t.queues[clock].Add(at, model.GlobalWindow, k)
		}
	}
}

// PageOut implements [backend.SpillListener].
func (t *tableOp) PageOut(backend.Entry) {}

// PagedOut implements [backend.SpillListener].
func (t *tableOp) PagedOut() {
	for clock := range t.queues {
		t.queues[clock].RetainResidentKeys(t.keys)
	}
}

// rebuildAfterRestore implements Hooks.Restore.
func (t *tableOp) rebuildAfterRestore(watermark, _ model.Timestamp) {
	t.rows.Watermark = watermark
	t.justRestored = true
	t.keys.Each(func(k backend.Entry) bool {
		t.PageIn(k)
		return true
	})
}
