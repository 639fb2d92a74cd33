package aggregation

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// triggerOp is the general aggregation operator. Unlike alignedWindowOp, it supports merging windows, non-default
// triggers and retractions; tables have tableOp. Each key has a sorted list of open windows, each with its own accumulator, pane counters
// and trigger state. A wakeup is an internal timer at which a window's trigger or expiry is checked. In each wakeup
// queue, a window has at most one valid entry, which is for its earliest wakeup.
//
// Windows are merged before the lateness check, so an element that falls into an open window is accepted however
// late it is.
type triggerOp struct {
	op          *engine.Op
	lifetime    engine.WindowLifetime
	triggerTree *model.TriggerTree
	triggerHash uint32 // result of triggerID
	acc         aggregator
	ports       []portHandler

	watermark, now      model.Timestamp
	keys                *backend.Table
	windows             triggerOpWindows        // the open windows of all keys
	accs                backend.AccumulatorSlab // indexed by window number
	eventTimeQueue      timequeue.KeyQueue      // windows ordered by their next event-time wakeup
	processingTimeQueue timequeue.KeyQueue      // windows ordered by their next processing-time wakeup
	holds               timequeue.KeyQueue      // watermark holds
	mayHoldWatermark    bool                    // whether windows may hold the watermark
	usesDefaultTrigger  bool                    // the trigger is the default one, and windows need no windowFiringState
	justRestored        bool                    // no batch has arrived since the restore
	ctx                 *model.TriggerContext
	wakeups             model.Wakeups
	partialUpdates      []windowInAtomicUpdate
	targetWindow        *openWindow // window last returned by admitElement; targetIndex is its position in the key's window list
	targetIndex         int
	lastWindow          model.Window    // window that accepted or dropped the last element
	atomicUpdateTime    model.Timestamp // the event time of the atomic update that the element belongs to

	triggerState             []model.TriggerCell // scratch
	meta                     model.Meta          // metadata of the pane being fired
	currentFiringKey         firingKey
	windowsShareAtomicUpdate bool // output of all windows belongs to one atomic update
	replacesOnEachChange     bool // see isTableRow
	triggerResets            bool // the trigger resets after each pane; see isReclaimable
	usesSessionWindows       bool // the windows are windowing.Sessions and never split
	waitsForDelay            bool // the windows do not merge, and the trigger satisfies engine.FiresOnlyOnTime
	rebuilding               bool // evaluateRebuiltWindow replaces the trigger
	hasFinishedWindows       bool // a restored window's trigger has finished
	prefetcher               prefetch.Prefetcher

	paneCoder *coder.Untyped // nil unless panes are retracting and can be compared
	sparePane any            // a retracted pane, whose memory can be reused

	indexer  *tables.Indexer // nil if the operator's windows never have an index
	port     int             // the input of the current batch
	join     *tables.Joiner  // nil unless the operator is a join
	slices   *sliceCombiner  // nil unless records may have slices
	combiner recordCombiner  // zero unless the operator is a combine that keeps accumulators
}

