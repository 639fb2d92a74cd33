package engine

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"strings"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// An Op is the instance of a graph node in one task. Operator code accesses the task through it.
type Op struct {
	task *Task
	Node *model.Node
	// Counts is updated by the operator's implementation.
	Counts Counts
	// Owner lets the package of an operator find that operator, given the Op that it has passed to callbacks. The task does
	// not use it.
	Owner any
	// replacedMeta is the Meta of the element being replaced or deleted. It is set only while the operator emits the
	// changelog entry for that change.
	replacedMeta *model.Meta

	isSender             bool // the op is the sending side of an exchange
	perPortWatermarks    bool // each input port has its own watermark
	onBegin              func() error
	onFlush              func()
	onClose              func() error
	async                AsyncOperator
	initialCallsRecorded bool // hasEmittedInitialAsyncResults has set lastInitialLoadCall
	lastInitialLoadCall  uint64
	// inFlight holds the elements whose results are outstanding, during checkpoint and restore only. It is nil if
	// every step waits for all results.
	inFlight   *backend.TaskCells
	onPrepare  func() ([]byte, error)
	shard      sink.Shard // the sink shard that onPrepare pre-commits
	sinkBuffer SinkBuffer // nil unless the shard keeps its output in memory

	consumers       []*Op           // consumers of the first output
	processBatch    func(*Elements) // nil if the op accepts only single elements or forwards batches
	forwardsBatches bool            // see ForwardBatches
	unpacksBatches  bool            // see AcceptBatches
	collector       *outputBatcher  // see CollectOutput; may be nil

	watched *model.Collection // see WatchUpstream; nil outside tests
	watch   Probe

	quarantineGate        *QuarantineGate // nil until Op.QuarantineGate is called
	quarantineCountDeltas []WithheldDelta // changes in the number of quarantined elements that await a retraction

	highest     model.Timestamp // see ObserveTimestamp
	hasStaleKey bool            // see RecordStaleKey
}

// Counts holds an operator's element counters. An element that belongs to several windows counts as on time if at least
// one of those windows has not fired. In addition, it counts as late or dropped once for each of its windows that has
// fired.
type Counts struct {
	// Read counts the elements that a source read, Written those that a sink wrote.
	Read, Written int64
	// OnTime, Late and Dropped count the input of an aggregation. An element is on time if it arrives before the
	// watermark reaches the end of its window, and late otherwise. It is dropped if the watermark has reached the
	// end plus the allowed lateness.
	OnTime, Late, Dropped int64
	// DroppedRetractions is the number of retractions among Dropped. It is not checkpointed.
	DroppedRetractions int64
	// UnmatchedRetractions counts the retractions that equal no element in the operator's state. It is not checkpointed.
	UnmatchedRetractions int64
	// Windowless counts the elements that the WindowFn assigned to no window.
	Windowless int64
	// Skipped counts the elements that a user function discarded with transforms.ErrSkip.
	Skipped int64
	// DroppedRestored and WindowlessRestored are the Dropped and Windowless counts from before the job was last
	// restarted. Only runners set them.
	DroppedRestored, WindowlessRestored int64
	// Panes counts the panes that were fired.
	Panes int64
	// Waiting is the number of elements currently waiting for side inputs.
	Waiting int64
	// Rows is the current number of rows in a published table.
	Rows int64
	// Withheld counts the results that were not emitted because their windows are incomplete.
	Withheld int64
	// Failing is the number of failing rows that the task has withheld, minus the number of their retractions.
	Failing int64
}

// Add adds o to c.
func (c *Counts) Add(o Counts) {
	c.Read += o.Read
	c.Written += o.Written
	c.OnTime += o.OnTime
	c.Late += o.Late
	c.Dropped += o.Dropped
	c.DroppedRetractions += o.DroppedRetractions
	c.UnmatchedRetractions += o.UnmatchedRetractions
	c.Windowless += o.Windowless
	c.Skipped += o.Skipped
	c.DroppedRestored += o.DroppedRestored
	c.WindowlessRestored += o.WindowlessRestored
	c.Panes += o.Panes
	c.Waiting += o.Waiting
	c.Rows += o.Rows
	c.Withheld += o.Withheld
	c.Failing += o.Failing
}

// CountDropped counts the element with metadata m as dropped.
func (c *Counts) CountDropped(m *model.Meta) {
	c.Dropped++
	if m.Pane.Retraction {
		c.DroppedRetractions++
	}
}

// Context is the context that user code is called with.
func (o *Op) Context() context.Context { return o.task.cfg.Context }

// Config returns the settings of the task, which the caller must not modify.
func (o *Op) Config() *Config { return &o.task.cfg }

