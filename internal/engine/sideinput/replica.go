package sideinput

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
)

// A SideInput is one collection of a [SideView].
type SideInput struct {
	// What is the input's name in error messages.
	What string
	// Whole is set if each element is a slice holding an entire pane, which replaces the previous pane.
	Whole bool
	// Log is set if the collection is a table's changelog. In a changelog, an element that is not part of a pane
	// supersedes all earlier elements. If Newest is set, every element supersedes earlier elements, regardless of its
	// pane index.
	Log, Newest bool
	// Empty is set if the collection is a table that may have no rows. It then becomes ready after its initial load,
	// even if empty.
	Empty bool
	// Keyed is set for a map or multimap, Single for a map, and Appends for a list.
	Keyed, Single, Appends bool
	// Equal is the type of the values that an [EqualFunc] compares to find a retracted element. Encode is the encoder for
	// that type, and is set if the collection has retractions.
	Equal  reflect.Type
	Encode *coder.Untyped
	// NewLock returns a lock, which the engine cannot create. If it is set, long lists with retractions are indexed.
	NewLock func() Locker

	// Generic callbacks: newSender creates the sender, newContents creates empty contents, and forEachInPane visits the elements of a
	// whole pane. Elements are passed as pointers.
	element       reflect.Type
	newSender     func(op *engine.Op, port int) any
	newContents   func(EqualFunc) SideContents
	forEachInPane func(pane any, add func(v any))
	saved         savedSideType
	// keyOfLoad is set only by [NewLoadsView]. It returns a pointer to the key of a packed value with one row.
	keyOfLoad func(packed any) any
}

// hasLoads reports whether each pane is a load of a table, or the difference between two loads.
func (in *SideInput) hasLoads() bool { return in.keyOfLoad != nil }

// A Locker is a mutual exclusion lock.
type Locker interface {
	Lock()
	Unlock()
}

// Ports returns the ports through which an exchange receives the side inputs.
//
//go:noinline
func Ports(inputs []*SideInput) (ports []engine.SidePort) {
	for _, in := range inputs {
		newCoder := func() (engine.BatchCoder, error) { return newSideInputBatchCoder(in.sentType()) }
		ports = append(ports, engine.SidePort{NewSender: in.newSender, NewCoder: newCoder})
	}
	return ports
}

// sentType is the type of the elements that are sent: single ones, or whole panes.
func (in *SideInput) sentType() reflect.Type {
	if in.Whole {
		return reflect.SliceOf(in.element)
	}
	return in.element
}

// annotateError annotates err with the side input's name and window.
func (in *SideInput) annotateError(w model.Window, err error) error {
	switch {
	case err == nil:
		return nil
	case w.IsZero():
		return fmt.Errorf("side input %s has no window matching the element's window: %w", in.What, err)
	}
	return fmt.Errorf("side input %s, window %v: %w", in.What, w, err)
}

// A sideInputRecord carries a side input element to every task, together with the retractions that precede it, so that the
// replacement is atomic.
type sideInputRecord struct {
	retractions []sideInputElement
	hasElement  bool // the record has an element in addition to its retractions
	sideInputElement
}

type sideInputElement struct {
	meta model.Meta
	v    any // a pointer
}

// A sideInputBroadcaster is the upstream side of a side input.
type sideInputBroadcaster struct {
	op          *engine.Op
	out         *engine.ExchangeOutput[sideInputRecord]
	retractions []sideInputElement
}

func newSideInputBroadcaster(op *engine.Op, port int) *sideInputBroadcaster {
	b := &sideInputBroadcaster{op: op, out: engine.NewExchangeOutput[sideInputRecord](op, port)}
	op.OnUpdateEnd(b.flushRetractions)
	b.out.Writer.BeforeWatermark = func(model.Timestamp) { b.flushRetractions() }
	return b
}