func newTriggerOp(op *engine.Op, w *model.Windowing, trigger model.Trigger, acc aggregator, ports ...portHandler) *triggerOp {
	g := &triggerOp{
		op:          op,
		lifetime:    engine.WindowLifetimeOf(op, w),
		triggerTree: model.NewTriggerTree(trigger),
		triggerHash: triggerID(trigger),
		acc:         acc,
		ports:       ports,
		watermark:   model.MinTimestamp,
		now:         model.MinTimestamp,
	}
	g.accs = acc.accs.Like()
	g.accs.New(0) // reserve the invalid window number 0
	if w.Strategy.Panes == model.Retracting {
		g.paneCoder, _ = coder.ForType(acc.paneCodec.typ) // the state store reports the error
	}
	statelessCells := make([]model.TriggerCell, g.triggerTree.Size())
	g.ctx = g.triggerTree.Root(model.Window{}, 0, 0, statelessCells, &g.wakeups)
	g.windows = triggerOpWindows{Lists: keywindows.NewLists(g, w, true), statelessCells: statelessCells, defaultFiringState: new(windowFiringState)}
	*g.windows.defaultFiringState = emptyFiringState
	g.keys = backend.OpenSpillable(op.Store(), op.DeclareState("windows", g.newCodec), acc.keys.Like(), g, g, triggerOpEntrySize)
	_, repeats := trigger.(triggers.Repeatedly)
	g.triggerResets = repeats && w.Strategy.Panes == model.Retracting && !g.lifetime.EmitsUnchangedPanes()
	g.replacesOnEachChange = w.Strategy.Panes == model.Retracting && engine.FiresOnlyOnChanges(w.Strategy)
	_, isDefault := trigger.(triggers.Default)
	g.rebuilding = op.IsRebuilt() && !isDefault
	g.mayHoldWatermark = !isDefault || w.Strategy.Timestamps != model.EndOfWindow || g.windows.MergingFn != nil && w.Strategy.Panes == model.Retracting
	g.windows.preMergeAccs = newPreMergeAccumulators(w, acc.accs)
	_, g.usesSessionWindows = g.windows.MergingFn.(windowing.Sessions)
	g.usesSessionWindows = g.usesSessionWindows && g.windows.preMergeAccs == nil
	g.windows.needsFiringState = g.mayHoldWatermark || w.Strategy.Panes == model.Retracting
	g.usesDefaultTrigger = !g.windows.needsFiringState
	g.waitsForDelay = !isDefault && g.windows.MergingFn == nil && engine.FiresOnlyOnTime(trigger)
	if !g.needsCompaction() {
		g.eventTimeQueue.HeapLimit, g.holds.HeapLimit = timequeue.MaxHeapLen, timequeue.MaxHeapLen
	}
	if !isDefault { // the default trigger is stateless
		g.windows.CellsPerWindow = g.triggerTree.Size()
	}
	g.useIndexes()
	return g
}

// Receive implements [engine.Receiver]. After a restore, it first expires windows whose allowed lateness was reduced, so
// that no element is merged into them.
func (g *triggerOp) Receive(port int, batch any) {
	if g.port = port; g.justRestored {
		g.justRestored = false
		g.Advance(0, g.watermark)
	}
	if g.op.IsBatchPreAggregated() {
		g.receiveAccumulators(batch)
		return
	}
	if g.rebuilding && g.windows.MergingFn == nil { // emit one update, so that downstream results are computed once per batch
		g.op.BeginUpdate(model.MinTimestamp)
		g.windowsShareAtomicUpdate = true
		g.ports[port].feedTriggerOp(g, batch)
		g.op.EndUpdate()
		return
	}
	if g.ports[port].feedTriggerOp(g, batch); g.slices != nil {
		g.slices.flush()
	}
}

// admitElement returns the open window for an element of key k that was assigned to window w. A negative n indicates a
// retraction, and the known argument reports whether k already has state. The caller must then add the element and call
// afterElement. If the element is dropped, admitElement returns nil and the reason.
func (g *triggerOp) admitElement(w model.Window, k backend.Entry, known bool, n int64, at model.Timestamp) (*openWindow, model.DropReason) {
	count := max(n, -n)
	i, open := g.windowFor(k, w, n)
	if g.lastWindow = w; open {
		if g.windows.Journals.IsTracking() {
			g.trackElementInJournal(k, g.windows.OpenWindows(k)[i], n < 0)
		}
		g.lastWindow = g.windows.windowAt(k, i).window
		if open = g.lifetime.Expiry(g.lastWindow) > g.watermark; !open { // the element's window was not merged into a live window
			g.removeWindow(k, i)
		}
	}
	if !open {
		g.op.Counts.Dropped += count
		if !known {
			g.keys.Remove(k)
		}
		return nil, model.WindowExpired
	}
	o := g.windows.windowAt(k, i)
	if !g.usesDefaultTrigger && g.triggerContext(o).Cell().Finished {
		g.op.Counts.Dropped += count
		g.wakeups = model.Wakeups{}
		g.scheduleWakeups(k, o) // the window may have changed in a merge, even though the element is dropped
		if g.mayHoldWatermark {
			g.updateHold(k, o)
		}
		return nil, model.TriggerFinished
	}
	if !g.selectPreMergeWindow(o, w, n, at) {
		g.op.Counts.Dropped += count
		return nil, model.WindowExpired
	}
	if o.window.End <= g.watermark {
		g.op.Counts.Late += count
	} else {
		g.op.Counts.OnTime += count
		o.hasOnTimeElement = true
	}
	if !o.hasAccumulator {
		g.accs.Start(o.acc)
		o.hasAccumulator = true
	}
	if g.windows.needsFiringState {
		g.updateFiringState(o, n, at)
	}
	o.newElements += count
	g.targetWindow, g.targetIndex = o, i
	return o, 0
}

