package aggregation

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file lets merged windows shrink and split when the elements that caused a merge are retracted. If the input has
// retractions, each window records its pre-merge windows: the windows that its elements were originally assigned to.
// When a pre-merge window becomes empty, the bounds are recomputed from the remaining ones. If they no longer merge
// into a single window, the window splits, and each new window receives the elements of the pre-merge windows that it
// covers.
//
// Each pre-merge window therefore has its own accumulator, in addition to the merged window's. The merged accumulator is
// rebuilt from them only when the window splits.

// preMergeAccumulators holds the accumulators of all pre-merge windows. The index 0 is invalid.
type preMergeAccumulators struct {
	backend.AccumulatorSlab
	free               []backend.Entry // stack of free indexes
	highestIndex       backend.Entry   // highest index allocated
	currentAccumulator backend.Entry   // accumulator of the current element's pre-merge window; 0 if there is none
}

// newPreMergeAccumulators returns the accumulators for the pre-merge windows of w, or nil if its windows cannot split.
func newPreMergeAccumulators(w *model.Windowing, accs backend.AccumulatorSlab) *preMergeAccumulators {
	if _, overlapping := w.Strategy.Windows.(model.OverlapMerging); !overlapping || w.Grouped || !w.Retractions {
		return nil
	}
	a := &preMergeAccumulators{AccumulatorSlab: accs.Like()}
	a.New(0)
	return a
}

// preMergeWindows holds the pre-merge windows of an open window. A window restored without them never splits.
type preMergeWindows struct {
	list []preMergeWindow // sorted by start and end
	// emptied lists the pre-merge windows that became empty since the last resize. They may have received elements since.
	emptied []model.Window
	// boundsNeedShrinking is set if the window is larger than the union of its pre-merge windows. The flag stays set for
	// as long as the window has no pre-merge windows.
	boundsNeedShrinking bool
}

// A preMergeWindow is a window that elements were assigned to before merging.
type preMergeWindow struct {
	window   model.Window
	netCount int64           // elements minus retractions
	at       model.Timestamp // this window's contribution to the pane timestamp; never if none
	acc      backend.Entry   // index in preMergeAccumulators
}

// add inserts a pre-merge window at index i, with an uninitialized accumulator.
func (a *preMergeAccumulators) add(p *preMergeWindows, i int, w model.Window) *preMergeWindow {
	n := a.highestIndex + 1
	if last := len(a.free) - 1; last >= 0 {
		n, a.free = a.free[last], a.free[:last]
	} else {
		a.highestIndex = n
		a.New(n)
	}
	p.list = slices.Insert(p.list, i, preMergeWindow{window: w, at: never, acc: n})
	return &p.list[i]
}

// release frees the accumulators of the given pre-merge windows.
func (a *preMergeAccumulators) release(list ...preMergeWindow) {
	for i := range list {
		a.Free(list[i].acc)
		a.free = append(a.free, list[i].acc)
	}
}

func (p *preMergeWindows) search(w model.Window) (int, bool) {
	return slices.BinarySearchFunc(p.list, w, func(p preMergeWindow, w model.Window) int { return keywindows.CompareWindowStarts(p.window, w) })
}

// movePreMergeWindows moves the pre-merge windows of window o to window n. It is called when o is merged into n.
func (p *triggerOpWindows) movePreMergeWindows(n, o *openWindow) {
	switch {
	case n.preMerge == nil && o.preMerge == nil:
		return
	case n.preMerge == nil:
		p.preMergeAccs.release(o.preMerge.list...)
	case o.preMerge == nil:
		p.preMergeAccs.release(n.preMerge.list...)
		n.preMerge = nil
	default:
		if len(o.preMerge.list) > 0 {
			at, _ := n.preMerge.search(o.preMerge.list[0].window)
			n.preMerge.list = slices.Insert(n.preMerge.list, at, o.preMerge.list...) // the windows did not overlap
		}
		n.preMerge.emptied = append(n.preMerge.emptied, o.preMerge.emptied...)
		n.preMerge.boundsNeedShrinking = n.preMerge.boundsNeedShrinking || o.preMerge.boundsNeedShrinking
	}
	o.preMerge = nil
}

// coveringWindow returns the index of k's window that contains w.
func (g *triggerOp) coveringWindow(k backend.Entry, w model.Window) (int, bool) {
	lo, hi := g.windows.MergeCandidates(k, w)
	for i := lo; i < hi; i++ {
		if keywindows.ContainsWindow(g.windows.windowAt(k, i).window, w) {
			return i, true
		}
	}
	return 0, false
}