// flushRetractions sends the buffered retractions that have no replacement.
func (b *sideInputBroadcaster) flushRetractions() {
	if len(b.retractions) > 0 {
		b.send(sideInputRecord{})
	}
}

// broadcastElement broadcasts the element that v points to, which must not be modified afterwards.
func (b *sideInputBroadcaster) broadcastElement(m *model.Meta, v any) {
	if m.Pane.Retraction {
		b.retractions = append(b.retractions, sideInputElement{*m, v})
		return
	}
	b.send(sideInputRecord{hasElement: true, sideInputElement: sideInputElement{*m, v}})
}

func (b *sideInputBroadcaster) send(r sideInputRecord) {
	r.retractions, b.retractions = b.retractions, nil
	for task := range b.out.Writer.DownstreamTaskCount {
		*engine.AppendRecordForTask(b.out, task) = r
		if to := b.out.Batches[task]; b.op.InUpdate() {
			to.Updates.Add(len(to.Rows), b.op)
		}
	}
}

// A Replica is a task's local copy of a side input, organized by window. A side input window is dropped once
// all main input windows that read it have expired, including their allowed lateness, and no buffered element is
// waiting for it.
type Replica struct {
	op              *engine.Op
	sideInput       *SideInput
	windowing       *model.Windowing
	windows         engine.WindowExploder // assigns windows to the side input's elements
	windowMappingFn func(main model.Window) model.Window
	lateness        time.Duration           // allowed lateness of the main input
	watcher         engine.SideInputWatcher // nil except in a test
	// panesReplace is set if an element replaces those of earlier panes.
	panesReplace bool
	// completeAtEnd is set if a window is complete when the watermark reaches its end.
	completeAtEnd bool
	// unbounded is set if the side input is unbounded and in the global window. That window might otherwise never become
	// ready, so an element that is not part of a pane makes it ready, as an early pane would.
	unbounded bool
	// awaitsLoad is set if early panes are not read before initialLoadDone, the end of the side input's initial load.
	awaitsLoad, initialLoadDone bool
	// mayBeEmpty is set if the side input needs no element to become ready.
	mayBeEmpty bool
	// readyIfEmpty is set once the initial load of a possibly empty table has finished.
	readyIfEmpty bool

	watermark       model.Timestamp
	mainWatermark   model.Timestamp    // watermark of the main input
	releasedUntil   model.Timestamp    // end of the last window dropped before the restore, when the allowed lateness may have been shorter
	windowStates    *backend.TaskCells // a sideWindowState by window
	emptyContents   SideContents       // contents of windows without elements
	windowRefCounts map[model.Window]int
	expiryQueue     timequeue.WindowQueue
	// readinessChanged is set if a window may have become ready since releaseReadyElements last ran. nextReadyCheck is the
	// watermark at which the next window may become ready.
	readinessChanged bool
	nextReadyCheck   model.Timestamp

	savedPerKey bool // the contents are saved key by key
	// earliestAwaitedEnd is the earliest end time among the side input windows that buffered elements are waiting for.
	// releasedByPeersUntil is the time up to which all other tasks have finished with side input windows, by window end.
	// retainedForPeers holds the windows that are kept only because other tasks may still need them, ordered by end time.
	earliestAwaitedEnd, releasedByPeersUntil model.Timestamp
	retainedForPeers                         timequeue.WindowQueue
}

// A sideWindowState holds the contents of one side input window.
type sideWindowState struct {
	contents SideContents
	table    *Replica
	tracker  *backend.BroadcastStateTracker
	pooled   *backend.Pooled // keeps the contents of a whole pane in the pool
	// hasPane is set once any pane has arrived. The early field is set once an early pane has arrived.
	hasPane, early bool
}

