package dofn

import (
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
)

// This file implements spilling for keyedOp: the callbacks through which the key table evicts and reloads a key's
// state.

// keyedEntrySize is the size of a key with one window, without the contents of its cells.
var keyedEntrySize = backend.EntrySize{Memory: 90, Encoded: 76}

// New implements [backend.Values]. It allocates the state of a new key.
func (g *keyedOp) New(k backend.Entry) {
	if g.windows.NewKey(k); g.packed != nil {
		g.resetPackedKey(k)
	}
}

// Free implements [backend.Values]. It releases the windows of a key.
func (g *keyedOp) Free(k backend.Entry) {
	open := g.windows.OpenWindows(k)
	for _, n := range open {
		g.freeWindow(g.windows.At(n))
	}
	if g.windows.RemoveRange(k, 0, len(open)); g.packed != nil {
		g.resetPackedKey(k)
	}
}

// Clear implements [backend.Values]. It releases all memory once no keys remain.
func (g *keyedOp) Clear(bool) {
	g.windows.ClearLists()
	g.windows.ClearChunks()
	if g.queuedPackedKeys = nil; g.packed != nil {
		g.packed.Clear()
	}
	g.resetWakeupQueues()
	g.holds, g.call, g.cellIndexes = timerHoldQueue{}, keyedCall{}, nil
}

// DueAt implements [backend.SpillListener]. It returns when a key next has work due, and so must be reloaded.
func (g *keyedOp) DueAt(k backend.Entry) backend.DueTimes {
	t := backend.NotDue
	if g.isPacked(k) {
		t[backend.EventTime] = min(t[backend.EventTime], g.packedExpiry(k))
	}
	for _, n := range g.windows.OpenWindows(k) {
		w := g.windows.At(n)
		timers := &w.readTimersAndTTLs().timers
		for c := range timers {
			t[c] = min(t[c], w.nextWakeup(c))
			for i := range timers[c].items {
				if s := &timers[c].items[i]; s.holdSeq != 0 {
					t[backend.WatermarkHold] = min(t[backend.WatermarkHold], s.outputTimestamp)
				}
			}
		}
	}
	return t
}

// PageOut implements [backend.SpillListener]. It is called for a key that is being evicted.
func (g *keyedOp) PageOut(k backend.Entry) {
	open := g.windows.OpenWindows(k)
	g.openWindowCount -= len(open)
	for _, n := range open {
		g.holds.liveCount -= g.windows.At(n).holdCount()
	}
}

// PagedOut implements [backend.SpillListener]. It removes evicted keys from the queues.
func (g *keyedOp) PagedOut() {
	for c := range g.wakeupQueues {
		g.wakeupQueues[c].RetainResidentKeys(g.keys)
	}
	g.holds.Retain(func(h *timequeue.Entry[holdingTimer]) bool { return g.keys.Has(h.Payload.k) })
}

// evictExcess evicts keys that exceed the memory budget. It is called between elements and between timer firings.
func (g *keyedOp) evictExcess() {
	if g.keys.IsSpillable() {
		g.op.EvictExcess(g.keys)
	}
}
