package aggregation

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// alignedWindowOp is the aggregation operator for aligned windows (shared by all keys) under the default trigger. A
// window emits one pane when the watermark reaches its end, and one per late element. There are no per-key timers or
// trigger state: a single queue entry fires a window for all keys.
//
// Accumulators of unfired windows are kept per slice. A slice is either the window itself or an interval that a
// slicing WindowFn shares between several windows; it is dropped after its last window fires. A fired window stays
// in firedWindows until its allowed lateness ends.
//
// When a window fires, the operator computes its result by merging the window's slices, by merging cached blocks of
// slices (slidingBlocks), or by incrementally updating a running total (slidingTotal).
type alignedWindowOp struct {
	op       *engine.Op
	lifetime engine.WindowLifetime
	slicing  model.SlicingWindowFn // nil if windows are not divided into slices
	acc      aggregator
	ports    []portHandler

	watermark model.Timestamp
	// keyGroupWatermarks holds, per key group, the watermark up to which windows have fired. It is nil unless key groups are
	// at different watermarks (see alignedpartial.go).
	keyGroupWatermarks         []model.Timestamp
	maxKeyGroupWatermark       model.Timestamp       // maximum of keyGroupWatermarks; no element may be processed at a lower watermark
	lastFiredEnd               model.Timestamp       // end of the last window that fired for all keys
	unfiredSlices              *backend.Windows      // accumulators of unfired slices
	firedWindows               *backend.Windows      // state kept for late panes, as firedWindowValues
	firingQueue                timequeue.WindowQueue // windows to fire at their end
	expiryQueue                timequeue.WindowQueue // fired windows to drop at their expiry
	queuedWindows              map[model.Window]struct{}
	slicesToDrop               map[model.Window][]model.Window // the slices to drop after a window has fired
	runningTotal               *slidingTotal                   // nil if the combiner cannot unmerge a slice
	blocks                     *slidingBlocks                  // nil unless the windows are long sliding windows
	lastWindowAccumulatorCount int                             // total accumulators in the slices of the last sliding window fired
	lastWindowValueCount       int                             // total values in the sets of the last window fired; see slidingTotal.valuesIn

	lastSlice model.Window // most recently used window slice; lastTable holds its accumulators
	lastTable *backend.Table

	windows, slices  []model.Window // scratch
	mergeScratch     *backend.Table // scratch
	spilledScratch   *backend.Table // for the keys of spilledFiring; mergeScratch, unless groups are spooled (spool.go)
	meta             model.Meta     // metadata of the pane being fired
	currentFiringKey firingKey
	batch            *paneBatch // nil until a window fires in batches
	spilledFiring    spilledWindowIterator
	prefetcher       prefetch.Prefetcher
}

// A slowPathRecord is an input record that needs special handling, either because it arrived after the end of its
// window slice or because it was chosen for sampling the memory size of accumulators.
type slowPathRecord struct {
	row any // a *Record
	// add adds the record's value to its key's accumulator in t and returns the key's index in t.
	add func(t *backend.Table, row any, start accumulatorInit) backend.Entry
	// drop emits the record to the dropped-elements output. It is nil if the pipeline has no such output.
	drop engine.DroppedElementEmitter
}

// An accumulatorInit prepares the accumulator of the key at index i of t to receive a value, and returns t's
// accumulators. The known argument is true if the key already has state.
type accumulatorInit func(t *backend.Table, i backend.Entry, known bool) backend.AccumulatorSlab

// initOpenAccumulator is the accumulatorInit for slices with unfired windows.
func initOpenAccumulator(t *backend.Table, i backend.Entry, known bool) backend.AccumulatorSlab {
	accs := t.Values.(backend.AccumulatorSlab)
	if !known {
		accs.Start(i)
	}
	return accs
}

// initFiredAccumulator is the accumulatorInit for fired windows.
func initFiredAccumulator(t *backend.Table, i backend.Entry, _ bool) backend.AccumulatorSlab {
	values := t.Values.(*firedWindowValues)
	if c := &values.panes[i]; !c.Live {
		values.accs.Start(i)
		c.Live = true
	}
	return values.accs
}

// firedWindowValues holds the per-key accumulators and pane counts of a fired window.
type firedWindowValues struct {
	accs  backend.AccumulatorSlab
	panes []closedPanes // indexed like the table's keys
}

// closedPanes is the per-key pane state of a fired window.
type closedPanes struct {
	Live  bool // the accumulator is not empty
	Panes int64
}