// UsePortWatermarks gives each input port its own watermark. A [Receiver] calls it while it is built.
func (o *Op) UsePortWatermarks() { o.perPortWatermarks = true }

// SentWatermark returns the last output watermark, a lower bound on the future output of every operator in the task.
func (o *Op) SentWatermark() model.Timestamp { return o.task.sentWatermark }

// TaskIndexAndCount returns the task's index and the parallelism of its stage.
func (o *Op) TaskIndexAndCount() (index, count int) { return o.task.cfg.Index, o.task.cfg.Of }

// OwnerTaskOf returns the index of the task that owns keys with the given hash.
func (o *Op) OwnerTaskOf(hash uint64) int {
	groups := o.task.cfg.KeyGroups
	return backend.OwnerOfGroup(backend.KeyGroup(hash, groups), groups, o.task.cfg.Of)
}

// Watermark returns the task's output watermark. After a restart, it returns the watermark that a downstream task had
// already reached, if that is higher. Elements emitted now arrive downstream before any watermark higher than the
// result.
func (o *Op) Watermark() model.Timestamp { return o.task.lateThreshold }

// FlushBatches flushes partially filled batches, so that elements emitted later cannot overtake them on any input.
func (o *Op) FlushBatches() { o.task.Flush() }

// FirstInputWatermark returns the watermark of the task's first input. The output watermark may lag it.
func (o *Op) FirstInputWatermark() model.Timestamp { return o.task.in.ports[0].min }

// IsLoading reports whether an input has yet to deliver data that its sources contained when the task started.
func (o *Op) IsLoading() bool { return !o.task.in.allLoaded() }

// Clock returns the wall-clock time last supplied by the runner, and whether one has been supplied.
func (o *Op) Clock() (now model.Timestamp, known bool) {
	return o.task.now.Add(-o.task.clockSkew), o.task.now > model.MinTimestamp
}

// OnBegin makes the task call f before its first element.
func (o *Op) OnBegin(f func() error) { o.onBegin = f }

// OnFlush makes the task call f before it forwards a barrier and at the end of its input. f may emit elements.
func (o *Op) OnFlush(f func()) { o.onFlush = f }

// AfterFlush is like OnFlush, but keeps the function that is already registered, and calls f after it.
func (o *Op) AfterFlush(f func()) {
	first := o.onFlush
	o.onFlush = func() {
		if first != nil {
			first()
		}
		f()
	}
}

// OnClose makes the task call f when the task is closed, even after a failure.
func (o *Op) OnClose(f func() error) { o.onClose = f }

// OnPrepare registers f to make the data written to a sink shard durable.
func (o *Op) OnPrepare(shard sink.Shard, f func() ([]byte, error)) { o.shard, o.onPrepare = shard, f }

// Fail fails the task with an error that user code returned for element v. Only the first error is kept.
func (o *Op) Fail(m *model.Meta, v any, err error) {
	o.collector.flush()             // flush first: if an earlier, buffered element fails downstream, its error takes precedence
	if !o.SideInputLookupFailed() { // a failed side input lookup is the root cause and takes precedence
		o.task.err = o.userError(m, v, err)
	}
}

// FailCurrentElement is Fail for the element last passed to Enter.
func (o *Op) FailCurrentElement(err error) {
	m, v := o.task.cursor.element()
	o.Fail(m, v, err)
}

// Failed reports whether the task has failed, so that a loop over user code can stop.
func (o *Op) Failed() bool { return o.task.err != nil }

// Err returns the task's error, or nil.
func (o *Op) Err() error { return o.task.err }

// Enter records that user code is about to process *v, so that a panic can be attributed to the element. Call it
// before invoking user code, and again after an Emit if more user code follows; otherwise a panic is attributed to
// another transform. Enter costs only three memory writes.
func (o *Op) Enter(m *model.Meta, v any) {
	c := &o.task.cursor
	c.op, c.meta, c.v = o, m, v
}

// A UserCodeCursor identifies the operator whose user code is running or ran last. v points to its element or [Elements].
type UserCodeCursor struct {
	op   *Op
	meta *model.Meta
	v    any
}

// Cursor returns the arguments of the task's last call of Enter, for RestoreCursor.
func (o *Op) Cursor() UserCodeCursor { return o.task.cursor }

// RestoreCursor undoes the calls of Enter that downstream operators have made since c was taken.
func (o *Op) RestoreCursor(c UserCodeCursor) { o.task.cursor = c }

// RecordMeta returns the task's scratch Meta, for passing a [Record], which has none, to Enter or Fail.
func (o *Op) RecordMeta() *model.Meta { return &o.task.rowMeta }

