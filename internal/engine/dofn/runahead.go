package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// maxWakeupsAhead bounds the work for one key, within which the task cannot pause.
const maxWakeupsAhead = 1 << 12

// RunKeysAhead lets the keyed operator of op fire a key's later timers before the earlier ones of other keys, if memory is
// short. In strict order of time, it would load a large key again for each of its timers. It must have no side inputs.
func RunKeysAhead(op *engine.Op) { op.Owner.(*keyedOp).runsKeysAhead = true }

// runAhead fires the further timers of the key and window of a wakeup that has just been processed.
func (g *keyedOp) runAhead(due timequeue.Entry[backend.Entry], watermark model.Timestamp) {
	if store := g.op.Store(); store == nil || !store.IsNearlyFull() {
		return
	}

	// The other keys have not passed the operator's watermark.
	progress := g.watermark
	for n := 0; n < maxWakeupsAhead && g.keys.Has(due.Payload) && !g.op.Failed(); n++ {
		due.At = g.WakeupTime(due.Payload, due.Window, backend.EventTime)
		if due.At > watermark {
			break
		}
		g.watermark = max(g.watermark, due.At)
		g.RunWakeup(due, backend.EventTime)
		g.op.AddToStepWork(1)
	}
	g.watermark = progress
}
