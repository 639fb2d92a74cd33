package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file is keyedOp's path for the rows of a table. A key has one state cell in the global window, and at most one
// timer, which removes the key. Its state is therefore packed into one array element, without a window or timers.
//
// Invariant: a key has a window only while it is decoded, encoded or replayed. Any keyedOp can read the stored form.

// PackedRows holds the rows of a transform's keys, by key number. The transform's Process callback gets that number from
// [PackedKey], and must not use its state cells.
type PackedRows interface {
	// New makes a key empty, and adds it if it is the next one. Clear removes all keys.
	New(k backend.Entry)
	Clear()
	// Expiry returns the watermark at which the key is removed.
	Expiry(k backend.Entry) model.Timestamp
	// Pack copies the state cell to the key. Unpack does the reverse, and returns the latest timestamp of the key.
	Pack(k backend.Entry)
	Unpack(k backend.Entry) (latest model.Timestamp)
	// Prefetch loads keys into the CPU caches. The caller must keep its result.
	Prefetch(keys []backend.Entry) int
}

// PackedKey returns the number of the current element's key, and the watermark.
func PackedKey(o *engine.Op) (backend.Entry, model.Timestamp) {
	g := o.Owner.(*keyedOp)
	return g.call.k, g.watermark
}

// admitToPackedKey is beginElement for packed rows. It returns false if the element is dropped.
func (g *keyedOp) admitToPackedKey() bool {
	if n := g.windows.SingleWindow(g.call.k); n != 0 {
		g.pack(g.call.k)
	}
	if g.watermark < model.GlobalWindow.End {
		g.op.Counts.OnTime++
	} else if g.watermark < g.lifetime.Expiry(model.GlobalWindow) {
		g.op.Counts.Late++
	} else {
		return false
	}
	return true
}

// removeOrSchedulePackedKey removes key k if it has expired, and otherwise makes sure that it is visited by then.
func (g *keyedOp) removeOrSchedulePackedKey(k backend.Entry) {
	if at := g.packedExpiry(k); at <= g.watermark {
		g.keys.Remove(k)
	} else {
		g.schedulePackedKey(k, at)
	}
}

func (g *keyedOp) packedExpiry(k backend.Entry) model.Timestamp {
	if at := g.packed.Expiry(k); at < model.EndOfGlobalWindow {
		return at
	}
	return never
}

// schedulePackedKey queues key k, unless it is queued already. An earlier entry only makes the key be visited twice, and a
// later one only delays its removal.
func (g *keyedOp) schedulePackedKey(k backend.Entry, at model.Timestamp) {
	if at < never && !g.queuedPackedKeys.has(k) {
		g.queuedPackedKeys.add(k)
		g.wakeupQueues[binding.EventTime].Add(at, model.GlobalWindow, k)
	}
}

// wakePackedKey processes a queue entry, unless its key has been removed.
func (g *keyedOp) wakePackedKey(due *timequeue.Entry[backend.Entry]) {
	if k := due.Payload; g.queuedPackedKeys.has(k) {
		g.queuedPackedKeys.remove(k)
		g.keys.MarkDirty(k) // to update the spill store's index of due times
		g.removeOrSchedulePackedKey(k)
	}
}

func (g *keyedOp) resetPackedKey(k backend.Entry) {
	g.packed.New(k)
	g.queuedPackedKeys.remove(k)
}

// An entrySet has a bit for each key. It stays in the CPU caches even for millions of keys.
type entrySet []uint64

func (s entrySet) has(k backend.Entry) bool { return int(k/64) < len(s) && s[k/64]&(1<<(k%64)) != 0 }

func (s *entrySet) add(k backend.Entry) {
	for int(k/64) >= len(*s) {
		*s = append(*s, 0)
	}
	(*s)[k/64] |= 1 << (k % 64)
}

func (s entrySet) remove(k backend.Entry) {
	if int(k/64) < len(s) {
		s[k/64] &^= 1 << (k % 64)
	}
}

func (g *keyedOp) isPacked(k backend.Entry) bool {
	return g.packed != nil && g.windows.SingleWindow(k) == 0
}

// pack replaces the window of a key that has been decoded with a packed row.
func (g *keyedOp) pack(k backend.Entry) {
	if n := g.windows.SingleWindow(k); n != 0 {
		w := g.windows.At(n)
		g.accessCells(w, func() { g.packed.Pack(k) })
		g.schedulePackedKey(k, w.eventWakeup) // a spilled key is indexed by this time, which may precede its expiry
		g.windows.RemoveRange(k, 0, 1)
		g.freeWindow(w)
	}
	g.schedulePackedKey(k, g.packedExpiry(k))
}

// unpack returns a window with the state of a packed key. The caller must free the window.
func (g *keyedOp) unpack(k backend.Entry) *keyedWindow {
	w := g.newWindow(model.GlobalWindow)
	g.accessCells(w, func() { w.latestTimestamp = g.packed.Unpack(k) })
	if at := g.packedExpiry(k); at < never {
		g.mutableTimersAndTTLs(w).timers[binding.EventTime].set(timer{at: at, outputTimestamp: at, hasFixedOutputTimestamp: true})
		w.eventWakeup = at
	}
	return w
}
