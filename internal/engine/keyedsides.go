package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// keyedSidesOp is the Receiver of a stateful DoFn with side inputs. Its sideInputOp keeps the side inputs and the elements
// that wait for them, and its keyedOp runs the DoFn.
//
// Invariant: the DoFn is called only for a window whose side inputs are ready. The keyedOp's watermark therefore stays behind
// the waiting elements, and behind a due timer that cannot fire yet. The sideInputOp follows that watermark, so a side input
// window outlives the timers that read it.
type keyedSidesOp struct {
	keyed *keyedOp
	sides *sideInputOp

	// inputWatermark decides which elements are late, so that this does not depend on the speed of a side input. For
	// merging windows, the keyedOp decides, and so may accept more elements.
	inputWatermark model.Timestamp
	// pendingWatermark stores inputWatermark while isBehind, because some runners report each watermark only once.
	pendingWatermark *backend.TaskCells
	isBehind         bool    // the keyedOp has not completed its advance to inputWatermark
	hasBlockedTimer  [2]bool // by clock
	isReleasing      bool    // the keyedOp is processing elements that have waited
	sideWindows      []model.Window
}

// AddSideInputs gives side inputs to an exchange from [NewKeyedExchange]. The DoFn reads them with [ReadSideView].
//
// Only waiting elements are handled by reflection. In exchange, a DoFn without side inputs compiles no code for them.
func (x *Exchange) AddSideInputs(inputs []*SideInput) {
	newKeyed := x.receiver
	x.sideInputs = inputs
	x.hash = nil // a key's trace cannot be replayed without the side inputs
	x.receiver = func(op *Op, outs [][]any) Receiver {
		// Sinks ignore the output of a failed task, so a failed lookup must be noticed first.
		checkLookups := probe(func(*model.Meta, any) { op.SideInputLookupFailed() })
		for port := range outs {
			outs[port] = append([]any{checkLookups}, outs[port]...)
		}
		return newKeyedSidesOp(newKeyed(op, outs).(*keyedOp), inputs, reflect.TypeOf(x.batches[0]).Elem())
	}
}

func newKeyedSidesOp(keyed *keyedOp, inputs []*SideInput, batchType reflect.Type) *keyedSidesOp {
	op := keyed.op
	op.perPortWatermarks = true
	o := &keyedSidesOp{
		keyed:          keyed,
		sides:          newSideInputOp(op, inputs, waitingRecordOps(batchType.Field(0).Type)),
		inputWatermark: model.MinTimestamp,
		sideWindows:    make([]model.Window, len(inputs)),
	}
	o.pendingWatermark = openTaskCells(op, "pending watermark", backend.PlainCodec(reflect.TypeFor[sideProgress]()), backend.TaskKind{
		New: func() any { return new(sideProgress) }, Replicated: true, Merge: mergeSideInputWatermarks,
	})
	o.sides.releasesOnRequest = true
	o.sides.loadView = func([]model.Window) {}
	var isQuarantined func(*model.Meta, reflect.Value) bool
	if op.QuarantineEnabled() { // an element in a checkpoint does not pass the sender's filter again
		isQuarantined = op.task.cfg.PoisonFilter.Sieve(op)
	}
	o.sides.processBuffered = func(waiting any, from, to int) {
		batch := reflect.New(batchType)
		batch.Elem().Field(0).Set(withoutQuarantined(op, waitingRecords(waiting).Slice(from, to), isQuarantined))
		o.isReleasing = true
		keyed.processBatch(batch.Interface())
		o.isReleasing = false
	}
	keyed.sides = o
	return o
}

// waitingRecordOps is like bufferedElementsOpsFor, for a slice type of KeyedElements.
func waitingRecordOps(records reflect.Type) bufferedElementsOps {
	cell := reflect.StructOf([]reflect.StructField{
		{Name: "Elements", Type: records},
		{Name: "Earliest", Type: reflect.TypeFor[model.Timestamp]()},
	})
	earliest := func(c any) *model.Timestamp {
		return reflect.ValueOf(c).Elem().Field(1).Addr().Interface().(*model.Timestamp)
	}
	return bufferedElementsOps{
		codec: backend.PlainCodec(cell),
		empty: func() any {
			c := reflect.New(cell).Interface()
			*earliest(c) = model.MaxTimestamp
			return c
		},
		earliest: earliest,
		len:      func(c any) int { return waitingRecords(c).Len() },
	}
}