// admitToSession does the work of admitElement and afterElement in the common case for sessions: the trigger is the
// default one, and w overlaps the key's only session, which has not fired. The session's wakeup is then already queued.
// In all other cases, admitToSession changes nothing and returns nil.
func (g *triggerOp) admitToSession(w model.Window, k backend.Entry, n int64) *openWindow {
	number := g.windows.SingleWindow(k)
	if !g.usesSessionWindows || !g.usesDefaultTrigger || number == 0 || n < 0 || g.windows.Journals.IsTracking() {
		return nil
	}
	o := g.windows.At(number)
	if !o.window.Overlaps(w) || o.window.End <= g.watermark || o.eventWakeup > o.window.End || !o.hasAccumulator || o.paneCount > 0 {
		return nil
	}
	o.window, o.hasOnTimeElement, o.nextWakeup = o.window.Span(w), true, wakeAtWindowEnd
	o.newElements += n
	g.op.Counts.OnTime += n
	return o
}

// admitToDelayedPane does the work of admitElement and afterElement if w is the key's only window, and its next pane
// already waits for a processing time. The trigger then need not see the element. In all other cases, admitToDelayedPane
// changes nothing and returns nil.
func (g *triggerOp) admitToDelayedPane(w model.Window, k backend.Entry, n int64, at model.Timestamp) *openWindow {
	number := g.windows.SingleWindow(k)
	if !g.waitsForDelay || number == 0 || n < 0 || g.indexer != nil || g.rebuilding || g.hasFinishedWindows {
		return nil
	}
	o := g.windows.At(number)
	if o.window != w || w.End <= g.watermark || o.newElements == 0 || !o.hasAccumulator || !o.hasOnTimeElement {
		return nil
	}
	if o.processingWakeup <= g.now || o.processingWakeup >= never {
		return nil
	}

	if g.windows.Journals.IsTracking() {
		g.trackElementInJournal(k, number, false)
	}
	g.updateFiringState(o, n, at)
	g.updateHold(k, o)
	o.newElements += n
	g.op.Counts.OnTime += n
	return o
}

// updateFiringState updates the windowFiringState of o for an element.
func (g *triggerOp) updateFiringState(o *openWindow, n int64, at model.Timestamp) {
	if n < 0 && o.window == model.GlobalWindow && g.lifetime.Timestamps == model.Latest {
		at = max(at, g.atomicUpdateTime) // use the time at which the retraction occurred, if later than the retracted element's timestamp
	}
	if at >= g.watermark {
		g.updatePaneTimestamp(o, at)
	}
	o.netCount += n
	if n < 0 {
		g.acc.checkNetCount(g.op, o.netCount)
	}
	o.overdueWakeupRequests = 0
}

// updatePaneTimestamp combines an element's timestamp into the timestamp of window o's next pane. The element's
// timestamp must not be before the watermark.
func (g *triggerOp) updatePaneTimestamp(o *openWindow, at model.Timestamp) {
	o.paneTime = tables.CombineTimestamps(g.lifetime.Timestamps, o.paneTime, at)
}

// afterElement notifies the trigger of the element accepted by admitElement. Unless g.usesDefaultTrigger is set, it relies on the
// trigger context that admitElement prepared.
func (g *triggerOp) afterElement(k backend.Entry) {
	if o := g.targetWindow; g.usesDefaultTrigger {
		if o.window.End > g.watermark && !o.needsResize() { // the default trigger would only request a wakeup at the window end
			o.nextWakeup = wakeAtWindowEnd
			g.scheduleWakeup(k, o, o.window.End)
			return
		}
		g.triggerContext(o)
	}
	g.ctx.Trigger().OnElement(g.ctx)
	if g.targetWindow.needsResize() {
		g.recomputeBounds(k, g.targetIndex)
		return
	}
	g.evaluateTrigger(k, g.targetIndex, g.targetWindow)
}

