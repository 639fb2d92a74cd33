package engine

import (
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file connects keyedSidesOp to checkpoints and spilling. A [Snapshot] has the watermark of the keyedOp, as it has without
// side inputs, so an upgrade can add or remove them.

// rebuildAfterRestore implements [restorableReceiver].
func (o *keyedSidesOp) rebuildAfterRestore(watermark, now model.Timestamp) {
	o.keyed.rebuildAfterRestore(watermark, now)
	o.sides.rebuildAfterRestore(watermark, now)
	o.inputWatermark = watermark
	o.hasBlockedTimer[backend.ProcessingTime] = o.keyed.NextProcessingTime() <= now
	if cell := o.pendingWatermark.Lookup(model.GlobalWindow); cell != nil {
		o.inputWatermark = max(watermark, cell.V.(*sideProgress).Main)
		o.isBehind = true
	}
}

// rewindClock implements [clockRewinder].
func (o *keyedSidesOp) rewindClock(now model.Timestamp, by time.Duration) {
	o.keyed.rewindClock(now, by)
}

// currentOutputKey implements [perKeyEmitter].
func (o *keyedSidesOp) currentOutputKey() (backend.Keys, backend.Entry) {
	return o.keyed.currentOutputKey()
}

func (o *keyedSidesOp) evictExcess() {
	o.sides.evictExcess()
	if o.keyed.keys.IsSpillable() {
		o.keyed.evictExcess()
		o.keyed.op.store().AddSharedToResident()
	}
}

// sideInputs returns the part of the task's receiver that keeps side inputs, or nil.
func (t *Task) sideInputs() *sideInputOp {
	switch r := t.receiver.(type) {
	case *sideInputOp:
		return r
	case *keyedSidesOp:
		return r.sides
	}
	return nil
}
