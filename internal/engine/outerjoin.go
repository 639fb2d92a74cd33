package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file keeps the early panes of outer joins from emitting unmatched values whose match may still arrive.

// hasUnmatchedJoinValues reports whether an early pane of window o would contain outer join values that have no match
// yet. Such values are deferred to the next pane. The result is always false for the global window, whose panes
// represent the current row of a table.
func (g *triggerOp) hasUnmatchedJoinValues(o *openWindow) bool {
	return g.acc.hasUnmatched != nil && o.hasAccumulator && o.window.End > g.watermark && o.window != model.GlobalWindow && g.acc.hasUnmatched(g.accs, o.acc)
}

// retractWithoutReplacement retracts the panes that window o has emitted, without emitting a new pane.
func (g *triggerOp) retractWithoutReplacement(k backend.Entry, o *openWindow) {
	if len(o.panesToRetract) == 0 {
		return
	}
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	if !g.windowsShareAtomicUpdate {
		g.op.task.beginUpdate(model.MinTimestamp)
	}
	g.retractPanes(o)
	if !g.windowsShareAtomicUpdate {
		g.op.task.endUpdate()
	}
}
