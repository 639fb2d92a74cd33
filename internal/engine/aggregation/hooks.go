package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Hooks implements [engine.Receiver].
func (g *alignedWindowOp) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:     g.rebuildAfterRestore,
		EvictExcess: g.evictExcess,
		OutputKey:   g.currentOutputKey,
		Rescale:     g.inheritWatermarks,
		Interrupt: &engine.InterruptHooks{
			Progress: g.watermarkAdvanceProgress,
			Suspend:  g.suspendForBarrier,
			Receive:  g.receiveAheadOfBarrier,
		},
		RestoresMidAdvance: true,
		RestoreProgress:    g.setKeyGroupWatermarks,
		DescribeDue:        g.describeDue,
	}
}

func (g *alignedWindowOp) currentOutputKey() (backend.Keys, backend.Entry) {
	return g.currentFiringKey.keys, g.currentFiringKey.k
}

func (g *alignedWindowOp) inheritWatermarks(watermarkOf func(group int) model.Timestamp) {
	if !g.anyWindowSharesSlices() { // only shared slices outlive a fired window and could make it fire again
		return
	}
	g.keyGroupWatermarks = make([]model.Timestamp, g.op.Config().KeyGroups)
	for group := range g.keyGroupWatermarks {
		g.keyGroupWatermarks[group] = watermarkOf(group)
	}
}

func (g *alignedWindowOp) describeDue(s engine.TaskStatus) engine.TaskStatus {
	s.Due = g.firingQueue.EarliestTime() // ignore expirations, which produce no output
	if len(g.firingQueue.Items) > 0 {
		s.Window = g.firingQueue.Items[0].Window
	}
	return s
}

// Hooks implements [engine.Receiver].
func (g *triggerOp) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:         g.rebuildAfterRestore,
		EvictExcess:     g.evictExcess,
		OutputKey:       g.currentOutputKey,
		RewindClock:     g.rewindClock,
		MayPauseInBatch: g.mayPauseInBatch,
		Interrupt: &engine.InterruptHooks{
			Progress: g.watermarkAdvanceProgress,
			Suspend:  g.suspendForBarrier,
			Receive:  g.receiveAheadOfBarrier,
		},
		RestoresMidAdvance: true,
		ReplayKey:          g.replayKey,
		ReplayTable:        g.keys,
		DescribeDue:        g.describeDue,
		HoldCause:          g.holdCause,
	}
}

func (g *triggerOp) currentOutputKey() (backend.Keys, backend.Entry) {
	return g.currentFiringKey.keys, g.currentFiringKey.k
}

// mayPauseInBatch is false with a sliceCombiner, which points into the batch.
func (g *triggerOp) mayPauseInBatch(int) bool { return g.slices == nil }

func (g *triggerOp) describeDue(s engine.TaskStatus) engine.TaskStatus {
	if len(g.eventTimeQueue.Items) > 0 && g.eventTimeQueue.Items[0].At == s.Due {
		s.Window = g.eventTimeQueue.Items[0].Window
	}
	return s
}

func (g *triggerOp) holdCause() engine.HoldCause {
	if g.Hold() != g.holds.EarliestTime() || len(g.holds.Items) == 0 {
		return engine.HoldCause{Kind: engine.HoldByPane}
	}
	first := &g.holds.Items[0]
	return g.op.HoldByKey(engine.HoldByPane, g.keys.Keys, first.Payload, first.Window)
}

// Hooks implements [engine.Receiver].
func (t *tableOp) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:         t.rebuildAfterRestore,
		EvictExcess:     t.evictExcess,
		OutputKey:       t.currentOutputKey,
		MayPauseInBatch: func(int) bool { return true },
		Loaded:          func(int) { t.emitDeferred() },
		ReplayKey:       t.replayKey,
		ReplayTable:     t.keys,
	}
}

func (t *tableOp) currentOutputKey() (backend.Keys, backend.Entry) {
	return t.currentFiringKey.keys, t.currentFiringKey.k
}