func (in *SideInput) newReplica(op *engine.Op, port int) *Replica {
	main, side := op.Node.Inputs[0].Windowing, op.Node.Inputs[port]
	w := side.Windowing

	// A bounded input has been read completely at the end of its initial load, even if a time filter keeps it open.
	isKeptOpen := !side.Unbounded && op.Config().Stage.IsKeptOpen(side)
	t := &Replica{
		watcher:          op.SideInputWatcher(),
		op:               op,
		sideInput:        in,
		windowing:        w,
		windows:          engine.WindowExploder{Op: op, Windowing: w},
		windowMappingFn:  sideWindowMapping(main, w),
		lateness:         main.Strategy.Lateness,
		panesReplace:     w.Grouped && !w.Retractions,
		completeAtEnd:    !w.Grouped || firesAtEnd(w.Strategy.Trigger),
		unbounded:        (side.Unbounded || isKeptOpen) && engine.IsGlobalWindowFn(w.Strategy.Windows),
		mayBeEmpty:       in.Empty || isKeptOpen && engine.IsTableStrategy(w.Strategy),
		awaitsLoad:       op.Config().TracksInitialLoad && engine.IsGlobalWindowFn(w.Strategy.Windows) && !sharesSource(op.Node.Inputs[0].Producer, side.Producer),
		watermark:        model.MinTimestamp,
		mainWatermark:    model.MinTimestamp,
		releasedUntil:    model.MinTimestamp,
		windowRefCounts:  map[model.Window]int{},
		readinessChanged: true,
		nextReadyCheck:   model.MaxTimestamp,

		earliestAwaitedEnd:   model.MaxTimestamp,
		releasedByPeersUntil: model.MinTimestamp,
	}
	t.openState(port)
	t.emptyContents = t.newContents()
	return t
}

// receive applies the records of a batch.
func (t *Replica) receive(batch any) {
	rows := batch.(*engine.Records[sideInputRecord]).Rows
	for i := range rows {
		r := &rows[i]
		for j := range r.retractions {
			t.addToWindows(&r.retractions[j])
		}
		if r.hasElement {
			t.addToWindows(&r.sideInputElement)
		}
	}
}

// addToWindows adds an element to each of its windows.
func (t *Replica) addToWindows(e *sideInputElement) {
	t.op.Enter(&e.meta, e.v)
	if t.windowing.Assigned {
		t.applyElement(&e.meta, e.v)
		return
	}
	m := &t.windows.ElementMeta
	for _, m.Window = range t.windows.Windows(&e.meta, e.v) {
		t.applyElement(m, e.v)
	}
}

// applyElement applies an element or retraction to its window. A whole pane replaces all contents of the window.
func (t *Replica) applyElement(m *model.Meta, v any) {
	if t.lacksBase(m.Window, v) {
		return
	}
	c := t.openWindowState(m)
	if c == nil {
		return
	}
	if !t.savedPerKey && (t.sideInput.Whole || !t.sideInput.Appends || m.Pane.Retraction) {
		c.tracker.RequireFullRewrite()
	}
	switch {
	case t.sideInput.hasLoads():
		if err := c.contents.(loadContents).applyPane(v); err != nil {
			t.op.Fail(m, nil, t.sideInput.annotateError(m.Window, err))
		}

		// The task refers to its last element until the next one, which would keep a whole load in memory.
		t.op.Enter(m, nil)
	case t.sideInput.Whole:
		c.contents = t.newContents()
		if !m.Pane.Retraction {
			t.sideInput.forEachInPane(v, func(v any) { c.contents.add(v, 0) })
		}
	case m.Pane.Retraction:
		t.retract(c, v)
	case t.sideInput.Newest, t.sideInput.Log && m.Pane.Timing == model.Unknown:
		c.contents.add(v, newestPane)
	case t.panesReplace:
		c.contents.add(v, m.Pane.Index)
	default:
		c.contents.add(v, 0)
	}
}

// retract removes an element. Every task receives it, so only task 0 counts it if it is unmatched.
func (t *Replica) retract(c *sideWindowState, v any) {
	found := c.contents.remove(v)
	if task, _ := t.op.TaskIndexAndCount(); !found && task == 0 {
		t.op.CountUnmatchedRetraction()
	}
}