// New implements [backend.Values]. It allocates the state of a new key.
func (c *firedWindowValues) New(i backend.Entry) {
	c.accs.New(i)
	if int(i) == len(c.panes) {
		c.panes = append(c.panes, closedPanes{})
	}
	c.panes[i] = closedPanes{}
}

// Free implements [backend.Values]. It releases the state of a key.
func (c *firedWindowValues) Free(i backend.Entry) {
	c.accs.Free(i)
	c.panes[i] = closedPanes{}
}

// Clear implements [backend.Values]. It releases the state of all keys.
func (c *firedWindowValues) Clear(keep bool) {
	c.accs.Clear(keep)
	if c.panes = c.panes[:0]; !keep {
		c.panes = nil
	}
}

func newAlignedWindowOp(op *engine.Op, w *model.Windowing, acc aggregator, ports ...portHandler) *alignedWindowOp {
	accs := func() (backend.Keys, backend.Values) { return acc.keys.Like(), acc.accs.Like() }
	closed := func() (backend.Keys, backend.Values) {
		return acc.keys.Like(), &firedWindowValues{accs: acc.accs.Like()}
	}
	g := &alignedWindowOp{
		op:                   op,
		lifetime:             engine.WindowLifetimeOf(op, w),
		slicing:              engine.SlicingWindowFnOf(w),
		acc:                  acc,
		ports:                ports,
		watermark:            model.MinTimestamp,
		maxKeyGroupWatermark: model.MinTimestamp,
		lastFiredEnd:         model.MinTimestamp,
		unfiredSlices:        backend.OpenSpillableWindows(op.Store(), op.DeclareState("pending", backend.PlainCodec(acc.value)), accs, sliceValueKind(&acc, engine.SlicingWindowFnOf(w) != nil)),
		firedWindows:         backend.OpenSpillableWindows(op.Store(), op.DeclareState("closed", firedWindowCodecOf(acc.value)), closed, backend.ValueKind{Type: acc.value, Overhead: 16}),
		queuedWindows:        map[model.Window]struct{}{},
		slicesToDrop:         map[model.Window][]model.Window{},
	}
	g.unfiredSlices.Reuses = acc.reusesAccumulators
	g.unfiredSlices.BeforeMerge = g.setCurrentWindow // otherwise a panic would be attributed to the last element, which might be quarantined
	keys, values := accs()
	g.mergeScratch = backend.OpenTable(nil, backend.Declaration{}, keys, values)
	g.spilledScratch = g.mergeScratch
	g.runningTotal = newSlidingTotal(&g.acc, w.Strategy.Lateness > 0)
	g.blocks = newSlidingBlocks(g)
	return g
}

// Receive implements [engine.Receiver].
func (g *alignedWindowOp) Receive(port int, batch any) {
	g.ports[port].feedAlignedWindowOp(g, batch)
	g.op.PreloadSpilledState()
}

// AdvanceProcessingTime implements [engine.Receiver]. The default trigger ignores processing time.
func (*alignedWindowOp) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [engine.Receiver].
func (*alignedWindowOp) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// NextWatermark implements [engine.Receiver].
func (g *alignedWindowOp) NextWatermark() model.Timestamp {
	return min(g.firingQueue.EarliestTime(), g.expiryQueue.EarliestTime())
}

// Hold implements [engine.Receiver]. This operator needs no watermark hold, because a pane's timestamp is the last instant of
// its window, and the pane fires before the output watermark passes that instant.
func (*alignedWindowOp) Hold() model.Timestamp { return model.MaxTimestamp }

// tableForSlice returns the accumulator table of window slice s and counts n elements as on time. It returns nil if
// a memory sample is due, or if the watermark has reached the end of s (windows that contain s may have fired). The
// caller must then use addSlowPathRecord.
func (g *alignedWindowOp) tableForSlice(s model.Window, n int64) *backend.Table {
	if s.End <= g.watermark || g.unfiredSlices.ShouldSampleSize() {
		return nil
	}
	if s != g.lastSlice || g.lastTable == nil {
		g.openSlice(s)
	}
	g.op.Counts.OnTime += n
	return g.lastTable
}

// openSlice makes s the current slice. If s is new, it schedules the windows that contain it.
func (g *alignedWindowOp) openSlice(s model.Window) {
	t, isNew := g.unfiredSlices.Window(s)
	g.lastSlice, g.lastTable = s, t
	if !isNew {
		return
	}
	g.scheduleWindowsOf(s)
}

