package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file advances keyedOp in event time and processing time.

// Advance implements [Receiver]. It processes every window that is due at or before watermark.
func (g *keyedOp) Advance(_ int, watermark model.Timestamp) {
	g.inputEnded = watermark >= g.lifetime.Expiry(model.GlobalWindow)
	for n := 0; !g.op.Failed(); n++ {
		loadDueKeys(&g.wakeupQueues[binding.EventTime], g.keys, backend.EventTime, watermark)
		if n%(prefetchKeys/2) == 0 && g.shouldPrefetch() {
			g.prefetchDueKeys(&g.wakeupQueues[binding.EventTime], watermark)
		}
		if g.sides != nil && g.sides.blocksNextTimer(backend.EventTime, watermark) {
			return
		}
		due, ok := g.wakeupQueues[binding.EventTime].popDue(watermark)
		if !ok {
			break
		}
		g.watermark = max(g.watermark, min(due.at, watermark))
		g.processDueWindow(&due, binding.EventTime)
		if g.evictExcess(); g.op.shouldPause() {
			return
		}
	}
	if g.op.Failed() {
		return
	}
	g.watermark = watermark
	if g.inputEnded && !g.outlivesInput && !(g.op.task.cfg.RetainsRows && g.op.Node.Traits.Replays) {
		g.expireUnboundedWindows()
	}
}

// AdvanceProcessingTime implements [Receiver]. It processes every window that is due at or before now.
func (g *keyedOp) AdvanceProcessingTime(now model.Timestamp) {
	for !g.op.Failed() && !g.op.task.frozenClock.keepsTimers() {
		loadDueKeys(&g.wakeupQueues[binding.ProcessingTime], g.keys, backend.ProcessingTime, now)
		if g.sides != nil && g.sides.blocksNextTimer(backend.ProcessingTime, now) {
			break
		}
		due, ok := g.wakeupQueues[binding.ProcessingTime].popDue(now)
		if !ok {
			break
		}
		g.now = max(g.now, due.at)
		g.processDueWindow(&due, binding.ProcessingTime)
		if g.evictExcess(); g.op.shouldPause() {
			return
		}
	}
	g.now = now
}

// NextProcessingTime implements [Receiver]. It is when the next timer or expiry is due.
func (g *keyedOp) NextProcessingTime() model.Timestamp {
	return min(g.wakeupQueues[binding.ProcessingTime].earliestTime(), g.keys.NextDue(backend.ProcessingTime))
}

// NextWatermark implements [Receiver]. It is when the next timer or expiry is due.
func (g *keyedOp) NextWatermark() model.Timestamp {
	return min(g.wakeupQueues[binding.EventTime].earliestTime(), g.keys.NextDue(backend.EventTime))
}

// processDueWindow runs the timers and expirations that are due in a queue entry's window. It skips stale entries.
func (g *keyedOp) processDueWindow(due *queueEntry[backend.Entry], clock binding.Clock) {
	if g.packed != nil {
		g.wakePackedKey(due)
		return
	}
	w := g.windows.find(due.payload, due.window)
	if w == nil || !w.isLiveQueueEntry(int(clock), due.seq) {
		return
	}
	g.keys.MarkDirty(due.payload)
	g.setWakeup(w, int(clock), never, 0)
	g.call.k = due.payload
	g.setCurrentWindow(w)
	g.setEffectiveWindowEnd(w)
	g.fireDueTimers(w)
	g.purgeExpiredValues(w, false)
	if !g.op.Failed() && g.lifetime.Expiry(w.window) <= g.watermark && !isUnboundedWindow(w.window) {
		g.expireWindow(w)
		return
	}
	g.storeOrRemoveWindow(w)
}

// setEffectiveWindowEnd gives an unbounded window a finite end once the input has ended. The end is just after the
// window's latest element or event-time timer, and is stored in the effectiveEnd field.
func (g *keyedOp) setEffectiveWindowEnd(w *keyedWindow) {
	if r := w.readTimersAndTTLs(); g.inputEnded && r.effectiveEnd == never && isUnboundedWindow(w.window) {
		g.mutableTimersAndTTLs(w).effectiveEnd = max(w.latestTimestamp, r.timers[binding.EventTime].latestTime()) + 1
	}
}

