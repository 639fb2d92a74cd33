package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file advances triggerOp in event time and processing time.

// Advance implements [engine.Receiver]. It processes every window that is due at or before watermark.
func (g *triggerOp) Advance(port int, watermark model.Timestamp) {
	for !g.op.Failed() {
		timequeue.LoadDueKeys(&g.eventTimeQueue, g.keys, backend.EventTime, watermark)
		due, ok := g.eventTimeQueue.PopDue(watermark)
		if !ok {
			break
		}
		g.watermark = max(g.watermark, min(due.At, watermark))
		g.processWakeup(due, false)
		if g.evictExcess(); g.op.ShouldPause() {
			return
		}
	}
	g.watermark = watermark
}

// AdvanceProcessingTime implements [engine.Receiver]. It processes every window that is due at or before now.
func (g *triggerOp) AdvanceProcessingTime(now model.Timestamp) {
	for !g.op.Failed() {
		timequeue.LoadDueKeys(&g.processingTimeQueue, g.keys, backend.ProcessingTime, now)
		due, ok := g.processingTimeQueue.PopDue(now)
		if !ok {
			break
		}
		g.now = max(g.now, due.At)
		g.processWakeup(due, true)
		if g.evictExcess(); g.op.ShouldPause() {
			return
		}
	}
	g.now = now
}

// NextProcessingTime implements [engine.Receiver].
func (g *triggerOp) NextProcessingTime() model.Timestamp {
	return min(g.processingTimeQueue.EarliestTime(), g.keys.NextDue(backend.ProcessingTime))
}

// NextWatermark implements [engine.Receiver].
func (g *triggerOp) NextWatermark() model.Timestamp {
	return min(g.eventTimeQueue.EarliestTime(), g.keys.NextDue(backend.EventTime))
}

// processWakeup evaluates the trigger of the queue entry's window, or of the window that it was merged into. It skips
// stale entries.
func (g *triggerOp) processWakeup(due timequeue.Entry[backend.Entry], processing bool) {
	lo, hi := g.windows.MergeCandidates(due.Payload, due.Window)
	for i := hi - 1; i >= lo; i-- { // backwards, because reevaluateTrigger may remove the window
		o := g.windows.windowAt(due.Payload, i)
		at := &o.eventWakeup
		if processing {
			at = &o.processingWakeup
		}
		if *at != due.At || !keywindows.ContainsWindow(o.window, due.Window) {
			continue
		}
		g.keys.MarkDirty(due.Payload)
		g.windows.Journals.MarkWindowModified(due.Payload, o.acc)
		*at = never
		if next := g.nextEvaluationTime(o); !processing && next > g.watermark {
			o.eventWakeup = next
			g.eventTimeQueue.Add(o.eventWakeup, o.window, due.Payload)
			continue
		}
		last := len(g.windows.OpenWindows(due.Payload)) == 1
		g.reevaluateTrigger(due.Payload, i)
		if last || g.op.Failed() {
			return // the key may have been removed
		}
	}
}

// watermarkAdvanceProgress implements InterruptHooks.Progress.
func (g *triggerOp) watermarkAdvanceProgress() (engine.PartialWatermarkAdvance, bool) {
	return g.op.UniformWatermarkProgress(g.watermark), true
}

func (g *triggerOp) suspendForBarrier(engine.PartialWatermarkAdvance) {
	g.justRestored, g.now = false, max(g.now, g.op.ProcessingTime())
}

func (g *triggerOp) receiveAheadOfBarrier(port int, batch any) bool {
	g.now = max(g.now, g.op.ProcessingTime())
	return keywindows.CatchUpAndReceive(g, g.op, g.keys, &g.windows.Lists, &g.watermark, port, batch)
}

// WakeupTime implements [keywindows.WakeupScheduler].
func (g *triggerOp) WakeupTime(k backend.Entry, w model.Window, clock int) model.Timestamp {
	switch i, found := g.windows.Search(k, w); {
	case !found:
		return never
	case clock == backend.EventTime:
		return g.windows.windowAt(k, i).eventWakeup
	default:
		return g.windows.windowAt(k, i).processingWakeup
	}
}

func (g *triggerOp) RunWakeup(due timequeue.Entry[backend.Entry], clock int) {
	g.processWakeup(due, clock == backend.ProcessingTime)
}
