package dofn

import (
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// timerHoldQueue is the queue of watermark holds set by timers. Entries of deleted timers are removed lazily.
type timerHoldQueue struct {
	timequeue.Heap[holdingTimer]
	liveCount int
}

// holdingTimer identifies the timer that holds the watermark.
type holdingTimer struct {
	k                backend.Entry
	clock            int
	declarationIndex int
	tag              string
}

// add holds the watermark at the output timestamp of t, a timer of key k in window w.
func (h *timerHoldQueue) add(k backend.Entry, w model.Window, clock int, t *timer) {
	h.liveCount++
	t.holdSeq = h.Heap.Add(t.outputTimestamp, w, holdingTimer{k, clock, t.declarationIndex, t.tag})
}

func (g *keyedOp) resetWakeupQueues() {
	for c := range g.wakeupQueues {
		g.wakeupQueues[c] = timequeue.KeyQueue{HeapLimit: timequeue.MaxHeapLen}
	}
}

// scheduleWakeups queues w's next wakeup on each clock.
func (g *keyedOp) scheduleWakeups(w *keyedWindow) {
	for c := range g.wakeupQueues {
		r := w.readTimersAndTTLs()
		next := min(r.timers[c].earliestTime(), r.nextTTLExpiry[c])
		if c == 0 && !isUnboundedWindow(w.window) {
			next = min(next, g.lifetime.Expiry(w.window))
		}
		if c == backend.EventTime && g.sorter != nil {
			next = min(next, g.nextRelease(w))
		}
		if next >= w.nextWakeup(c) {
			continue
		}
		q := &g.wakeupQueues[c]
		g.setWakeup(w, c, next, q.Add(next, w.window, g.call.k))
		if timequeue.IsMostlyStale(q.Len(), g.openWindowCount) {
			q.Retain(func(u *timequeue.Entry[backend.Entry]) bool {
				o := g.windows.find(u.Payload, u.Window)
				return o != nil && o.isLiveQueueEntry(c, u.Seq)
			})
		}
	}
}

// addTimerHold holds the watermark at t's output timestamp.
func (g *keyedOp) addTimerHold(clock int, t *timer) {
	h := &g.holds
	h.add(g.call.k, g.call.w.window, clock, t)
	if timequeue.IsMostlyStale(len(h.Items), h.liveCount) {
		h.Retain(func(e *timequeue.Entry[holdingTimer]) bool { return e.Seq == t.holdSeq || g.isLiveHold(e) })
	}
}

// isLiveHold reports whether hold queue entry e is current, that is, its timer still exists and holds the watermark.
func (g *keyedOp) isLiveHold(e *timequeue.Entry[holdingTimer]) bool {
	w := g.windows.find(e.Payload.k, e.Window)
	if w == nil && g.call.w != nil && e.Payload.k == g.call.k && g.call.w.window == e.Window {
		w = g.call.w // the current call's window is not in its key's window list yet
	}
	if w == nil {
		return false
	}
	h := &w.readTimersAndTTLs().timers[e.Payload.clock]
	i := h.find(e.Payload.declarationIndex, e.Payload.tag)
	return i >= 0 && h.items[i].holdSeq == e.Seq
}

// Hold implements [engine.Receiver]. It is the earliest time at which a timer holds the watermark.
func (g *keyedOp) Hold() model.Timestamp {
	h := &g.holds
	for len(h.Items) > 0 {
		if g.isLiveHold(&h.Items[0]) {
			return min(h.Items[0].At, g.keys.NextDue(backend.WatermarkHold))
		}
		h.PopDue(h.Items[0].At)
	}
	return g.keys.NextDue(backend.WatermarkHold)
}

// never marks work that is not scheduled. It is later than MaxTimestamp, because a window can be due at MaxTimestamp.
const never = backend.Never
