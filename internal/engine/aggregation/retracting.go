package aggregation

import (
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file implements retracting mode for triggerOp. A pane and the retractions that precede it form one atomic update. A
// pane identical to the previous one is suppressed, which saves downstream work.

// replacePanes retracts o's previous panes and emits a new one. If the window is empty, it emits only the retractions.
func (g *triggerOp) replacePanes(k backend.Entry, o *openWindow, last bool) {
	if x, ok := o.index.(*tables.JoinIndex); ok {
		if !last && !g.isNextPaneOnTime(o) && o.netCount > 0 {
			g.emitJoinChanges(k, o, x)
			return
		}
		g.dropIndex(o) // a consumer may select the on-time or last pane, so it must hold all results
	}

	var paneValue any
	at := g.replacementPaneTimestamp(o)
	if o.netCount > 0 {
		g.enterWindow(k, o, at)
		paneValue = g.acc.out.buildPane(g.keys.Keys, k, g.accs, o.acc, g.sparePane)
		g.sparePane = nil
		if g.equalsLastPane(o, paneValue) {
			g.sparePane = paneValue
			o.forgetNewElements()
			return
		}
	}

	pane := g.nextPane(o, last)
	g.beginUpdate(at)
	g.retractPanes(o)
	g.beginPane(o, pane)
	if paneValue != nil {
		g.meta.Timestamp = at
		g.op.Counts.Panes++
		o.panesToRetract = append(o.panesToRetract, tables.Pane{Meta: g.meta, Contents: paneValue})
		g.acc.out.emitPane(&g.meta, paneValue)
	}
	g.endUpdate() // not deferred: after a panic, the update is incomplete
}

// beginUpdate starts the atomic update of one window, unless all windows share one.
func (g *triggerOp) beginUpdate(at model.Timestamp) {
	if !g.windowsShareAtomicUpdate {
		g.op.BeginUpdate(at)
	}
}

func (g *triggerOp) endUpdate() {
	if !g.windowsShareAtomicUpdate {
		g.op.EndUpdate()
	}
}

// forgetNewElements records that the elements since the last pane need no further one.
func (o *openWindow) forgetNewElements() {
	o.newElements = 0
	o.hasOnTimeElement = false
	o.paneTime = never
}

// replacementPaneTimestamp returns the timestamp of the next pane of window o. In the global window, each pane replaces
// the previous one, so pane timestamps must not decrease even if the new pane's elements are older. Otherwise a table's
// changelog would move backward in time.
func (g *triggerOp) replacementPaneTimestamp(o *openWindow) model.Timestamp {
	at := g.paneTimestamp(o)
	if n := len(o.panesToRetract); n > 0 && g.hasAscendingPanes(o) {
		at = max(at, o.panesToRetract[n-1].Meta.Timestamp)
	}
	return at
}

func (g *triggerOp) hasAscendingPanes(o *openWindow) bool {
	return o.window == model.GlobalWindow && g.lifetime.Timestamps == model.Latest
}

// retractPanes emits retractions for all of o's retained panes.
func (g *triggerOp) retractPanes(o *openWindow) {
	for _, s := range o.panesToRetract {
		g.meta = s.Meta
		g.meta.Pane.Retraction = true
		g.op.Enter(&g.meta, &g.currentFiringKey)
		g.acc.out.emitPane(&g.meta, s.Contents)
		g.sparePane = s.Contents
	}
	clear(o.panesToRetract)
	o.panesToRetract = o.panesToRetract[:0]
}

// isTableRow reports whether o is a global window of a custom WindowFn that must behave like a key of tableOp. Such a window
// omits an unchanged result whatever its timestamp, is removed with its last value, and never expires.
func (g *triggerOp) isTableRow(o *openWindow) bool {
	return g.replacesOnEachChange && o.window == model.GlobalWindow
}

// isReclaimable reports whether o is a global window that can be removed because it is equivalent to a newly created
// window. That is the case if the window is empty, has no panes to retract, and has a trigger that resets after firing.
// A window whose elements were all retracted counts as empty, unless the trigger is still scheduled to fire for those
// elements. The caller must have just evaluated the trigger.
func (g *triggerOp) isReclaimable(o *openWindow) bool {
	if o.window != model.GlobalWindow || o.netCount != 0 || len(g.emittedPanes(o)) > 0 {
		return false
	}
	return g.isTableRow(o) || g.triggerResets && (o.newElements == 0 || !g.hasWakeupBeforeEnd(o))
}

// hasWakeupBeforeEnd reports whether the last trigger evaluation requested a wakeup before the end of o.
func (g *triggerOp) hasWakeupBeforeEnd(o *openWindow) bool {
	w := &g.wakeups
	return w.HasProcessing || w.HasEvent && w.EventTime < o.window.End
}

// equalsLastPane reports whether the given pane contents equal those of o's last pane.
func (g *triggerOp) equalsLastPane(o *openWindow, what any) bool {
	if len(o.panesToRetract) != 1 || g.paneCoder == nil || g.lifetime.EmitsUnchangedPanes() {
		return false
	}
	s := &o.panesToRetract[0]
	if s.Meta.Window != o.window || s.Meta.Timestamp != g.meta.Timestamp && !g.isTableRow(o) {
		return false
	}
	return g.acc.paneCodec.equal(g.paneCoder, what, s.Contents)
}

// hasChanges reports whether o has anything to emit: new elements since its last pane, or unretracted panes of
// windows merged into it.
func (o *openWindow) hasChanges() bool {
	return o.newElements > 0 || len(o.panesToRetract) > 0 && o.hasMergedPanes()
}

func (o *openWindow) hasMergedPanes() bool {
	return slices.ContainsFunc(o.panesToRetract, func(s tables.Pane) bool { return s.Meta.Window != o.window })
}