// scheduleWindowsOf queues the windows that contain slice s, and arranges for s to be dropped after the last one fires.
func (g *alignedWindowOp) scheduleWindowsOf(s model.Window) {
	if g.blocks.covers(s) && g.keyGroupWatermarks == nil {
		g.blocks.schedule(s)
	} else {
		for _, w := range g.windowsOf(s) {
			if w.End > g.watermark || w.End == g.watermark && g.keyGroupWatermarks != nil {
				g.enqueueWindow(w)
			}
		}
	}
	if g.slicing != nil {
		last := g.lastWindowOf(s)
		g.slicesToDrop[last] = append(g.slicesToDrop[last], s)
	}
}

// enqueueWindow schedules w to fire. A window with several slices is queued only for the first one.
func (g *alignedWindowOp) enqueueWindow(w model.Window) {
	if g.slicing != nil {
		if _, ok := g.queuedWindows[w]; ok {
			return
		}
		g.queuedWindows[w] = struct{}{}
	}
	g.firingQueue.Add(w.End, w)
}

func (g *alignedWindowOp) windowsOf(s model.Window) []model.Window {
	g.windows = g.windows[:0]
	if g.slicing == nil {
		g.windows = append(g.windows, s)
	} else {
		g.windows = g.slicing.SliceWindows(g.windows, s)
	}
	return g.windows
}

// windowsUpToFirstUnfired is like windowsOf, but may omit the windows after the first that ends after the watermark.
func (g *alignedWindowOp) windowsUpToFirstUnfired(s model.Window) []model.Window {
	if !g.blocks.covers(s) {
		return g.windowsOf(s)
	}
	g.windows = g.windows[:0]
	for end, last := g.blocks.windowEnds(s); end <= last; end += g.blocks.every {
		if g.windows = append(g.windows, g.blocks.windowEndingAt(end)); end > g.watermark {
			break
		}
	}
	return g.windows
}

func (g *alignedWindowOp) slicesOf(w model.Window) []model.Window {
	g.slices = g.slices[:0]
	if g.slicing == nil {
		g.slices = append(g.slices, w)
	} else {
		g.slices = g.slicing.WindowSlices(g.slices, w)
	}
	return g.slices
}

// addLateElements handles n elements that arrived after the watermark reached the end of their window slice, s. The
// elements are added to s if any window that contains s has not fired yet. In addition, each window that has fired
// emits a late pane, and each expired window drops the elements.
func (g *alignedWindowOp) addLateElements(s model.Window, n int64, row *slowPathRecord) {
	kept, dropped := false, g.op.Counts.Dropped
	for _, w := range g.windowsUpToFirstUnfired(s) {
		switch {
		case w.End > g.watermark || g.isUnfiredForKey(w, row):
			kept = true
		case g.lifetime.Expiry(w) <= g.watermark:
			g.op.Counts.Dropped += n
			if row.drop != nil {
				row.drop(row.row, w, g.watermark, model.WindowExpired)
			}
		default:
			g.op.Counts.Late += n
			g.fireLatePane(w, row)
		}
	}
	if g.op.Counts.Dropped > dropped {
		g.op.ReportDroppedRecord(row.row, g.watermark)
	}
	if kept {
		g.op.Counts.OnTime += n
		g.openSlice(s)
		i := addRecordToTable(g.unfiredSlices, g.lastTable, row, initOpenAccumulator)
		g.blocks.discard(s)
		if g.runningTotal != nil {
			g.runningTotal.addLateRecord(s, i, row)
		}
	}
}

func (g *alignedWindowOp) fireLatePane(w model.Window, row *slowPathRecord) {
	t, isNew := g.firedWindows.Window(w)
	if isNew {
		g.expiryQueue.Add(g.lifetime.Expiry(w), w)
	}
	i := addRecordToTable(g.firedWindows, t, row, initFiredAccumulator)
	if g.op.CheckStoreFailure() { // after a failed state read, the pane would lack earlier elements
		return
	}
	values := t.Values.(*firedWindowValues)
	c := &values.panes[i]
	pane := model.Pane{Index: c.Panes, NonSpeculativeIndex: c.Panes, Timing: model.Late, First: c.Panes == 0}
	c.Panes++
	g.emitPane(w, pane, t.Keys, i, values.accs)
	g.discardFiredAccumulator(values, i)
}