// openWindowState returns the sideWindowState of m's window, or nil if the element is too late or the main input can no
// longer need it. Only task 0 counts dropped elements.
func (t *Replica) openWindowState(m *model.Meta) *sideWindowState {
	w := m.Window
	if t.windowing.Strategy.Expiry(w) <= t.watermark && !t.op.IsRebuilt() {
		if i, _ := t.op.TaskIndexAndCount(); i == 0 {
			t.op.Counts.CountDropped(m)
		}
		return nil
	}
	unneeded := t.isObsolete(w) && t.windowRefCounts[w] == 0
	if unneeded && w.End <= t.releasedByPeersUntil {
		return nil
	}
	cell, isNew := t.windowStates.Window(w)
	c := cell.V.(*sideWindowState)
	if isNew && unneeded {
		t.dropWindow(w)
	} else if isNew {
		t.expiryQueue.Add(w.End.Add(t.lateness), w)
	}
	if t.windowing.Grouped && (m.Pane.Timing != model.Unknown || t.unbounded) {
		early := c.early || m.Pane.Timing == model.Early || m.Pane.Timing == model.Unknown
		t.readinessChanged = t.readinessChanged || !c.hasPane || early != c.early
		c.hasPane, c.early = true, early
	}
	return c
}

func (t *Replica) newContents() SideContents {
	if t.sideInput.Encode == nil || t.sideInput.Whole { // pooled contents must not refer to their task
		return t.sideInput.newContents(nil)
	}
	lists := new(t.op.ListType(t.sideInput.Encode, tables.ElementAtByReflection))
	contents := t.sideInput.newContents(lists.Equal)
	if c, ok := contents.(interface{ matcher() *sideMatcher }); ok && t.sideInput.NewLock != nil {
		c.matcher().lists, c.matcher().lock = lists, t.sideInput.NewLock()
	}
	return contents
}

// contents returns the contents of window w.
func (t *Replica) contents(w model.Window) SideContents {
	if c := t.windowState(w); c != nil {
		return c.contents
	}
	return t.emptyContents
}

func (t *Replica) windowState(w model.Window) *sideWindowState {
	if cell := t.windowStates.Lookup(w); cell != nil {
		return cell.V.(*sideWindowState)
	}
	return nil
}

// advance raises the watermark of the side input.
func (t *Replica) advance(watermark model.Timestamp) {
	t.watermark = max(t.watermark, watermark)
	t.readinessChanged = t.readinessChanged || t.watermark >= t.nextReadyCheck
}

// sideWindowFor returns the side input's window for a window of the main input. It is zero if
// there is none.
func (t *Replica) sideWindowFor(main model.Window) model.Window {
	return t.windowMappingFn(main)
}

// isReady reports whether side input window w can be read.
func (t *Replica) isReady(w model.Window) bool {
	switch {
	case w.IsZero(), t.windowing.Strategy.Expiry(w) <= t.watermark, t.completeAtEnd && w.End <= t.watermark:
		return true
	case !t.windowing.Grouped:
		return false
	}
	c := t.windowState(w)
	if c == nil {
		return t.readyIfEmpty
	}
	return c.early && (t.initialLoadDone || !t.awaitsLoad) || c.hasPane && w.End <= t.watermark
}

// markLoaded records that the initial load has finished.
func (t *Replica) markLoaded() {
	t.initialLoadDone, t.readyIfEmpty, t.readinessChanged = true, t.mayBeEmpty && t.unbounded, true
}

// sharesSource reports whether nodes a and b have a common upstream source. If a main input and a side input share a
// source, then waiting for the side input to read its initial data would buffer all main input elements read in the
// meantime.
func sharesSource(a, b *model.Node) bool {
	sources := engine.SourcesOf(a)
	return slices.ContainsFunc(engine.SourcesOf(b), func(n *model.Node) bool { return slices.Contains(sources, n) })
}

