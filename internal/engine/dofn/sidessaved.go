package dofn

import (
	"github.com/millrace/millrace/internal/engine/sideinput"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file connects keyedSidesOp to checkpoints and spilling. A [engine.Snapshot] has the watermark of the keyedOp, as it has without
// side inputs, so an upgrade can add or remove them.

// rebuildAfterRestore implements Hooks.Restore.
func (o *keyedSidesOp) rebuildAfterRestore(watermark, now model.Timestamp) {
	o.keyed.rebuildAfterRestore(watermark, now)
	o.sides.RebuildAfterRestore(watermark, now)
	o.inputWatermark = watermark
	o.hasBlockedTimer[backend.ProcessingTime] = o.keyed.NextProcessingTime() <= now
	if cell := o.pendingWatermark.Lookup(model.GlobalWindow); cell != nil {
		o.inputWatermark = max(watermark, cell.V.(*sideinput.Progress).Main)
		o.isBehind = true
	}
}

func (o *keyedSidesOp) evictExcess() {
	o.sides.EvictExcess()
	if o.keyed.keys.IsSpillable() {
		o.keyed.evictExcess()
		o.keyed.op.Store().AddSharedToResident()
	}
}