// discardFiredAccumulator frees the accumulator of an emitted pane, unless panes are accumulating.
func (g *alignedWindowOp) discardFiredAccumulator(values *firedWindowValues, i backend.Entry) {
	if g.lifetime.Panes != model.Accumulating {
		values.accs.Free(i)
		values.panes[i].Live = false
	}
}

// emitPane emits the pane of one key. The index i selects both the key in keys and its accumulator in accs.
func (g *alignedWindowOp) emitPane(w model.Window, pane model.Pane, keys backend.Keys, i backend.Entry, accs backend.AccumulatorSlab) {
	g.meta = model.Meta{Timestamp: w.MaxTimestamp(), Window: w, Pane: pane}
	g.currentFiringKey = firingKey{keys, i}
	g.op.Counts.Panes++
	g.op.Enter(&g.meta, &g.currentFiringKey)
	g.acc.out.fire(&g.meta, keys, i, accs, i)
}

// Advance implements [engine.Receiver]. It fires the windows that end at or before watermark, and drops those that expire by then.
func (g *alignedWindowOp) Advance(_ int, watermark model.Timestamp) {
	for !g.op.Failed() {
		if g.spilledFiring.WindowMerger != nil {
			g.fireNextKeys()
		} else if w, ok := g.firingQueue.PopDue(watermark); ok {
			delete(g.queuedWindows, w)
			g.watermark = max(g.watermark, w.End)
			g.fireWindow(w)
		} else {
			break
		}
		if g.evictExcess(); g.op.ShouldPause() {
			return
		}
	}
	g.watermark, g.keyGroupWatermarks = watermark, nil
	for {
		w, ok := g.expiryQueue.PopDue(watermark)
		if !ok {
			break
		}
		g.firedWindows.Drop(w)
	}
	g.op.PreloadSpilledState()
}

func (g *alignedWindowOp) fireWindow(w model.Window) {
	g.resetKeyGroupWatermarksBefore(w)
	if g.blocks.covers(w) {
		if g.setCurrentWindow(w); g.blocks.mergeWindow(w, g.mergeScratch) {
			g.resetRunningTotal()
			g.fireTable(w, g.mergeScratch, nil)
			return
		}
		g.clearMergedSlices()
	}
	parts := g.slicesOf(w)
	t := g.unfiredSlices.Lookup(parts[0])
	shared := g.hasSharedSlices(w, parts)
	if walk := g.unfiredSlices.NewMerger(parts, g.firstUnfiredKeyGroup(w)); walk != nil {
		g.resetRunningTotal()
		g.spilledFiring = spilledWindowIterator{walk, w}
		return
	}
	var order *slidingTotal
	if shared { // shared slices must keep their accumulators
		g.setCurrentWindow(w)
		if g.selectRunningTotal(parts) {
			g.lastWindowAccumulatorCount = g.runningTotal.slideTo(parts, g.unfiredSlices)
			t, order = g.runningTotal.accumulatorsToFire(), g.runningTotal
		} else {
			t = g.mergeSlices(parts)
		}
	}
	g.fireTable(w, t, order)
}

// fireTable fires window w, whose accumulators are in t, which may be nil. The order is as for fireOnTimePanes.
func (g *alignedWindowOp) fireTable(w model.Window, t *backend.Table, order *slidingTotal) {
	if t != nil && t.Len() > 0 {
		if g.blocks != nil {
			g.blocks.lastKeyCount = t.Len()
		}
		g.lastWindowValueCount = g.runningTotal.valuesIn(t)
		g.op.AddToStepWork(t.Len())
		g.fireOnTimePanes(w, t, order)
	}
	g.dropFinishedSlices(w)
}

// dropFinishedSlices drops the slices that no later window needs.
func (g *alignedWindowOp) dropFinishedSlices(w model.Window) {
	g.lastFiredEnd = w.End
	if g.runningTotal != nil && g.runningTotal.inUse() {
		g.setCurrentWindow(w)
		g.currentFiringKey = firingKey{} // release the reference to the running total's keys
		g.runningTotal.afterWindowFired(g.slicesToDrop[w])
	}
	if g.slicing == nil {
		g.dropSlice(w)
	}
	for _, s := range g.slicesToDrop[w] {
		g.dropSlice(s)
	}
	delete(g.slicesToDrop, w)
	g.clearMergedSlices()
}