// nextReadyWatermark is the lowest watermark, after the present one, at which w may become ready.
func (t *Replica) nextReadyWatermark(w model.Window) model.Timestamp {
	next := model.MaxTimestamp
	for _, at := range []model.Timestamp{w.End, t.windowing.Strategy.Expiry(w)} {
		if at > t.watermark {
			next = min(next, at)
		}
	}
	return next
}

// isObsolete reports whether no future main input element can need w. Buffered elements may still need it.
func (t *Replica) isObsolete(w model.Window) bool {
	return !w.IsZero() && (w.End <= t.releasedUntil || w.End.Add(t.lateness) <= t.mainWatermark)
}

// pin keeps side input window w from being dropped while buffered elements need it. Each call must be paired with unpin.
func (t *Replica) pin(w model.Window) {
	t.windowRefCounts[w]++
	t.scheduleReadinessCheck(w)
}

// scheduleReadinessCheck records when w may become ready.
func (t *Replica) scheduleReadinessCheck(w model.Window) {
	t.nextReadyCheck = min(t.nextReadyCheck, t.nextReadyWatermark(w))
	if !w.IsZero() {
		t.earliestAwaitedEnd = min(t.earliestAwaitedEnd, w.End)
	}
}

func (t *Replica) unpin(w model.Window) {
	if t.windowRefCounts[w]--; t.windowRefCounts[w] > 0 {
		return
	}
	delete(t.windowRefCounts, w)
	if t.isObsolete(w) {
		t.dropWindow(w)
	}
}

// dropObsoleteWindows advances the main input watermark and drops obsolete windows.
func (t *Replica) dropObsoleteWindows(watermark model.Timestamp) {
	t.mainWatermark = watermark
	for {
		w, ok := t.expiryQueue.PopDue(watermark)
		if !ok {
			return
		}
		if t.windowRefCounts[w] == 0 {
			t.dropWindow(w)
		}
	}
}

// sideWindowMapping returns the function that maps each main input window to a side input window. If both inputs have
// the same WindowFn, each window maps to itself. Otherwise a main input window maps to the side input window that
// contains its last instant. If several side input windows do, the one that ends first is chosen.
func sideWindowMapping(main, side *model.Windowing) func(model.Window) model.Window {
	fn := side.Strategy.Windows
	switch {
	case engine.IsGlobalWindowFn(fn):
		return func(model.Window) model.Window { return model.GlobalWindow }
	case reflect.DeepEqual(fn, main.Strategy.Windows):
		return func(w model.Window) model.Window { return w }
	}
	var scratch []model.Window
	return func(w model.Window) model.Window {
		if scratch = fn.AssignWindows(scratch[:0], w.MaxTimestamp()); len(scratch) == 0 {
			return model.Window{}
		}
		return slices.MinFunc(scratch, model.Window.Compare)
	}
}

// firesAtEnd reports whether trigger fires a non-empty window by the time the watermark reaches its end. It
// determines this by simulating a sample window.
func firesAtEnd(trigger model.Trigger) bool {
	if trigger == nil {
		trigger = triggers.Default{}
	}
	var wake model.Wakeups
	tree := model.NewTriggerTree(trigger)
	cells := make([]model.TriggerCell, tree.Size())
	w := model.Window{Start: 0, End: 1_000_000}
	c := tree.Root(w, model.MinTimestamp, 0, cells, &wake)
	trigger.OnElement(c)
	c.Set(w, w.End, 0, cells, &wake)
	return trigger.ShouldFire(c)
}

// watchValue omits a list whose memory a retraction or a later pane may reuse.
func (t *Replica) watchValue(value any) {
	_, isList := t.emptyContents.(interface{ isList() })
	if !isList || !t.panesReplace && !t.windowing.Retractions {
		t.watcher.WatchSideInput(t.op, value)
	}
}
