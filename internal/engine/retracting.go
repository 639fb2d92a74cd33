package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file implements retracting mode for triggerOp. A pane and the retractions that precede it form one atomic update. A
// pane identical to the previous one is suppressed, which saves downstream work.

// An emittedPane is a pane retained so that it can be retracted later.
type emittedPane struct {
	meta     model.Meta
	contents any
}

// replacePanes retracts o's previous panes and emits a new one. If the window is empty, it emits only the retractions.
func (g *triggerOp) replacePanes(k backend.Entry, o *openWindow, last bool) {
	if x, ok := o.index.(*joinIndex); ok {
		if !last && !g.isNextPaneOnTime(o) && o.netCount > 0 {
			x.emitChanges()
			return
		}
		o.dropIndex() // a consumer may select the on-time or last pane, so it must hold all results
	}
	var paneValue any
	at := g.replacementPaneTimestamp(o)
	if o.netCount > 0 {
		g.meta = model.Meta{Timestamp: at, Window: o.window}
		g.op.Enter(&g.meta, &g.currentFiringKey)
		paneValue = g.acc.out.buildPane(g.keys.Keys, k, g.accs, o.acc, g.sparePane)
		if g.sparePane = nil; g.equalsLastPane(o, paneValue) {
			g.sparePane = paneValue
			o.newElements, o.hasOnTimeElement, o.paneTime = 0, false, never
			return
		}
	}
	pane := g.nextPane(o, last)
	if !g.windowsShareAtomicUpdate {
		g.op.task.beginUpdate(at)
	}
	g.retractPanes(o)
	g.beginPane(o, pane)
	if paneValue != nil {
		g.meta.Timestamp = at
		g.op.Counts.Panes++
		o.panesToRetract = append(o.panesToRetract, emittedPane{g.meta, paneValue})
		g.acc.out.emitPane(&g.meta, paneValue)
	}
	if !g.windowsShareAtomicUpdate {
		g.op.task.endUpdate() // not deferred: after a panic, the update is incomplete
	}
}

// replacementPaneTimestamp returns the timestamp of the next pane of window o. In the global window, each pane replaces
// the previous one, so pane timestamps must not decrease even if the new pane's elements are older. Otherwise a table's
// changelog would move backward in time.
func (g *triggerOp) replacementPaneTimestamp(o *openWindow) model.Timestamp {
	at := g.paneTimestamp(o)
	if n := len(o.panesToRetract); n > 0 && g.hasAscendingPanes(o) {
		at = max(at, o.panesToRetract[n-1].meta.Timestamp)
	}
	return at
}

func (g *triggerOp) hasAscendingPanes(o *openWindow) bool {
	return o.window == model.GlobalWindow && g.lifetime.Timestamps == model.Latest
}

// retractPanes emits retractions for all of o's retained panes.
func (g *triggerOp) retractPanes(o *openWindow) {
	for _, s := range o.panesToRetract {
		g.meta = s.meta
		g.meta.Pane.Retraction = true
		g.op.Enter(&g.meta, &g.currentFiringKey)
		g.acc.out.emitPane(&g.meta, s.contents)
		g.sparePane = s.contents
	}
	clear(o.panesToRetract)
	o.panesToRetract = o.panesToRetract[:0]
}

// isUpdatingTableWindow reports whether o represents a table row, which is fully described by its last pane. A pane with unchanged
// content is then redundant whatever its timestamp, and no final pane is needed at the end of the input.
func (g *triggerOp) isUpdatingTableWindow(o *openWindow) bool {
	return g.windowsAreTableRows && o.window == model.GlobalWindow
}

// isReclaimable reports whether o is a global window that can be removed because it is equivalent to a newly created
// window. That is the case if the window is empty, has no panes to retract, and has a trigger that resets after firing.
// A window whose elements were all retracted counts as empty, unless the trigger is still scheduled to fire for those
// elements. The caller must have just evaluated the trigger.
func (g *triggerOp) isReclaimable(o *openWindow) bool {
	return o.window == model.GlobalWindow && o.netCount == 0 && len(o.emittedPanes()) == 0 && (g.windowsAreTableRows || g.triggerResets && (o.newElements == 0 || !g.hasWakeupBeforeEnd(o)))
}

// hasWakeupBeforeEnd reports whether the last trigger evaluation requested a wakeup before the end of o.
func (g *triggerOp) hasWakeupBeforeEnd(o *openWindow) bool {
	w := &g.wakeups
	return w.HasProcessing || w.HasEvent && w.EventTime < o.window.End
}

// emitsUnchangedPanes reports whether the strategy requires on-time or final panes even if they repeat the previous
// pane.
func (l *windowLifetime) emitsUnchangedPanes() bool {
	return l.OnTime == model.FireAlways || l.Closing == model.FireAlways
}

// equalsLastPane reports whether the given pane contents equal those of o's last pane.
func (g *triggerOp) equalsLastPane(o *openWindow, what any) bool {
	if len(o.panesToRetract) != 1 || g.paneCoder == nil || g.lifetime.emitsUnchangedPanes() {
		return false
	}
	s := &o.panesToRetract[0]
	if s.meta.Window != o.window || s.meta.Timestamp != g.meta.Timestamp && !g.isUpdatingTableWindow(o) {
		return false
	}
	return g.haveEqualContents(what, s.contents)
}

// haveEqualContents reports whether the contents of two panes have the same encoding.
func (g *triggerOp) haveEqualContents(a, b any) bool {
	equal, _ := g.paneCoder.Equal(g.acc.paneCodec.storedForm(a), g.acc.paneCodec.storedForm(b))
	return equal
}

// hasChanges reports whether o has anything to emit: new elements since its last pane, or unretracted panes of
// windows merged into it.
func (o *openWindow) hasChanges() bool {
	return o.newElements > 0 || len(o.panesToRetract) > 0 && o.hasMergedPanes()
}

func (o *openWindow) hasMergedPanes() bool {
	return slices.ContainsFunc(o.panesToRetract, func(s emittedPane) bool { return s.meta.Window != o.window })
}