// A windowInAtomicUpdate is a window that has received only some elements of an atomic update. Its trigger is evaluated when the
// update is complete.
type windowInAtomicUpdate struct {
	k      backend.Entry
	window model.Window // may have been merged into a larger window since it was recorded
}

// afterAtomicUpdateElement is afterElement for an element of an atomic update. It defers trigger evaluation to finishAtomicUpdate.
func (g *triggerOp) afterAtomicUpdateElement(k backend.Entry) {
	g.ctx.Trigger().OnElement(g.ctx)
	g.wakeups = model.Wakeups{}
	g.scheduleWakeups(k, g.targetWindow) // schedule now, because merging treats a window without a queued wakeup as empty
	if !g.targetWindow.inPartialUpdate {
		g.windows.ensureMutableFiringState(g.targetWindow)
		g.targetWindow.inPartialUpdate = true
		g.partialUpdates = append(g.partialUpdates, windowInAtomicUpdate{k, g.targetWindow.window})
	}
}

// finishAtomicUpdate evaluates the triggers of the windows changed by an atomic update.
func (g *triggerOp) finishAtomicUpdate() {
	for _, a := range g.partialUpdates {
		lo, hi := g.windows.MergeCandidates(a.k, a.window)
		for i := lo; i < hi && !g.op.Failed(); i++ {
			if o := g.windows.windowAt(a.k, i); o.inPartialUpdate && keywindows.ContainsWindow(o.window, a.window) {
				o.inPartialUpdate = false
				g.recomputeBounds(a.k, i)
				break // the window list may have changed
			}
		}
	}
	g.partialUpdates = g.partialUpdates[:0]
	g.evictExcess()
}

// triggerContext returns the trigger context for o. The context is shared and valid only until the next call.
func (g *triggerOp) triggerContext(o *openWindow) *model.TriggerContext {
	g.ctx.Set(o.window, g.watermark, g.now, g.windows.triggerState(o), &g.wakeups)
	return g.ctx
}

// reevaluateTrigger evaluates the trigger of key k's i'th window without a new element. If restoreTriggerState has
// reset the trigger, the trigger is first notified of the window's buffered elements. Otherwise those elements might
// not be emitted until another element arrives.
func (g *triggerOp) reevaluateTrigger(k backend.Entry, i int) {
	o := g.windows.windowAt(k, i)
	ctx := g.triggerContext(o)
	if g.nextEvaluationTime(o) == model.MinTimestamp && o.newElements > 0 && !ctx.Cell().Finished {
		ctx.Trigger().OnElement(ctx)
	}
	g.evaluateTrigger(k, i, o)
}

// evaluateTrigger fires o, which is k's i'th window, if its trigger is ready. The trigger context must be set to o.
// It then removes the window if it has expired, or schedules its next wakeup.
func (g *triggerOp) evaluateTrigger(k backend.Entry, i int, o *openWindow) {
	expired := g.lifetime.Expiry(o.window) <= g.watermark && !g.isTableRow(o)
	if g.rebuilding && !expired {
		g.evaluateRebuiltWindow(k, i, o)
		return
	}
	g.wakeups = model.Wakeups{}
	ctx := g.ctx
	if !ctx.Cell().Finished && ctx.Trigger().ShouldFire(ctx) {
		ctx.Trigger().OnFire(ctx)
		g.wakeups = model.Wakeups{}
		finished := ctx.Cell().Finished
		if !finished {
			ctx.Trigger().ShouldFire(ctx) // called only so that the trigger requests its next wakeups
		}
		g.fireIfNeeded(k, o, expired || finished)
	}
	switch {
	case expired:
		g.expireWindow(k, i)
		return
	case g.isReclaimable(o):
		g.removeWindowAndEmptyKey(k, i)
		return
	}
	g.scheduleWakeups(k, o)
	if g.mayHoldWatermark {
		g.updateHold(k, o)
	}
}