// SetCurrentRecord notes the record being processed, so that a panic in the combiner can be attributed to it.
func (o *Op) SetCurrentRecord(w model.Window, r any) {
	m := &o.task.rowMeta
	m.Timestamp, m.Window = w.MaxTimestamp(), w
	o.Enter(m, r)
}

// recover turns a panic into the task's error.
func (t *Task) recover() {
	r := recover()
	if r == nil {
		return
	}
	t.checkLookupFailure()
	if e := t.panicToError(r); t.err == nil {
		t.err = e
	}
}

// callWithRecover calls user code of op that processes no element, and converts a panic into an error.
func (t *Task) callWithRecover(op *Op, f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = t.panicToError(r)
		}
	}()
	t.cursor = UserCodeCursor{op: op, meta: &model.Meta{}}
	return f()
}

// GoexitError returns the error for a step that ended in runtime.Goexit. The runner must call this method, because the
// task's deferred functions cannot distinguish Goexit from a return. The task must not be stepped again.
func (t *Task) GoexitError() error {
	t.err = t.attributeError(errors.New("the function called runtime.Goexit, as testing's FailNow, Fatal and Skip do; call those only from the test's goroutine, and return an error here"))
	return t.err
}

// panicToError converts a recovered panic into an error. It must be called before the panicking stack unwinds.
func (t *Task) panicToError(r any) error {
	if f, ok := r.(usercode.Failure); ok {
		return t.attributeError(f.Err)
	}
	stack := debug.Stack()
	cause, ok := r.(error)
	if !ok {
		cause = fmt.Errorf("%v", r)
	}
	e := t.attributeError(cause)
	e.Panic, e.Stack = true, string(stack)
	return e
}

// attributeError wraps cause in an error attributed to the user code that ran last.
func (t *Task) attributeError(cause error) *model.UserError {
	if c := t.cursor; c.op != nil {
		m, v := c.element()
		return c.op.userError(m, v, cause)
	}
	return &model.UserError{Transform: t.cfg.Stage.Head.Name, Label: t.cfg.Stage.Head.Label, Site: t.cfg.Stage.Head.Site, Err: cause}
}

func (o *Op) userError(m *model.Meta, v any, err error) *model.UserError {
	e := &model.UserError{Transform: o.Node.Name, Label: o.Node.Label, Site: o.Node.Site, Timestamp: m.Timestamp, Window: m.Window, Err: err}
	o.recordFailedElement(e, m, v)
	if kv, ok := v.(interface{ AnyKey() any }); ok {
		e.Key = formatTruncated(kv.AnyKey())
	}
	if kv, ok := asKeyedElement(v); ok {
		var key any
		key, v = kv.keyAndValue()
		e.Key = formatTruncated(key)
		if !o.isSender && o.receivesAccumulators() { // an accumulator would be mistaken for an element
			v = nil
		}
	}
	if v != nil {
		e.Element = formatTruncated(v)
	}
	if v != nil && (o.Node.Class == model.Fused || o.isSender) && len(o.Node.Inputs) > 0 && !o.Node.Inputs[0].Windowing.Assigned {
		e.Window = singleWindowAt(o.Node.Inputs[0].Windowing, m.Timestamp)
	}
	return e
}

// Dereference returns the value that p points to. If p implements AnyKey or keyedElement, it returns p itself, so that
// error messages can still obtain the key.
func Dereference(p any) any {
	switch p.(type) {
	case interface{ AnyKey() any }, keyedElement, ShuffledRecord:
		return p
	}
	if v := reflect.ValueOf(p); v.Kind() == reflect.Pointer && !v.IsNil() {
		return v.Elem().Interface()
	}
	return p
}

// singleWindowAt returns the window of timestamp t if it has exactly one, or else the zero window.
func singleWindowAt(w *model.Windowing, t model.Timestamp) (only model.Window) {
	defer func() { _ = recover() }() // the user's WindowFn may panic; it may even be what failed
	if w.Strategy.Windows == nil {
		return model.GlobalWindow
	}
	if ws := w.Strategy.Windows.AssignWindows(nil, t); len(ws) == 1 {
		return ws[0]
	}
	return model.Window{}
}

func formatTruncated(v any) (s string) {
	defer func() {
		if recover() != nil { // the user's String method panicked
			s = fmt.Sprintf("%T", v)
		}
	}()
	const limit = 200
	if s = fmt.Sprintf("%+v", v); strings.Contains(s, "0x") { // fmt prints nested pointers as addresses
		return valuetext.Format(v, limit)
	}
	if len(s) > limit {
		s = strings.ToValidUTF8(s[:limit], "") + "..."
	}
	return s
}
