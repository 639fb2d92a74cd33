package dofn

import (
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// rewindClock implements Hooks.RewindClock.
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
		for _, n := range g.windows.OpenWindows(k) {
			g.rewindWindow(g.windows.At(n), offset)
		}
	})
	g.wakeupQueues[clock].Retain(func(e *timequeue.QueuedKey) bool {
		e.At = engine.ShiftBack(e.At, offset) // preserves the order
		return true
	})
}

// rewindWindow shifts back the processing times stored in a window.
func (g *keyedOp) rewindWindow(w *keyedWindow, offset time.Duration) {
	const clock = binding.ProcessingTime
	rewind := func(t *model.Timestamp) { *t = engine.ShiftBack(*t, offset) }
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
