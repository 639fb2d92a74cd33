package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Hooks implements [engine.Receiver].
func (g *keyedOp) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:         g.rebuildAfterRestore,
		EvictExcess:     g.evictExcess,
		OutputKey:       g.currentOutputKey,
		RewindClock:     g.rewindClock,
		MayPauseInBatch: func(int) bool { return true },
		Interrupt: &engine.InterruptHooks{
			Progress:          g.watermarkAdvanceProgress,
			Suspend:           g.suspendForBarrier,
			Receive:           g.receiveAheadOfBarrier,
			CanRaiseWatermark: g.canRaiseTargetWatermark,
		},
		RestoresMidAdvance: true,
		IsLoading:          g.isLoadingByTimers,
		HasWaitingElements: g.isLoadingByTimers,
		ReplayKey:          g.replayKey,
		ReplayTable:        g.keys,
		HoldCause:          g.holdCause,
	}
}

func (g *keyedOp) currentOutputKey() (backend.Keys, backend.Entry) { return g.keys.Keys, g.call.k }

func (g *keyedOp) holdCause() engine.HoldCause {
	if g.Hold() != g.holds.EarliestTime() || len(g.holds.Items) == 0 {
		return engine.HoldCause{Kind: engine.HoldByTimer}
	}
	first := &g.holds.Items[0]
	h := g.op.HoldByKey(engine.HoldByTimer, g.keys.Keys, first.Payload.k, first.Window)
	h.Timer = g.layout.Timers[first.Payload.declarationIndex].Name
	h.ByClock = first.Payload.clock == backend.ProcessingTime
	if w := g.windows.find(first.Payload.k, first.Window); w != nil {
		timers := &w.readTimersAndTTLs().timers[first.Payload.clock]
		h.Due = timers.items[timers.find(first.Payload.declarationIndex, first.Payload.tag)].at
	}
	return h
}

// Hooks implements [engine.Receiver].
func (o *keyedSidesOp) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:             o.rebuildAfterRestore,
		RewindClock:         o.keyed.rewindClock,
		CheckpointWatermark: func() model.Timestamp { return o.keyed.watermark },
		EvictExcess:         o.evictExcess,
		OutputKey:           o.keyed.currentOutputKey,
		MayPauseInBatch:     o.mayPauseInBatch,
		RestoresMidAdvance:  true, // an upgrade may have added the side inputs
		Loaded:              o.Loaded,
		Reloading:           o.sides.Reloading,
		IsLoading:           o.sides.IsLoading,
		HasWaitingElements:  o.sides.HasWaitingElements,
		HoldCause:           o.holdCause,
	}
}

// mayPauseInBatch is false if the operator may also process the elements of other batches.
func (o *keyedSidesOp) mayPauseInBatch(port int) bool { return port == 0 && !o.keyed.justRestored }

func (o *keyedSidesOp) holdCause() engine.HoldCause {
	if o.Hold() < o.keyed.Hold() {
		return engine.HoldCause{Kind: engine.HoldBySideInput}
	}
	return o.keyed.holdCause()
}
