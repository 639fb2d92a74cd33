package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// This file corrects the processing times in state that was saved while the clock was ahead. Such times are usually
// an arrival time plus a delay, so shifting each back by the clock error preserves the delay.

// minClockRewind is the smallest clock error that is corrected. Smaller adjustments are frequent, and each
// correction visits every key.
const minClockRewind = time.Second

// A clockRewinder is a Receiver whose state contains processing times.
type clockRewinder interface {
	// rewindClock sets the processing time to now and shifts stored processing times back by the given duration.
	rewindClock(now model.Timestamp, by time.Duration)
}

// RewindClock sets the processing time back to now, given that the clock was ahead by offset when the
// state was saved. It must be called after Restore and before AdvanceProcessingTime.
func (t *Task) RewindClock(now model.Timestamp, offset time.Duration) {
	if offset < minClockRewind || t.err != nil {
		return
	}
	defer t.recover()
	t.now = now - 1 // so that AdvanceProcessingTime(now) takes effect
	if r, ok := t.receiver.(clockRewinder); ok {
		r.rewindClock(t.now, offset)
	}
}

// shiftBack returns t minus offset. Sentinel timestamps are unchanged.
func shiftBack(t model.Timestamp, offset time.Duration) model.Timestamp {
	if t <= model.MinTimestamp || t >= model.MaxTimestamp {
		return t
	}
	return t.Add(-offset)
}

// mayStoreProcessingTime reports whether a trigger's state may contain a processing time.
func mayStoreProcessingTime(t model.Trigger) bool {
	switch t.(type) {
	case triggers.Default, triggers.Never, triggers.Always, triggers.AfterCount:
		return false
	case triggers.Repeatedly, triggers.AfterAll, triggers.AfterAny, triggers.AfterEach, triggers.OrFinally, triggers.AfterWatermark:
		return slices.ContainsFunc(t.Subtriggers(), mayStoreProcessingTime)
	}
	return true
}

// rewindClock implements [clockRewinder].
func (g *triggerOp) rewindClock(now model.Timestamp, offset time.Duration) {
	if !mayStoreProcessingTime(g.ctx.Trigger()) {
		return
	}
	g.now, g.processingTimeQueue = now, keyQueue{}
	g.keys.UpdateAll(func(k backend.Entry) {
		for _, n := range g.windows.openWindows(k) {
			o := g.windows.at(n)
			g.rewindTriggers(g.triggerContext(o), offset)
			if o.processingWakeup < never { // make the trigger recompute its wakeup
				o.processingWakeup = model.MinTimestamp
			}
		}
	})
	g.wakeups = model.Wakeups{}
	g.keys.Each(func(k backend.Entry) bool {
		for _, n := range g.windows.openWindows(k) {
			if o := g.windows.at(n); o.processingWakeup < never {
				g.processingTimeQueue.add(o.processingWakeup, o.window, k)
			}
		}
		return true
	})
}

// rewindTriggers shifts back the processing times stored by a trigger and its subtriggers.
func (g *triggerOp) rewindTriggers(c *model.TriggerContext, offset time.Duration) {
	cell := c.Cell()
	if !cell.Finished && g.hasDeadlineAt(c, cell.At) {
		cell.At = shiftBack(cell.At, offset)
		if t, ok := c.Trigger().(triggers.AfterProcessingTime); ok && t.Align > 0 {
			count := cell.Count // restart the delay, because the shifted time is no longer a multiple of Align
			cell.Count = 0
			t.OnElement(c)
			cell.Count = count
		}
	}
	for i := range c.Trigger().Subtriggers() {
		g.rewindTriggers(c.Sub(i), offset)
	}
}

// hasDeadlineAt reports whether the trigger has a processing-time deadline at the given time. Because trigger state is
// opaque, hasDeadlineAt evaluates the trigger at the minimum processing time and checks the time at which the trigger
// asks to be evaluated again.
func (g *triggerOp) hasDeadlineAt(c *model.TriggerContext, at model.Timestamp) bool {
	if at == 0 {
		return false
	}
	now := c.Now
	c.Now, g.wakeups = model.MinTimestamp, model.Wakeups{}
	c.Trigger().ShouldFire(c)
	c.Now = now
	return g.wakeups.HasProcessing && g.wakeups.ProcessingTime == at
}

// rewindClock implements [clockRewinder].
func (g *keyedOp) rewindClock(now model.Timestamp, offset time.Duration) {
	const clock = binding.ProcessingTime
	g.now = now
	timed := g.hasTTL[clock]
	for _, t := range g.layout.Timers {
		timed = timed || t.Clock == clock
	}
	if !timed {
		return
	}
	g.keys.UpdateAll(func(k backend.Entry) {
		for _, n := range g.windows.openWindows(k) {
			g.rewindWindow(g.windows.at(n), offset)
		}
	})
	g.wakeupQueues[clock].retain(func(e *queuedKey) bool {
		e.at = shiftBack(e.at, offset) // preserves the order
		return true
	})
}

// rewindWindow shifts back the processing times stored in a window.
func (g *keyedOp) rewindWindow(w *keyedWindow, offset time.Duration) {
	const clock = binding.ProcessingTime
	rewind := func(t *model.Timestamp) { *t = shiftBack(*t, offset) }
	if w.timerState != nil {
		rewind(&w.timerState.processingWakeup)
		rewind(&w.timerState.nextTTLExpiry[clock])
		for i := range w.timerState.timers[clock].items {
			rewind(&w.timerState.timers[clock].items[i].at)
		}
	}
	slots := g.cellStates(w)
	for i, spec := range g.layout.Specs {
		if s, ok := slots[i].(binding.ExpiringCellState); ok && spec.Expires() && spec.Clock == clock {
			s.EachExpiry(rewind)
		}
	}
}
