package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// timerHoldQueue is the queue of watermark holds set by timers. Entries of deleted timers are removed lazily.
type timerHoldQueue struct {
	windowHeap[holdingTimer]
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
	t.holdSeq = h.windowHeap.add(t.outputTimestamp, w, holdingTimer{k, clock, t.declarationIndex, t.tag})
}

// isMostlyStale reports whether a queue has enough stale entries to be worth compacting, given its total and non-stale
// entry counts.
func isMostlyStale(n, live int) bool { return n > 2*live+64 }

// scheduleWakeups queues w's next wakeup on each clock.
func (g *keyedOp) scheduleWakeups(w *keyedWindow) {
	for c := range g.wakeupQueues {
		r := w.readTimersAndTTLs()
		next := min(r.timers[c].earliestTime(), r.nextTTLExpiry[c])
		if c == 0 && !isUnboundedWindow(w.window) {
			next = min(next, g.lifetime.Expiry(w.window))
		}
		if next >= w.nextWakeup(c) {
			continue
		}
		q := &g.wakeupQueues[c]
		g.setWakeup(w, c, next, q.add(next, w.window, g.call.k))
		if isMostlyStale(q.len(), g.openWindowCount) {
			q.retain(func(u *queueEntry[backend.Entry]) bool {
				o := g.windows.find(u.payload, u.window)
				return o != nil && o.isLiveQueueEntry(c, u.seq)
			})
		}
	}
}

// addTimerHold holds the watermark at t's output timestamp.
func (g *keyedOp) addTimerHold(clock int, t *timer) {
	h := &g.holds
	h.add(g.call.k, g.call.w.window, clock, t)
	if isMostlyStale(len(h.items), h.liveCount) {
		h.retain(func(e *queueEntry[holdingTimer]) bool { return e.seq == t.holdSeq || g.isLiveHold(e) })
	}
}

// isLiveHold reports whether hold queue entry e is current, that is, its timer still exists and holds the watermark.
func (g *keyedOp) isLiveHold(e *queueEntry[holdingTimer]) bool {
	w := g.windows.find(e.payload.k, e.window)
	if w == nil && g.call.w != nil && e.payload.k == g.call.k && g.call.w.window == e.window {
		w = g.call.w // the current call's window is not in its key's window list yet
	}
	if w == nil {
		return false
	}
	h := &w.readTimersAndTTLs().timers[e.payload.clock]
	i := h.find(e.payload.declarationIndex, e.payload.tag)
	return i >= 0 && h.items[i].holdSeq == e.seq
}

// Hold implements [Receiver]. It is the earliest time at which a timer holds the watermark.
func (g *keyedOp) Hold() model.Timestamp {
	h := &g.holds
	for len(h.items) > 0 {
		if g.isLiveHold(&h.items[0]) {
			return min(h.items[0].at, g.keys.NextDue(backend.WatermarkHold))
		}
		h.popDue(h.items[0].at)
	}
	return g.keys.NextDue(backend.WatermarkHold)
}
