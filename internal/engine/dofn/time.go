package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file advances keyedOp in event time and processing time.

// Advance implements [engine.Receiver]. It processes every window that is due at or before watermark.
func (g *keyedOp) Advance(_ int, watermark model.Timestamp) {
	g.inputEnded = watermark >= g.lifetime.Expiry(model.GlobalWindow)
	for prefetched := 0; !g.op.Failed(); prefetched-- {
		timequeue.LoadDueKeys(&g.wakeupQueues[binding.EventTime], g.keys, backend.EventTime, watermark)
		if prefetched <= 0 && g.shouldPrefetch() {
			prefetched = g.prefetchDueKeys(&g.wakeupQueues[binding.EventTime], watermark)
		}
		if g.sides != nil && g.sides.blocksNextTimer(backend.EventTime, watermark) {
			return
		}
		due, ok := g.wakeupQueues[binding.EventTime].PopDue(watermark)
		if !ok {
			break
		}
		g.watermark = max(g.watermark, min(due.At, watermark))
		g.processDueWindow(&due, binding.EventTime)
		if g.runsKeysAhead && g.op.Store().IsNearlyFull() {
			keywindows.CatchUpWindow(g, g.op, g.keys, &g.watermark, due, watermark)
		}
		if g.evictExcess(); g.op.ShouldPause() {
			return
		}
	}
	if g.op.Failed() {
		return
	}
	g.watermark = watermark
	if g.inputEnded && !g.outlivesInput && !(g.op.Config().RetainsRows && g.op.Node.Traits.Replays) {
		g.expireUnboundedWindows()
	} else if g.keys.ExpireUntil(watermark) {
		g.evictExcess()
	}
}

// AdvanceProcessingTime implements [engine.Receiver]. It processes every window that is due at or before now.
func (g *keyedOp) AdvanceProcessingTime(now model.Timestamp) {
	for !g.op.Failed() && !g.op.FrozenClock().SuspendsTimers() {
		timequeue.LoadDueKeys(&g.wakeupQueues[binding.ProcessingTime], g.keys, backend.ProcessingTime, now)
		if g.sides != nil && g.sides.blocksNextTimer(backend.ProcessingTime, now) {
			break
		}
		due, ok := g.wakeupQueues[binding.ProcessingTime].PopDue(now)
		if !ok {
			break
		}
		g.now = max(g.now, due.At)
		g.processDueWindow(&due, binding.ProcessingTime)
		if g.evictExcess(); g.op.ShouldPause() {
			return
		}
	}
	g.now = now
}

// NextProcessingTime implements [engine.Receiver]. It is when the next timer or expiry is due.
func (g *keyedOp) NextProcessingTime() model.Timestamp {
	return min(g.wakeupQueues[binding.ProcessingTime].EarliestTime(), g.keys.NextDue(backend.ProcessingTime))
}

// NextWatermark implements [engine.Receiver]. It is when the next timer or expiry is due.
func (g *keyedOp) NextWatermark() model.Timestamp {
	return min(g.wakeupQueues[binding.EventTime].EarliestTime(), g.keys.NextDue(backend.EventTime))
}