func (g *alignedWindowOp) clearMergedSlices() { g.clearScratch(g.mergeScratch) }

func (g *alignedWindowOp) clearScratch(t *backend.Table) {
	if g.acc.reusesAccumulators {
		t.ClearForReuse()
	} else {
		t.Clear()
	}
}

// setCurrentWindow records w as the context for errors raised while the combiner merges its slices.
func (g *alignedWindowOp) setCurrentWindow(w model.Window) {
	g.meta = model.Meta{Timestamp: w.MaxTimestamp(), Window: w}
	g.op.Enter(&g.meta, nil)
}

// selectRunningTotal reports whether the window with the given slices should be computed from the running total. If
// not, it resets the total. The decision is based on the accumulators and values in the previously fired window, so a
// task that fires only one window never builds a total.
func (g *alignedWindowOp) selectRunningTotal(parts []model.Window) bool {
	if g.runningTotal == nil {
		return false
	}
	load := g.lastWindowAccumulatorCount + g.lastWindowValueCount
	isCheaper := load >= slidingTotalOverhead/2 && g.runningTotal.isCheaperThanMerging(load, max(1, len(g.windowsOf(parts[0]))))
	if !isCheaper && g.runningTotal.inUse() {
		g.runningTotal.reset()
	}
	return isCheaper
}

// hasSharedSlices reports whether w shares any slice with another window.
func (g *alignedWindowOp) hasSharedSlices(w model.Window, slices []model.Window) bool {
	return len(slices) > 1 || g.slicing != nil && g.lastWindowOf(slices[0]) != w
}

// lastWindowOf returns the window of slice s that fires last.
func (g *alignedWindowOp) lastWindowOf(s model.Window) model.Window {
	if g.blocks.covers(s) {
		_, last := g.blocks.windowEnds(s)
		return g.blocks.windowEndingAt(last)
	}
	return slices.MaxFunc(g.windowsOf(s), model.Window.Compare)
}

func (g *alignedWindowOp) dropSlice(s model.Window) {
	g.unfiredSlices.Drop(s)
	g.blocks.discard(s)
	if g.lastSlice == s {
		g.lastTable = nil
	}
}

func (g *alignedWindowOp) mergeSlices(parts []model.Window) *backend.Table {
	g.lastWindowAccumulatorCount = 0
	for _, s := range parts {
		if t := g.unfiredSlices.Lookup(s); t != nil {
			g.acc.tables.merge(g.mergeScratch, t, nil)
			g.lastWindowAccumulatorCount += t.Len()
		}
	}
	return g.mergeScratch
}

// fireOnTimePanes emits the on-time panes of w and retains the state needed for late panes. If table t was computed
// from a running total, that total is passed as the last argument and determines the order in which keys fire.
// Otherwise the last argument is nil.
func (g *alignedWindowOp) fireOnTimePanes(w model.Window, t *backend.Table, order *slidingTotal) {
	expiry := g.lifetime.Expiry(w)
	var keep *backend.Table
	var firedValues *firedWindowValues
	if expiry > w.End {
		isNew := false
		if keep, isNew = g.firedWindows.Window(w); isNew {
			g.expiryQueue.Add(expiry, w)
		}
		firedValues = keep.Values.(*firedWindowValues)
	}
	accs := t.Values.(backend.AccumulatorSlab)
	pane := model.Pane{Timing: model.OnTime, First: true, Last: keep == nil}
	if keep == nil && g.canFireBatched(t) { // no batching if accumulators are kept for late panes, because a result may alias one
		g.fireBatched(w, pane, t, order)
		return
	}
	fire := func(i backend.Entry) bool {
		if g.keyGroupWatermarks != nil && g.hasFiredForKey(w, backend.HashOf(t.Keys, i)) {
			return true
		}
		g.emitPane(w, pane, t.Keys, i, accs)
		if keep != nil {
			j := g.acc.tables.copyAccumulator(keep, firedValues.accs, t, i)
			firedValues.panes[j] = closedPanes{Live: true, Panes: 1}
			if g.discardFiredAccumulator(firedValues, j); g.firedWindows.ShouldSampleSize() {
				keep.MeasureAfterAdd(j)
			}
		}
		return !g.op.Failed()
	}
	if order != nil {
		for _, i := range order.keyIndexesInFiringOrder() {
			if !fire(i) {
				break
			}
		}
	} else {
		t.Each(fire)
	}
}
