package aggregation

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file finds, opens and merges the windows of triggerOp's keys. A window whose bounds change in a merge is a new
// window: its pane indexes restart at 0, and its trigger restarts from the merged trigger state. In retracting mode,
// its first pane retracts the panes of its source windows. That pane fires no later than the window's expiry, even
// without new elements.

// windowFor returns the index, in key k's window list, of the window that receives elements assigned to w. It opens and
// merges windows as needed. A negative n indicates a retraction; ok is false if the retracted element had been dropped.
func (g *triggerOp) windowFor(k backend.Entry, w model.Window, n int64) (i int, ok bool) {
	if n < 0 && g.windows.preMergeAccs != nil {
		return g.coveringWindow(k, w)
	}
	return g.findOrCreateWindow(k, w), true
}

// findOrCreateWindow finds or creates window w for key k, merging windows as needed. It returns the index of the window
// that contains w.
func (g *triggerOp) findOrCreateWindow(k backend.Entry, w model.Window) int {
	if n := g.windows.SingleWindow(k); n != 0 { // fast paths
		o := g.windows.At(n)
		if o.window == w {
			return 0
		}
		if g.usesSessionWindows && o.window.Overlaps(w) { // the merge result is known, so skip allocating a window for w
			if target := o.window.Span(w); target != o.window {
				g.windows.Journals.MarkWindowModified(k, n)
				g.ExtendWindow(n, target)
			}
			o.changedByMerge = true
			return 0
		}
	}
	i, found := g.windows.Search(k, w)
	if found {
		return i
	}
	o := g.windows.newWindow(w, g.accs)
	if g.windows.MergingFn == nil {
		g.windows.Insert(k, i, o.acc, w)
		return i
	}
	g.windows.Journals.MarkMergeCandidatesModified(k, i, w)
	i, _, err := g.windows.InsertMerging(k, i, o.acc, w)
	if err != nil {
		g.op.FailCurrentElement(err)
	}
	if !g.windows.MergesByOverlap {
		g.reevaluateMergedWindows(k, i)
	}
	return i
}

// reevaluateMergedWindows evaluates the trigger of each window of key k that a merge has changed. It skips the i'th
// window, which is about to receive the current element.
func (g *triggerOp) reevaluateMergedWindows(k backend.Entry, i int) {
	for j := 0; j < len(g.windows.OpenWindows(k)); j++ { // reevaluateTrigger may remove a window
		o := g.windows.windowAt(k, j)
		if o.changedByMerge && j != i {
			g.reevaluateTrigger(k, j)
		}
		o.changedByMerge = false
	}
}

// removeWindow removes k's i'th window.
func (g *triggerOp) removeWindow(k backend.Entry, i int) {
	g.releaseWindow(g.windows.windowAt(k, i))
	g.windows.RemoveRange(k, i, i+1)
}

func (g *triggerOp) releaseWindow(o *openWindow) { g.windows.release(o, g.accs) }

// BoundsOf implements [keywindows.Owner].
func (g *triggerOp) BoundsOf(n backend.Entry) model.Window { return g.windows.At(n).window }

// ExtendWindow implements [keywindows.Owner]. The result is a new window: its pane indexes restart at 0, and its trigger
// restarts from the merged trigger state.
func (g *triggerOp) ExtendWindow(n backend.Entry, target model.Window) {
	o := g.windows.At(n)
	o.window, o.changedByMerge = target, true
	if o.paneCount > 0 {
		o.paneCount, o.nonEarlyPanes, o.finalPaneEmitted = 0, 0, false
	}
	o.hasOnTimeElement = o.hasOnTimeElement || o.newElements > 0 && target.End > g.watermark
	if g.usesDefaultTrigger {
		return
	}
	previous := g.windows.triggerState(o)
	g.triggerState = append(g.triggerState[:0], previous...)
	clear(previous)
	if o.hasReceivedElement() {
		g.mergeTriggerState(o, g.triggerState)
	}
}

// MergeWindows implements [keywindows.Owner].
func (g *triggerOp) MergeWindows(first, second backend.Entry) backend.Entry {
	n, o := g.windows.At(first), g.windows.At(second)
	if o.window == n.window { // o's bounds are those of the merge result, so merge the earlier windows into o
		n, o = o, n
	}
	g.windows.Journals.RecordMerge(n.acc, o.acc)
	g.mergeWindowInto(n, o)
	g.releaseWindow(o)
	return n.acc
}

// mergeWindowInto merges o into n. Afterwards the caller releases o.
func (g *triggerOp) mergeWindowInto(n, o *openWindow) {
	if o.hasAccumulator {
		g.dropIndex(n)
		g.dropIndex(o)
		if !n.hasAccumulator {
			g.accs.Start(n.acc)
			n.hasAccumulator = true
		}
		g.accs.Merge(n.acc, g.accs, o.acc)
	}
	if g.windows.needsFiringState {
		g.mergeFiringState(n, o)
	}
	if o.inPartialUpdate {
		g.windows.ensureMutableFiringState(n)
		n.inPartialUpdate = true
	}
	n.changedByMerge = true
	n.newElements += o.newElements
	n.hasOnTimeElement = n.hasOnTimeElement || o.hasOnTimeElement || o.newElements > 0 && n.window.End > g.watermark
	n.eventWakeup = min(n.eventWakeup, o.eventWakeup)
	if o.hasReceivedElement() {
		g.mergeTriggerState(n, g.windows.triggerState(o))
	}
}

// mergeFiringState merges the windowFiringState of window o into window n.
func (g *triggerOp) mergeFiringState(n, o *openWindow) {
	if o.paneTime < never {
		g.updatePaneTimestamp(n, o.paneTime)
	}
	g.windows.movePreMergeWindows(n, o)
	n.panesToRetract = append(n.panesToRetract, o.panesToRetract...)
	n.netCount += o.netCount
	n.processingWakeup = min(n.processingWakeup, o.processingWakeup)
	n.watermarkHold, n.queuedHold = min(n.watermarkHold, o.watermarkHold), min(n.queuedHold, o.queuedHold)
}

// hasReceivedElement reports whether o has received an element. Until then, it has no trigger state to merge.
func (o *openWindow) hasReceivedElement() bool { return o.eventWakeup < never }

// mergeTriggerState merges the trigger state of another window into n.
func (g *triggerOp) mergeTriggerState(n *openWindow, from []model.TriggerCell) {
	ctx := g.triggerContext(n)
	ctx.Trigger().OnMerge(ctx, from)
}
