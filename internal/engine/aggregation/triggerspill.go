package aggregation

import (
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file implements spilling for triggerOp: the callbacks through which the key table evicts and reloads a key's
// state.

// triggerOpEntrySize is the size of a key with one window, without its accumulator.
var triggerOpEntrySize = backend.EntrySize{Memory: 68, Encoded: 64}

// New implements [backend.Values]. It allocates the state of a new key.
func (g *triggerOp) New(k backend.Entry) { g.windows.NewKey(k) }

// Free implements [backend.Values]. It releases the windows of a key.
func (g *triggerOp) Free(k backend.Entry) { g.windows.releaseKey(k, g.accs) }

// Clear implements [backend.Values]. It releases all memory once no keys remain.
func (g *triggerOp) Clear(bool) {
	p := &g.windows
	p.ClearLists()
	p.ClearChunks()
	p.highestWindowNumber, g.targetWindow = 0, nil
	g.accs.Clear(false)
	g.accs.New(0)
	g.eventTimeQueue, g.processingTimeQueue, g.holds = timequeue.KeyQueue{}, timequeue.KeyQueue{}, timequeue.KeyQueue{}
}

// Postpone implements [backend.TimerPostponer]. It moves the event-time wakeup of each of the key's windows to the
// time at which the window's trigger must next be evaluated. Without this, a session that was extended and then spilled
// would be reloaded at its old end, only to be rescheduled.
func (g *triggerOp) Postpone(k backend.Entry) {
	for _, n := range g.windows.OpenWindows(k) {
		o := g.windows.At(n)
		o.eventWakeup = max(o.eventWakeup, g.nextEvaluationTime(o))
	}
}

// DueAt implements [backend.SpillListener]. It returns the key's earliest wakeups and watermark hold, which determine
// when the key must be reloaded after it is spilled.
func (g *triggerOp) DueAt(k backend.Entry) backend.DueTimes {
	t := backend.NotDue
	for _, n := range g.windows.OpenWindows(k) {
		o := g.windows.At(n)
		t[backend.EventTime] = min(t[backend.EventTime], o.eventWakeup)
		t[backend.ProcessingTime] = min(t[backend.ProcessingTime], o.processingWakeup)
		if o.watermarkHold < model.MaxTimestamp {
			t[backend.WatermarkHold] = min(t[backend.WatermarkHold], o.watermarkHold)
		}
	}
	return t
}

// PageIn implements [backend.SpillListener]. It queues the wakeups and watermark holds of a reloaded key.
func (g *triggerOp) PageIn(k backend.Entry) {
	for _, n := range g.windows.OpenWindows(k) {
		o := g.windows.At(n)
		if o.eventWakeup < never {
			g.eventTimeQueue.Add(o.eventWakeup, o.window, k)
		}
		if o.processingWakeup < never {
			g.processingTimeQueue.Add(o.processingWakeup, o.window, k)
		}
		g.queueHold(k, o)
	}
}

// PageOut implements [backend.SpillListener]. It is called for a key that is being evicted.
func (g *triggerOp) PageOut(backend.Entry) {}

// PagedOut implements [backend.SpillListener]. It removes evicted keys from the queues.
func (g *triggerOp) PagedOut() {
	for _, q := range []*timequeue.KeyQueue{&g.eventTimeQueue, &g.processingTimeQueue, &g.holds} {
		q.RetainResidentKeys(g.keys)
	}
}

// evictExcess evicts keys that exceed the memory budget. It is called between elements and between firings.
func (g *triggerOp) evictExcess() {
	if g.keys.IsSpillable() {
		g.op.EvictExcess(g.keys)
	}
}