func waitingRecords(cell any) reflect.Value { return reflect.ValueOf(cell).Elem().Field(0) }

// withoutQuarantined filters a slice of KeyedElements. The predicate may be nil.
func withoutQuarantined(op *Op, records reflect.Value, isQuarantined func(*model.Meta, reflect.Value) bool) reflect.Value {
	if isQuarantined == nil {
		return records
	}
	kept := reflect.Zero(records.Type())
	for _, r := range records.Seq2() {
		m := r.FieldByName("Meta").Interface().(model.Meta)
		if !isQuarantined(&m, reconstructKV(r, op.Node.Inputs[0].Type, &m.Timestamp)) {
			kept = reflect.Append(kept, r)
		}
	}
	return kept
}

// ReadSideView returns a view for the window of the DoFn's current call. Its inputs start at index first among those passed to
// [Exchange.AddSideInputs].
func ReadSideView[S any](op *Op, view SideView[S], first int) (S, error) {
	o := op.keyed.sides
	return view.read(o.sides.replicas[first:], o.mapWindow(o.keyed.call.meta.Window)[first:])
}

// mapWindow returns the window of each side input for a main input window. The result is valid until the next call.
func (o *keyedSidesOp) mapWindow(main model.Window) []model.Window {
	for i, side := range o.sides.replicas {
		o.sideWindows[i] = side.sideWindowFor(main)
	}
	return o.sideWindows
}

// disposition decides what happens to an arriving element.
func (o *keyedSidesOp) disposition(w model.Window) elementDisposition {
	isMerging := o.keyed.windows.mergingFn != nil // only the keyedOp knows the merged window
	switch {
	case o.isReleasing:
		return dispositionProcess
	case !isMerging && w.End <= o.inputWatermark && o.keyed.lifetime.Expiry(w) <= o.inputWatermark:
		return dispositionDrop
	}
	return o.sides.dispositionOf(w)
}

// lateWatermark returns the watermark by which elements are dropped.
func (g *keyedOp) lateWatermark() model.Timestamp {
	if g.sides != nil {
		return g.sides.inputWatermark
	}
	return g.watermark
}

// bufferIfNotReady reports whether the KeyedElement that record points to must wait, and buffers it if so.
func (o *keyedSidesOp) bufferIfNotReady(m *model.Meta, hash uint64, record any) bool {
	if o.disposition(m.Window) != dispositionBuffer {
		return false
	}
	held := *m
	held.Timestamp = min(m.Timestamp, m.Window.MaxTimestamp()) // the window must not expire meanwhile

	// The element is stored with its key, so that both reach the same task after rescaling.
	op := o.keyed.op
	before := op.SetOriginKeyGroup(backend.KeyGroup(hash, op.task.cfg.KeyGroups))
	records := waitingRecords(o.sides.bufferFor(&held))
	op.RestoreOriginKeyGroup(before)

	n := records.Len()
	records.Grow(1)
	records.SetLen(n + 1)
	records.Index(n).Set(reflect.ValueOf(record).Elem())
	return true
}

// blocksNextTimer reports whether the earliest wakeup of a clock is due, but must wait for a side input. That happens while a
// table catches up after a restart, and after an upgrade has added a side input.
func (o *keyedSidesOp) blocksNextTimer(clock int, now model.Timestamp) bool {
	queue := o.keyed.wakeupQueues[clock].items
	o.hasBlockedTimer[clock] = len(queue) > 0 && queue[0].at <= now && !o.isReady(queue[0].window)
	return o.hasBlockedTimer[clock]
}

func (o *keyedSidesOp) isReady(main model.Window) bool {
	return !o.keyed.op.isRebuilt() && o.sides.dispositionOf(main) != dispositionBuffer
}

