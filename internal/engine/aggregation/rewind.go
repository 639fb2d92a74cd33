package aggregation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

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

// rewindClock implements Hooks.RewindClock.
func (g *triggerOp) rewindClock(now model.Timestamp, offset time.Duration) {
	if !mayStoreProcessingTime(g.ctx.Trigger()) {
		return
	}
	g.now, g.processingTimeQueue = now, timequeue.KeyQueue{}
	g.keys.UpdateAll(func(k backend.Entry) {
		for _, n := range g.windows.OpenWindows(k) {
			o := g.windows.At(n)
			g.rewindTriggers(g.triggerContext(o), offset)
			if o.processingWakeup < never { // make the trigger recompute its wakeup
				o.processingWakeup = model.MinTimestamp
			}
		}
	})
	g.wakeups = model.Wakeups{}
	g.keys.Each(func(k backend.Entry) bool {
		for _, n := range g.windows.OpenWindows(k) {
			if o := g.windows.At(n); o.processingWakeup < never {
				g.processingTimeQueue.Add(o.processingWakeup, o.window, k)
			}
		}
		return true
	})
}

// rewindTriggers shifts back the processing times stored by a trigger and its subtriggers.
func (g *triggerOp) rewindTriggers(c *model.TriggerContext, offset time.Duration) {
	cell := c.Cell()
	if !cell.Finished && g.hasDeadlineAt(c, cell.At) {
		cell.At = engine.ShiftBack(cell.At, offset)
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
