package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// OutliveInput keeps the state and the processing-time timers of the global window after the input has ended, and
// reports whether the runner supports that. The transform must then hold the watermark until it has cleared its state.
func OutliveInput(o *engine.Op) bool {
	g := o.Owner.(*keyedOp)
	g.outlivesInput = o.Config().EndsByWatermark
	return g.outlivesInput
}

// LoadsByTimers makes the task's initial load last until no timer of o holds the watermark.
func LoadsByTimers(o *engine.Op) { o.Owner.(*keyedOp).loadsByTimers = true }

func (g *keyedOp) isLoadingByTimers() bool { return g.loadsByTimers && g.Hold() < model.MaxTimestamp }