// scheduleWakeups schedules o's wakeups for the times requested by its trigger and for its expiry.
func (g *triggerOp) scheduleWakeups(k backend.Entry, o *openWindow) {
	if g.isTableRow(o) {
		return
	}
	if w := &g.wakeups; w.HasEvent && w.EventTime <= g.watermark || w.HasProcessing && w.ProcessingTime <= g.now {
		g.windows.ensureMutableFiringState(o)
		if o.overdueWakeupRequests++; o.overdueWakeupRequests > maxOverdueWakeupRequests {
			g.failOnWakeupLoop(k, o)
			return
		}
	}
	next := g.lifetime.Expiry(o.window)
	if g.wakeups.HasEvent {
		next = min(next, max(g.wakeups.EventTime, g.watermark+1))
	}
	g.setNextEvaluationTime(o, next)
	g.scheduleWakeup(k, o, next)
	switch at := g.wakeups.ProcessingTime; {
	case !g.wakeups.HasProcessing:
		if o.processingWakeup < never {
			o.processingWakeup = never // cancel earlier requests
		}
	case at != o.processingWakeup:
		g.windows.ensureMutableFiringState(o)
		o.processingWakeup = at
		g.compactQueue(&g.processingTimeQueue, g.processingTimeQueue.Add(at, o.window, k), func(o *openWindow) model.Timestamp { return o.processingWakeup })
	}
}

// scheduleWakeup schedules o at an event time, unless it is already scheduled earlier.
func (g *triggerOp) scheduleWakeup(k backend.Entry, o *openWindow, at model.Timestamp) {
	if at < o.eventWakeup {
		o.eventWakeup = at
		g.compactQueue(&g.eventTimeQueue, g.eventTimeQueue.Add(at, o.window, k), func(o *openWindow) model.Timestamp { return o.eventWakeup })
	}
}

// needsCompaction reports whether stale entries must be purged from the event-time queues. Such entries normally leave
// the queues as the watermark advances, but they accumulate if windows repeatedly shrink or are removed.
func (g *triggerOp) needsCompaction() bool { return g.windows.preMergeAccs != nil || g.triggerResets }

// compactQueue removes stale entries from q each time q has doubled in size. It always keeps the entry with the given
// sequence number, because that entry's window may not be in its key's window list yet. The function argument returns
// the time at which a window is scheduled in q.
func (g *triggerOp) compactQueue(q *timequeue.KeyQueue, last uint32, at func(*openWindow) model.Timestamp) {
	if q != &g.processingTimeQueue && !g.needsCompaction() || !timequeue.IsMostlyStale(q.Len(), q.LenAfterCompaction) {
		return
	}
	globalQueued := map[backend.Entry]bool{} // keys whose global window was seen in q; a reopened window may be queued twice
	q.Retain(func(u *timequeue.Entry[backend.Entry]) bool {
		if u.Seq == last {
			return true
		}
		lo, hi := g.windows.MergeCandidates(u.Payload, u.Window)
		for i := lo; i < hi; i++ {
			if o := g.windows.windowAt(u.Payload, i); at(o) == u.At && keywindows.ContainsWindow(o.window, u.Window) {
				isDuplicate := globalQueued[u.Payload]
				globalQueued[u.Payload] = u.Window == model.GlobalWindow
				return !isDuplicate
			}
		}
		return false
	})
	q.LenAfterCompaction = q.Len()
}

// maxOverdueWakeupRequests is how often a window's trigger may request a wakeup in the past before the task fails on a
// presumed infinite loop.
const maxOverdueWakeupRequests = 1 << 16

func (g *triggerOp) failOnWakeupLoop(k backend.Entry, o *openWindow) {
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	g.op.Fail(&model.Meta{Timestamp: o.window.MaxTimestamp(), Window: o.window}, g.currentFiringKey,
		fmt.Errorf("the trigger %v requested a wakeup in the past %d times; it must request a time after the TriggerContext's Watermark or Now", g.lifetime.Trigger, o.overdueWakeupRequests))
}

// expireWindow removes k's i'th window. It first emits a final pane if the window has unemitted changes or the strategy
// requires one.
func (g *triggerOp) expireWindow(k backend.Entry, i int) {
	o := g.windows.windowAt(k, i)
	if o.hasChanges() || g.lifetime.Closing == model.FireAlways && !o.finalPaneEmitted {
		g.emitPane(k, o, true)
	}
	g.removeWindowAndEmptyKey(k, i)
}

