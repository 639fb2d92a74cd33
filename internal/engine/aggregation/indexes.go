package aggregation

import (
	"math"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file gives the windows of triggerOp the indexes of package tables. An index is built at the first change after its
// window has grown, or has been loaded, merged with other values or split.

// useIndexes makes g index the windows whose accumulators are lists.
func (g *triggerOp) useIndexes() {
	g.join = g.acc.join
	retractsFromFixedWindows := g.lifetime.Panes == model.Retracting && g.windows.MergingFn == nil
	if g.acc.trees != nil || retractsFromFixedWindows {
		g.indexer = g.acc.newIndexer(g.op, g.keys, g.paneCoder)
	}
}

func (g *triggerOp) groupOf(k backend.Entry, o *openWindow) tables.Group {
	return tables.Group{Key: g.keys.Keys.Key(k), Acc: g.accs.Value(o.acc)}
}

// prepareIndex gives key k's window o an index if it needs one before it receives n elements, and reports whether it has one.
// The operator must have an indexer.
func (g *triggerOp) prepareIndex(k backend.Entry, o *openWindow, n int64) bool {
	if o.index != nil {
		return true
	}
	group := g.groupOf(k, o)
	arrival := tables.Arrival{Port: g.port, IsRetraction: n < 0, Earlier: o.newElements - max(n, -n), HasFired: o.paneCount > 0}
	if !g.indexer.Wants(group, arrival) || g.mayDeferUnmatched(o) {
		return false
	}

	cursor := g.op.Cursor()
	g.enterWindow(k, o, o.window.MaxTimestamp())
	g.windows.ensureMutableFiringState(o)
	o.index, o.panesToRetract = g.indexer.New(group, arrival, o.panesToRetract)
	g.op.RestoreCursor(cursor)
	return true
}

// enterWindow records that user code is about to run for key k's window o.
func (g *triggerOp) enterWindow(k backend.Entry, o *openWindow, at model.Timestamp) {
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	g.meta = model.Meta{Timestamp: at, Window: o.window}
	g.op.Enter(&g.meta, &g.currentFiringKey)
}

func (g *triggerOp) addToIndex(k backend.Entry, o *openWindow) { o.index.Add(g.groupOf(k, o), g.port) }

func (g *triggerOp) removeFromIndex(k backend.Entry, o *openWindow, v any) {
	if !o.index.Remove(g.groupOf(k, o), g.port, v) {
		countUnmatchedValue(g.op)
	}
	if !o.index.IsWorthKeeping() {
		g.dropIndex(o)
	}
}

// compactValues must be called before other code than the index reads the accumulator of o.
func (g *triggerOp) compactValues(o *openWindow) {
	if o.index != nil {
		o.index.Compact(tables.Group{Acc: g.accs.Value(o.acc)})
	}
}

// dropIndex undoes the effects of the index on its window, which can then do without it.
func (g *triggerOp) dropIndex(o *openWindow) {
	if o.index == nil {
		return
	}
	g.compactValues(o)
	o.panesToRetract = g.emittedPanes(o)
	o.index.Discard()
	o.index = nil
}

// prepareIndexForPane lets the result of o be computed from its accumulator.
func (g *triggerOp) prepareIndexForPane(o *openWindow) {
	if g.acc.trees != nil {
		g.acc.trees.Firing, _ = o.index.(*tables.Tree)
	} else if _, isList := o.index.(*tables.ListIndex); isList {
		g.dropIndex(o)
	}
}

// emittedPanes returns the results that o may have to retract.
func (g *triggerOp) emittedPanes(o *openWindow) []tables.Pane {
	x, isJoin := o.index.(*tables.JoinIndex)
	switch {
	case !isJoin:
		return o.panesToRetract
	case g.hasAscendingPanes(o):
		return x.WithLatest(x.WithPanes(o.panesToRetract), o.paneCount)
	}
	return x.WithPanes(o.panesToRetract)
}

// emitJoinChanges emits the next pane of key k's window o as its difference from the earlier panes.
func (g *triggerOp) emitJoinChanges(k backend.Entry, o *openWindow, x *tables.JoinIndex) {
	at := g.paneTimestamp(o)
	if g.hasAscendingPanes(o) {
		at = max(at, x.Latest)
	}
	g.enterWindow(k, o, at)
	hasChanges := x.Join(g.groupOf(k, o), func(emittedAt model.Timestamp) bool { return emittedAt != at && !g.isTableRow(o) })

	if hasChanges || len(o.panesToRetract) > 0 {
		pane := g.nextPane(o, false)
		g.beginUpdate(at)
		g.retractPanes(o)
		x.NextPart(math.MaxInt) // the panes of a window are always atomic
		x.RetractStale(&g.meta)
		g.beginPane(o, pane)
		g.meta.Timestamp = at
		if x.EmitFresh(&g.meta) {
			g.op.Counts.Panes++
		}
		g.endUpdate()
	} else {
		o.forgetNewElements()
	}

	if x.IsOversized() {
		g.dropIndex(o)
	}
}