// processDueWindow runs the timers and expirations that are due in a queue entry's window. It skips stale entries.
func (g *keyedOp) processDueWindow(due *timequeue.Entry[backend.Entry], clock binding.Clock) {
	if g.packed != nil {
		g.wakePackedKey(due)
		return
	}
	w := g.windows.find(due.Payload, due.Window)
	if w == nil || !w.isLiveQueueEntry(int(clock), due.Seq) {
		return
	}
	g.keys.MarkDirty(due.Payload)
	g.setWakeup(w, int(clock), never, 0)
	g.call.k = due.Payload
	g.setCurrentWindow(w)
	if g.sorter != nil {
		g.releaseSorted(w)
	}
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
// window's latest element or event-time timer, and is stored in the effectiveEnd field. The window's input has
// not ended while the sorter has some of it.
func (g *keyedOp) setEffectiveWindowEnd(w *keyedWindow) {
	if r := w.readTimersAndTTLs(); g.inputEnded && r.effectiveEnd == never && isUnboundedWindow(w.window) && g.nextRelease(w) == never {
		g.mutableTimersAndTTLs(w).effectiveEnd = max(w.latestTimestamp, r.timers[binding.EventTime].latestTime()) + 1
	}
}

// purgeExpiredValues removes expired values from w's state cells. Callbacks cannot see expired values, so removal may
// be delayed by up to an eighth of the TTL. If the argument `last` is true, all cells are purged without that delay.
func (g *keyedOp) purgeExpiredValues(w *keyedWindow, last bool) {
	times := [2]model.Timestamp{g.watermark, g.now}
	for clock, now := range times {
		isDue := w.readTimersAndTTLs().nextTTLExpiry[clock] <= now // also for a cell that an upgrade has removed
		if !isDue && !(last && g.hasTTL[clock]) {
			continue
		}
		expires, slots := never, g.cellStates(w)
		for i, spec := range g.layout.Specs {
			if spec.TTL == 0 || int(spec.Clock) != clock || slots[i] == nil {
				continue
			}
			next := spec.Expire(slots[i], now)
			g.windows.Journals.MarkCollectionForRewrite(w.number, i)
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
			g.expiryCursor, paused = k+1, g.op.ShouldPause()
			return !g.op.Failed() && !paused
		})
		if g.evictExcess(); paused { // evict even though keys were only removed, because their tombstones use memory
			return
		}
		if g.expiryCursor = 0; g.op.ShouldPause() {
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
	for open := g.windows.OpenWindows(k); len(open) > 0 && !g.op.Failed(); open = g.windows.OpenWindows(k) {
		c.k = k
		g.setCurrentWindow(g.windows.At(open[0]))
		g.setEffectiveWindowEnd(c.w)
		g.expireWindow(c.w)
	}
}

// watermarkAdvanceProgress implements InterruptHooks.Progress.
func (g *keyedOp) watermarkAdvanceProgress() (engine.PartialWatermarkAdvance, bool) {
	return g.op.UniformWatermarkProgress(g.watermark), true
}

func (g *keyedOp) suspendForBarrier(engine.PartialWatermarkAdvance) {
	g.justRestored, g.now = false, max(g.now, g.op.ProcessingTime())
}

func (g *keyedOp) receiveAheadOfBarrier(port int, batch any) bool {
	g.now, g.inputEnded = max(g.now, g.op.ProcessingTime()), g.op.FirstInputWatermark() >= g.lifetime.Expiry(model.GlobalWindow)
	return keywindows.CatchUpAndReceive(g, g.op, g.keys, &g.windows.Lists, &g.watermark, port, batch)
}

// canRaiseTargetWatermark reports whether the operator, while interrupted in advancing to one watermark (from), may
// switch to a higher one (to). The switch must not cross the end of the global window, because timers would then see
// the end of the input too early.
func (g *keyedOp) canRaiseTargetWatermark(from, to model.Timestamp) bool {
	end := g.lifetime.Expiry(model.GlobalWindow)
	return from >= end || to < end
}

// WakeupTime implements [keywindows.WakeupScheduler].
func (g *keyedOp) WakeupTime(k backend.Entry, window model.Window, clock int) model.Timestamp {
	if w := g.windows.find(k, window); w != nil {
		return w.nextWakeup(clock)
	}
	return never
}

func (g *keyedOp) RunWakeup(due timequeue.Entry[backend.Entry], clock int) {
	w := g.windows.find(due.Payload, due.Window)
	if due.Seq = w.eventQueueSeq; clock == backend.ProcessingTime {
		due.Seq = w.readTimersAndTTLs().processingQueueSeq
	}
	g.processDueWindow(&due, binding.Clock(clock))
}