// removeWindowAndEmptyKey removes k's i'th window, and k itself if no windows remain.
func (g *triggerOp) removeWindowAndEmptyKey(k backend.Entry, i int) {
	if g.removeWindow(k, i); len(g.windows.OpenWindows(k)) == 0 {
		g.keys.Remove(k)
	}
}

// fireIfNeeded emits a pane if o has unemitted changes or the strategy requires an on-time pane.
func (g *triggerOp) fireIfNeeded(k backend.Entry, o *openWindow, last bool) {
	onTime := g.lifetime.OnTime == model.FireAlways && o.nonEarlyPanes == 0 && o.window.End <= g.watermark
	switch {
	case !o.hasChanges() && !onTime:
	case !last && g.hasUnmatchedJoinValues(k, o):
		g.deferUnmatched(k, o)
	default:
		g.emitPane(k, o, last)
	}
}

func (g *triggerOp) emitPane(k backend.Entry, o *openWindow, last bool) {
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	g.prepareIndexForPane(o)
	if g.windows.Journals.IsTracking() {
		g.trackPaneInJournal(o)
	}
	if !o.hasAccumulator {
		g.accs.Start(o.acc)
		o.hasAccumulator = true
	}
	if g.lifetime.Panes == model.Retracting {
		g.replacePanes(k, o, last)
		return
	}
	g.beginPane(o, g.nextPane(o, last))
	g.op.Counts.Panes++
	g.acc.out.fire(&g.meta, g.keys.Keys, k, g.accs, o.acc)
	if g.lifetime.Panes != model.Accumulating {
		g.dropIndex(o)
		g.accs.Free(o.acc)
		o.hasAccumulator = false
	}
}

// beginPane sets up the metadata of o's next pane and resets its count of new elements.
func (g *triggerOp) beginPane(o *openWindow, pane model.Pane) {
	g.meta = model.Meta{Timestamp: g.paneTimestamp(o), Window: o.window, Pane: pane}
	o.forgetNewElements()
	g.op.Enter(&g.meta, &g.currentFiringKey)
}

// nextPane returns the index and timing of o's next pane, and advances the pane counters.
func (g *triggerOp) nextPane(o *openWindow, last bool) model.Pane {
	g.windows.ensureMutableFiringState(o)
	pane := model.Pane{Index: o.paneCount, NonSpeculativeIndex: -1, First: o.paneCount == 0, Last: last}
	switch {
	case o.window.End > g.watermark:
		pane.Timing = model.Early
	case o.nonEarlyPanes == 0 && (o.hasOnTimeElement || o.newElements == 0):
		pane.Timing = model.OnTime
	default:
		pane.Timing = model.Late
	}
	if pane.Timing != model.Early {
		pane.NonSpeculativeIndex = o.nonEarlyPanes
		o.nonEarlyPanes++
	}
	o.paneCount++
	o.finalPaneEmitted = o.finalPaneEmitted || last
	return pane
}

// paneTimestamp returns the timestamp that a pane of window o would have if it fired now. If every element of the pane
// was behind the watermark on arrival, the result is the current watermark, so that the pane is not late downstream.
func (g *triggerOp) paneTimestamp(o *openWindow) model.Timestamp {
	if g.lifetime.Timestamps != model.EndOfWindow && o.paneTime == never {
		return min(max(g.watermark, o.window.Start), o.window.MaxTimestamp())
	}
	return g.heldTimestamp(o)
}

// heldTimestamp returns the timestamp that window o's next pane will have if the pane fires at or after the end of the
// window. The operator may set a watermark hold at this timestamp until the pane fires.
func (g *triggerOp) heldTimestamp(o *openWindow) model.Timestamp {
	if g.lifetime.Timestamps == model.EndOfWindow || o.paneTime == never {
		return o.window.MaxTimestamp()
	}
	return o.paneTime
}

// isNextPaneOnTime reports whether a pane that o emitted now would be its on-time pane.
func (g *triggerOp) isNextPaneOnTime(o *openWindow) bool {
	return o.window.End <= g.watermark && o.nonEarlyPanes == 0 && (o.hasOnTimeElement || o.newElements == 0)
}
