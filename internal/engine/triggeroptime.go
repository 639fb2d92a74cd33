package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file advances triggerOp in event time and processing time.

// Advance implements [Receiver]. It processes every window that is due at or before watermark.
func (g *triggerOp) Advance(port int, watermark model.Timestamp) {
	for !g.op.Failed() {
		loadDueKeys(&g.eventTimeQueue, g.keys, backend.EventTime, watermark)
		due, ok := g.eventTimeQueue.popDue(watermark)
		if !ok {
			break
		}
		g.watermark = max(g.watermark, min(due.at, watermark))
		g.processWakeup(due, false)
		if g.evictExcess(); g.op.shouldPause() {
			return
		}
	}
	g.watermark = watermark
}

// AdvanceProcessingTime implements [Receiver]. It processes every window that is due at or before now.
func (g *triggerOp) AdvanceProcessingTime(now model.Timestamp) {
	for !g.op.Failed() {
		loadDueKeys(&g.processingTimeQueue, g.keys, backend.ProcessingTime, now)
		due, ok := g.processingTimeQueue.popDue(now)
		if !ok {
			break
		}
		g.now = max(g.now, due.at)
		g.processWakeup(due, true)
		if g.evictExcess(); g.op.shouldPause() {
			return
		}
	}
	g.now = now
}

// NextProcessingTime implements [Receiver].
func (g *triggerOp) NextProcessingTime() model.Timestamp {
	return min(g.processingTimeQueue.earliestTime(), g.keys.NextDue(backend.ProcessingTime))
}

// NextWatermark implements [Receiver].
func (g *triggerOp) NextWatermark() model.Timestamp {
	return min(g.eventTimeQueue.earliestTime(), g.keys.NextDue(backend.EventTime))
}

// processWakeup evaluates the trigger of the queue entry's window, or of the window that it was merged into. It skips
// stale entries.
func (g *triggerOp) processWakeup(due queueEntry[backend.Entry], processing bool) {
	lo, hi := g.windows.mergeCandidates(due.payload, due.window)
	for i := hi - 1; i >= lo; i-- { // backwards, because reevaluateTrigger may remove the window
		o := g.windows.windowAt(due.payload, i)
		at := &o.eventWakeup
		if processing {
			at = &o.processingWakeup
		}
		if *at != due.at || !containsWindow(o.window, due.window) {
			continue
		}
		g.keys.MarkDirty(due.payload)
		g.windows.journals.markWindowModified(due.payload, o.acc)
		*at = never
		if next := g.nextEvaluationTime(o); !processing && next > g.watermark {
			o.eventWakeup = next
			g.eventTimeQueue.add(o.eventWakeup, o.window, due.payload)
			continue
		}
		last := len(g.windows.openWindows(due.payload)) == 1
		g.reevaluateTrigger(due.payload, i)
		if last || g.op.Failed() {
			return // the key may have been removed
		}
	}
}

// watermarkAdvanceProgress implements [interruptibleReceiver].
func (g *triggerOp) watermarkAdvanceProgress() (PartialWatermarkAdvance, bool) {
	return g.op.uniformWatermarkProgress(g.watermark), true
}

func (g *triggerOp) suspendForBarrier(PartialWatermarkAdvance) {
	g.justRestored, g.now = false, max(g.now, g.op.task.now)
}

func (g *triggerOp) receiveAheadOfBarrier(port int, batch any) bool {
	g.now = max(g.now, g.op.task.now)
	return perKeyWatermarkAdvancer{g, g.op, g.keys, &g.windows.windowLists, &g.watermark}.receive(port, batch)
}

// wakeupTime implements [wakeupScheduler].
func (g *triggerOp) wakeupTime(k backend.Entry, w model.Window, clock int) model.Timestamp {
	switch i, found := g.windows.search(k, w); {
	case !found:
		return never
	case clock == backend.EventTime:
		return g.windows.windowAt(k, i).eventWakeup
	default:
		return g.windows.windowAt(k, i).processingWakeup
	}
}

func (g *triggerOp) runWakeup(due queueEntry[backend.Entry], clock int) {
	g.processWakeup(due, clock == backend.ProcessingTime)
}