// catchUp does the work that is due, as far as the side inputs allow. If the task pauses, a later call continues.
func (o *keyedSidesOp) catchUp() {
	k := o.keyed
	if k.justRestored {
		k.justRestored, o.isBehind = false, true
	}
	if o.hasBlockedTimer[backend.ProcessingTime] { // a waiting element or the end of the input would cancel overdue timers
		k.AdvanceProcessingTime(k.op.task.now)
		if k.op.task.Paused() {
			o.hasBlockedTimer[backend.ProcessingTime] = true
			return
		}
	}
	o.sides.processIfReady()
	if o.isBehind {
		o.advanceEventTime()
	}
	o.evictExcess()
}

// catchUpWithPauses has the task call Advance, in which it may pause.
func (o *keyedSidesOp) catchUpWithPauses() { o.keyed.op.task.advanceReceiverTime(0) }

func (o *keyedSidesOp) advanceEventTime() {
	k := o.keyed
	to := max(k.watermark, min(o.inputWatermark, o.sides.hold))
	// The expiry of the global window has no wakeup that blocksNextTimer could see.
	isBlocked := to > k.watermark && to >= model.EndOfGlobalWindow && IsGlobalWindowFn(windowingOf(k.op.Node).Strategy.Windows) && !o.isReady(model.GlobalWindow)
	if !isBlocked {
		k.Advance(0, to)
		isBlocked = o.hasBlockedTimer[backend.EventTime] || k.op.task.Paused() || k.op.Failed()
	}
	if !isBlocked {
		o.sides.Advance(0, to)
	}

	o.isBehind = isBlocked || to < o.inputWatermark
	if o.isBehind {
		cell, _ := o.pendingWatermark.Window(model.GlobalWindow)
		cell.V.(*sideProgress).Main = o.inputWatermark
	} else if o.pendingWatermark.Lookup(model.GlobalWindow) != nil {
		o.pendingWatermark.Drop(model.GlobalWindow)
	}
}

// Receive implements [Receiver].
func (o *keyedSidesOp) Receive(port int, batch any) {
	if port > 0 {
		o.sides.Receive(port, batch)
		o.catchUpWithPauses()
		return
	}
	if o.keyed.justRestored {
		o.catchUp()
	}
	o.keyed.processBatch(batch)
	o.evictExcess()
}

// Loaded implements [initialLoadListener].
func (o *keyedSidesOp) Loaded(port int) {
	o.sides.Loaded(port)
	o.catchUpWithPauses()
}

// Advance implements [Receiver].
func (o *keyedSidesOp) Advance(port int, watermark model.Timestamp) {
	if port > 0 {
		o.sides.Advance(port, watermark)
	} else if watermark > o.inputWatermark {
		o.inputWatermark, o.isBehind = watermark, true
	}
	o.catchUp()
}

// AdvanceProcessingTime implements [Receiver].
func (o *keyedSidesOp) AdvanceProcessingTime(now model.Timestamp) {
	o.keyed.AdvanceProcessingTime(now)
	o.evictExcess()
}

// NextProcessingTime implements [Receiver].
func (o *keyedSidesOp) NextProcessingTime() model.Timestamp {
	if o.hasBlockedTimer[backend.ProcessingTime] {
		return model.MaxTimestamp
	}
	return o.keyed.NextProcessingTime()
}

// NextWatermark implements [Receiver].
func (o *keyedSidesOp) NextWatermark() model.Timestamp {
	if !o.isBehind {
		return min(o.keyed.NextWatermark(), o.sides.NextWatermark())
	}
	next := model.MaxTimestamp
	for _, side := range o.sides.replicas {
		next = min(next, side.nextReadyCheck)
	}
	return next
}

// Hold implements [Receiver].
func (o *keyedSidesOp) Hold() model.Timestamp {
	hold := min(o.keyed.Hold(), o.sides.Hold())
	if o.isBehind { // a window that ends at the watermark may not have emitted yet
		return min(hold, max(o.keyed.watermark-1, model.MinTimestamp))
	}
	return hold
}

// holder returns the part that causes the hold.
func (o *keyedSidesOp) holder() Receiver {
	if o.Hold() < o.keyed.Hold() {
		return o.sides
	}
	return o.keyed
}