// purgeExpiredValues removes expired values from w's state cells. Callbacks cannot see expired values, so removal may
// be delayed by up to an eighth of the TTL. If the argument `last` is true, all cells are purged without that delay.
func (g *keyedOp) purgeExpiredValues(w *keyedWindow, last bool) {
	times := [2]model.Timestamp{g.watermark, g.now}
	for clock, now := range times {
		if !g.hasTTL[clock] || !last && w.readTimersAndTTLs().nextTTLExpiry[clock] > now {
			continue
		}
		expires, slots := never, g.cellStates(w)
		for i, spec := range g.layout.Specs {
			if spec.TTL == 0 || int(spec.Clock) != clock || slots[i] == nil {
				continue
			}
			next := spec.Expire(slots[i], now)
			g.windows.journals.markCollectionForRewrite(w.number, i)
			if slots[i].Empty() {
				g.recycleCellState(i, slots[i])
				slots[i] = nil
				continue
			}
			// Purging is linear in the size of the cell, so limit its frequency.
			expires = min(expires, max(next, now.Add(spec.TTL/8)))
		}
		if w.timerState != nil {
			w.timerState.nextTTLExpiry[clock] = never
		}
		g.scheduleTTLExpiry(w, clock, expires)
	}
}

// expireWindow calls the DoFn's OnWindowExpiration and removes the current window.
func (g *keyedOp) expireWindow(w *keyedWindow) {
	g.purgeExpiredValues(w, true)
	if g.onExpiry != nil && !g.call.isEmpty() {
		c := &g.call
		c.windowExpiring = true
		c.at = w.window.MaxTimestamp()
		c.meta = model.Meta{Timestamp: c.at, Window: w.window, Pane: model.NoPane}
		g.currentFiring = KeyedFiring{keys: g.keys.Keys, k: c.k, At: g.lifetime.Expiry(w.window), expiry: true}
		g.invokeFiringCallback(g.onExpiry)
		if g.op.Failed() {
			return
		}
	}
	g.removeWindow(w)
}

// expireUnboundedWindows expires all unbounded windows at the end of the input.
func (g *keyedOp) expireUnboundedWindows() {
	for !g.op.Failed() && (g.keys.Len() > 0 || g.onExpiry != nil && g.keys.LoadNextSpilledBatch()) {
		var paused bool
		g.keys.EachFrom(g.expiryCursor, func(k backend.Entry) bool {
			g.expireKeyWindows(k)
			g.expiryCursor, paused = k+1, g.op.shouldPause()
			return !g.op.Failed() && !paused
		})
		if g.evictExcess(); paused { // evict even though keys were only removed, because their tombstones use memory
			return
		}
		if g.expiryCursor = 0; g.op.shouldPause() {
			return
		}
	}
	if !g.op.Failed() && g.onExpiry == nil { // without an expiry callback, spilled keys can be deleted without being loaded
		g.keys.DeleteSpilled()
	}
}

func (g *keyedOp) expireKeyWindows(k backend.Entry) {
	c := &g.call
	if g.packed != nil {
		g.keys.Remove(k)
		return
	}
	g.keys.MarkDirty(k)
	for open := g.windows.openWindows(k); len(open) > 0 && !g.op.Failed(); open = g.windows.openWindows(k) {
		c.k = k
		g.setCurrentWindow(g.windows.at(open[0]))
		g.setEffectiveWindowEnd(c.w)
		g.expireWindow(c.w)
	}
}

// watermarkAdvanceProgress implements [interruptibleReceiver].
func (g *keyedOp) watermarkAdvanceProgress() (PartialWatermarkAdvance, bool) {
	return g.op.uniformWatermarkProgress(g.watermark), true
}

func (g *keyedOp) suspendForBarrier(PartialWatermarkAdvance) {
	g.justRestored, g.now = false, max(g.now, g.op.task.now)
}

func (g *keyedOp) receiveAheadOfBarrier(port int, batch any) bool {
	g.now, g.inputEnded = max(g.now, g.op.task.now), g.op.FirstInputWatermark() >= g.lifetime.Expiry(model.GlobalWindow)
	return perKeyWatermarkAdvancer{g, g.op, g.keys, &g.windows.windowLists, &g.watermark}.receive(port, batch)
}

// canRaiseTargetWatermark reports whether the operator, while interrupted in advancing to one watermark (from), may
// switch to a higher one (to). The switch must not cross the end of the global window, because timers would then see
// the end of the input too early.
func (g *keyedOp) canRaiseTargetWatermark(from, to model.Timestamp) bool {
	end := g.lifetime.Expiry(model.GlobalWindow)
	return from >= end || to < end
}

// wakeupTime implements [wakeupScheduler].
func (g *keyedOp) wakeupTime(k backend.Entry, window model.Window, clock int) model.Timestamp {
	if w := g.windows.find(k, window); w != nil {
		return w.nextWakeup(clock)
	}
	return never
}

func (g *keyedOp) runWakeup(due queueEntry[backend.Entry], clock int) {
	w := g.windows.find(due.payload, due.window)
	if due.seq = w.eventQueueSeq; clock == backend.ProcessingTime {
		due.seq = w.readTimersAndTTLs().processingQueueSeq
	}
	g.processDueWindow(&due, binding.Clock(clock))
}