// selectPreMergeWindow finds or adds w among the pre-merge windows of o, adds n to its element count, and selects its
// accumulator for the next update. It returns false if n is negative and w does not exist, which means that the
// retracted element had been dropped.
func (g *triggerOp) selectPreMergeWindow(o *openWindow, w model.Window, n int64, at model.Timestamp) bool {
	accs, p := g.windows.preMergeAccs, o.preMerge
	if accs == nil {
		return true
	}
	if accs.currentAccumulator = 0; p == nil {
		return true
	}
	i, found := p.search(w)
	if !found {
		if n < 0 {
			return false
		}
		accs.Start(accs.add(p, i, w).acc)
	}
	into := &p.list[i]
	if into.netCount += n; into.netCount == 0 {
		p.emptied = append(p.emptied, w)
	}
	if at >= g.watermark {
		into.at = tables.CombineTimestamps(g.lifetime.Timestamps, into.at, at)
	}
	accs.currentAccumulator = into.acc
	return true
}

// needsResize reports whether o's bounds may no longer match its pre-merge windows.
func (o *openWindow) needsResize() bool {
	return o.preMerge != nil && (o.preMerge.boundsNeedShrinking || len(o.preMerge.emptied) > 0)
}

// recomputeBounds recomputes the bounds of k's i'th window from its pre-merge windows, splitting it if necessary, and
// evaluates the resulting triggers. Their output forms one atomic update.
func (g *triggerOp) recomputeBounds(k backend.Entry, i int) {
	spans := g.boundsAfterRetractions(g.windows.windowAt(k, i))
	if spans == nil {
		g.reevaluateTrigger(k, i)
		return
	}
	wasSplit := g.splitWindow(k, i, spans)
	g.op.BeginUpdate(model.MinTimestamp)
	g.windowsShareAtomicUpdate = true
	for j := 0; j < len(spans) && !g.op.Failed(); j++ { // the indexes stay valid: none of the split windows has expired, so none is removed
		if wasSplit {
			g.emitPane(k, g.windows.windowAt(k, i+j), false)
		}
		g.reevaluateTrigger(k, i+j)
	}
	g.windowsShareAtomicUpdate = false
	g.op.EndUpdate()
}

// boundsAfterRetractions removes o's empty pre-merge windows, merges the remaining ones, and returns the resulting
// bounds in sorted order. It returns nil if o's bounds are unchanged. It also returns nil if any resulting window would
// already have expired, because that window's output would be dropped downstream.
func (g *triggerOp) boundsAfterRetractions(o *openWindow) (spans []model.Window) {
	if !o.needsResize() {
		return nil
	}
	p := o.preMerge
	if p.dropEmpty(g.windows.preMergeAccs); !p.boundsNeedShrinking || len(p.list) == 0 {
		return nil
	}
	p.boundsNeedShrinking = false
	for i := range p.list {
		w := p.list[i].window
		if last := len(spans) - 1; last >= 0 && w.Start < spans[last].End {
			spans[last].End = max(spans[last].End, w.End)
		} else {
			spans = append(spans, w)
		}
	}
	if spans[0] == o.window || slices.ContainsFunc(spans, func(w model.Window) bool { return g.lifetime.Expiry(w) <= g.watermark }) {
		return nil
	}
	return spans
}

func (p *preMergeWindows) dropEmpty(accs *preMergeAccumulators) {
	empty := false
	for _, w := range p.emptied {
		switch i, found := p.search(w); {
		case !found || p.list[i].netCount != 0:
		case len(p.emptied) == 1 && p.isCoveredByNeighbors(i): // the bounds stay the same
			accs.release(p.list[i])
			p.list = slices.Delete(p.list, i, i+1)
		default:
			empty = true
		}
	}
	p.emptied = p.emptied[:0]
	if !empty {
		return
	}
	p.boundsNeedShrinking = true
	p.list = slices.DeleteFunc(p.list, func(q preMergeWindow) bool {
		if q.netCount == 0 {
			accs.release(q)
		}
		return q.netCount == 0
	})
}

func (p *preMergeWindows) isCoveredByNeighbors(i int) bool {
	return 0 < i && i+1 < len(p.list) && p.list[i+1].window.Start < p.list[i-1].window.End && p.list[i].window.End <= p.list[i+1].window.End
}

