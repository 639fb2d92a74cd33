package foreignkey

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A deletionDelayer delays each deletion in a keyed operator until the watermarks of all the operator's inputs have
// reached the deletion's timestamp. Otherwise, if one of two joined expiring tables were read faster, its rows would be
// deleted before the other table's matching rows arrive. Later changes to the same row are queued behind a delayed
// deletion; all other changes take effect immediately.
//
// A nil deletionDelayer delays nothing and has no state.
type deletionDelayer[K comparable, V any] struct {
	// isDeletion reports whether a change removes a row. sameRow reports whether two changes must stay in order.
	isDeletion func(s state.Scope, change *V) bool
	sameRow    func(a, b *V) bool
	// isOrderIndependent reports whether a change is independent of all others, so that the queue need not be scanned. It may be nil.
	isOrderIndependent func(change *V) bool

	queue        state.OrderedList[V]
	releaseTimer state.EventTimer
}

// Cells returns the given state cells of the operator, followed by the delayer's own state cells.
func (h *deletionDelayer[K, V]) Cells(others ...state.Cell) []state.Cell {
	if h == nil {
		return others
	}
	h.queue, h.releaseTimer = state.NewOrderedList[V]("delayed"), state.NewEventTimer("due")
	return append(others, h.queue, h.releaseTimer)
}

// Callbacks returns operator callbacks that pass each change to the process function, either immediately or when the
// change's delay ends.
func (h *deletionDelayer[K, V]) Callbacks(s state.Scope, process func(*model.Meta, *engine.KeyedElement[K, V])) dofn.KeyedCalls[K, V] {
	calls := dofn.KeyedCalls[K, V]{Process: func(m *model.Meta, e *engine.KeyedElement[K, V]) error {
		if h == nil || !h.delayIfNeeded(s, m.Timestamp, &e.Value) {
			process(m, e)
		}
		return nil
	}}
	if h == nil {
		return calls
	}
	var e engine.KeyedElement[K, V]
	calls.OnTimer = func(_ *model.Meta, f *dofn.KeyedFiring) error {
		before := f.At + 1
		if stateful.InputEnded(s) {
			before = model.MaxTimestamp
		}
		e.Key = dofn.FiringKey[K](f)
		for at, change := range h.queue.Range(s, model.MinTimestamp, before) {
			e.Meta, e.Value = model.Meta{Timestamp: at, Window: model.GlobalWindow, Pane: model.NoPane}, change
			process(&e.Meta, &e)
		}
		h.queue.ClearRange(s, model.MinTimestamp, before)
		h.resetTimer(s)
		return nil
	}
	return calls
}

// delayIfNeeded queues a deletion, or a change that must follow a queued change of the same row. It reports whether it
// queued the change.
func (h *deletionDelayer[K, V]) delayIfNeeded(s state.Scope, at model.Timestamp, change *V) bool {
	delayed := h.isDeletion(s, change) && !stateful.InputEnded(s)
	if h.isOrderIndependent == nil || !h.isOrderIndependent(change) {
		for due, queued := range h.queue.All(s) {
			if h.sameRow(&queued, change) {
				delayed, at = true, max(at, due)
			}
		}
	}
	if delayed {
		h.queue.Add(s, min(at, model.GlobalWindow.MaxTimestamp()), *change)
		h.resetTimer(s)
	}
	return delayed
}

func (h *deletionDelayer[K, V]) resetTimer(s state.Scope) {
	if first, ok := h.queue.Earliest(s); ok {
		h.releaseTimer.Set(s, first)
	}
}