// splitWindow replaces the i'th window of key k with windows that have the given bounds. Each new window becomes
// responsible for retracting the previously emitted panes that lie within its bounds. Panes that lie within no new
// window go to the first one. splitWindow reports whether the new windows must fire immediately, which is the case if
// such a pane spans several new windows or lies outside all of them. Otherwise a window with the same bounds as the
// pane could open later and duplicate it.
func (g *triggerOp) splitWindow(k backend.Entry, i int, spans []model.Window) (wasSplit bool) {
	o := g.windows.windowAt(k, i)
	if len(spans) > 1 {
		g.dropIndex(o)
	}
	original := *o
	extra := *o.windowFiringState
	original.windowFiringState = &extra
	var triggerState []model.TriggerCell
	if o.hasReceivedElement() {
		triggerState = slices.Clone(g.windows.triggerState(o))
	}
	o.panesToRetract = nil
	left := extra.preMerge.list
	for j, span := range spans {
		n := o
		if j == 0 {
			o.window = span
			g.windows.Set(k, i, o.acc, span)
		} else {
			n = g.windows.newWindow(span, g.accs)
			g.windows.Insert(k, i+j, n.acc, span)
		}
		if len(spans) > 1 {
			left = g.assignPreMergeWindows(n, left)
		}
		for _, s := range extra.panesToRetract {
			if keywindows.ContainsWindow(span, s.Meta.Window) {
				n.panesToRetract = append(n.panesToRetract, s)
			}
		}
		g.resetWindow(n, &original, triggerState)
	}
	for _, s := range extra.panesToRetract {
		if !slices.ContainsFunc(spans, func(w model.Window) bool { return keywindows.ContainsWindow(w, s.Meta.Window) }) {
			o.panesToRetract = append(o.panesToRetract, s)
			wasSplit = wasSplit || len(spans) > 1 || !s.Meta.Window.Overlaps(o.window)
		}
	}
	return wasSplit
}

// assignPreMergeWindows takes pre-merge windows from the front of the given list for as long as they lie within the
// bounds of window n, and moves them and their elements to n. It returns the remainder of the list.
func (g *triggerOp) assignPreMergeWindows(n *openWindow, from []preMergeWindow) []preMergeWindow {
	to := 0
	n.newElements, n.netCount, n.hasAccumulator = 0, 0, true
	g.accs.Start(n.acc)
	for ; to < len(from) && keywindows.ContainsWindow(n.window, from[to].window); to++ {
		g.accs.Merge(n.acc, g.windows.preMergeAccs.AccumulatorSlab, from[to].acc)
		n.netCount += from[to].netCount
	}
	n.newElements = n.netCount
	n.preMerge.list = slices.Clone(from[:to])
	return from[to:]
}

// resetWindow reinitializes o after a split; original is the window before the split. The pane indexes restart at 0,
// and the trigger restarts from the given state.
func (g *triggerOp) resetWindow(o, original *openWindow, triggerState []model.TriggerCell) {
	o.finalPaneEmitted = false
	o.paneCount, o.nonEarlyPanes, o.overdueWakeupRequests = 0, 0, 0
	o.eventWakeup, o.processingWakeup = never, never
	o.watermarkHold, o.queuedHold = model.MaxTimestamp, model.MaxTimestamp
	// Take the earlier of the input watermark and the timestamp of the original window's pending on-time pane. The output
	// watermark has not passed that time, so a pane at or after it is not late.
	earliest := g.watermark
	if original.hasOnTimeElement {
		earliest = min(earliest, original.paneTime)
	}
	o.paneTime = never
	for i := range o.preMerge.list {
		if at := o.preMerge.list[i].at; g.lifetime.Timestamps != model.EndOfWindow && earliest <= at && at < never {
			g.updatePaneTimestamp(o, at)
		}
	}
	o.hasOnTimeElement = o.window.End > g.watermark || original.hasOnTimeElement && o.paneTime < never
	clear(g.windows.triggerState(o))
	if triggerState != nil {
		g.mergeTriggerState(o, triggerState)
	}
}

// restorePreMergeWindows reads the pre-merge windows of a saved window.
func (g *triggerOp) restorePreMergeWindows(src []byte, w *savedWindow, o *openWindow, read backend.ValueDecoder) (rest []byte, err error) {
	accs := g.windows.preMergeAccs
	if accs == nil && len(w.Parts) == 0 {
		return src, nil
	}
	if accs == nil {
		accs = &preMergeAccumulators{AccumulatorSlab: g.accs.Like()} // windows can no longer split, but their saved accumulators must still be read
		accs.New(0)
	}
	p := new(preMergeWindows)
	for i, s := range w.Parts {
		n := accs.add(p, i, s.Window)
		n.netCount, n.at = s.Net, s.At
		if src, err = read(src, accs.Value(n.acc)); err != nil {
			return src, err
		}
	}
	if g.windows.preMergeAccs != nil {
		p.boundsNeedShrinking = len(p.list) == 0
		if o.preMerge = p; p.boundsNeedShrinking && w.Net != 0 { // the window was saved without pre-merge windows
			o.preMerge = nil
		}
	}
	return src, nil
}
