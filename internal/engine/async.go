package engine

import (
	"context"
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// An AsyncOperator calls an external system and emits the results later, in another scheduling step of its task. Like
// any operator, it is owned by its task. The task collects the available results before forwarding a watermark.
//
// Barriers do not wait for results. In-flight elements are checkpointed as task state and resubmitted after a restore.
// If Config.Ready is nil, the task waits for all results in every scheduling step, so no elements are in flight at a
// barrier.
type AsyncOperator interface {
	// Settle emits the available results. If all is set, it waits for the outstanding ones too.
	Settle(all bool)
	// Waits reports whether any results are outstanding.
	Waits() bool
	// Outstanding returns the sequence numbers of the oldest and newest outstanding calls, or zeros if there are
	// none.
	Outstanding() (oldest, newest uint64)
	// Limits returns the timeout and attempt limits of the operator's calls.
	Limits() CallLimits
	// Room returns the operator's remaining capacity in elements, for backpressure. Excess elements are still
	// accepted.
	Room() int
	// Hold returns a lower bound on the timestamps of outstanding results, or MaxTimestamp if there are none.
	Hold() model.Timestamp
	// Save appends the in-flight elements, in order, to one slice per key group. An element belongs to the key group that
	// produced it ([Op.OriginKeyGroup]). The callback returns a pointer to the slice for a given key group.
	Save(into func(origin int) any)
	// Resume resubmits the elements of one key group. The from argument points to a slice written by Save. Resume is called
	// before the task begins.
	Resume(from any)
}

// inFlightStateName is the state name for an AsyncOperator's in-flight elements.
const inFlightStateName = "waiting"

// RegisterAsync registers p as o's asynchronous operator. The second argument is the slice type in which in-flight
// elements are checkpointed. When a result arrives and no Settle call is waiting for it, p must call the returned
// function, which is safe to call from any goroutine.
func (o *Op) RegisterAsync(p AsyncOperator, elements reflect.Type) (ready func()) {
	o.async, o.task.hasAsync = p, true
	kind := backend.TaskKind{First: o.task.firstKeyGroup, New: func() any { return reflect.New(elements).Interface() }, Merge: func(into, from any) {
		reflect.ValueOf(into).Elem().Set(reflect.AppendSlice(reflect.ValueOf(into).Elem(), reflect.ValueOf(from).Elem()))
	}}
	if ready = o.task.cfg.Ready; ready != nil {
		o.inFlight = OpenTaskCells(o, inFlightStateName, backend.PlainCodec(elements), kind)
		return ready
	}
	if d := o.task.cfg.Resumes; d != nil {
		o.inFlight = backend.OpenTaskCells(d, o.DeclareState(inFlightStateName, backend.PlainCodec(elements)), kind)
	}
	o.OnFlush(func() { p.Settle(true) })
	return func() {}
}

// A CallGate starts the attempts of a task's asynchronous calls in place of Config.After. Before a stop, the runner
// suspends new calls and waits for those in progress, so that the next start repeats no call.
type CallGate interface {
	// Start is like Config.After. A repeatable attempt has no side effects, so a stop need not wait for it.
	Start(delay time.Duration, attempt func(), repeatable bool) (stop func() bool)
	// Suspended reports whether new calls are withheld.
	Suspended() bool
}

type callGateKey struct{}

// WithCallGate returns a Config.Context that makes a task use g. Config.Random must be set too.
func WithCallGate(ctx context.Context, g CallGate) context.Context {
	return context.WithValue(ctx, callGateKey{}, g)
}

// callGate returns the task's gate. It returns nil if there is none, or if no call can span a barrier.
func (t *Task) callGate() (g CallGate) {
	if t.cfg.Ready != nil {
		g, _ = t.cfg.Context.Value(callGateKey{}).(CallGate)
	}
	return g
}

// HasAsync reports whether the task has an [AsyncOperator]. Any goroutine may call it.
func (t *Task) HasAsync() bool { return t.hasAsync }

// AsyncEnv returns Config.After, or the task's [CallGate], and Config.Random, for use by an AsyncOperator.
func (o *Op) AsyncEnv() (after func(time.Duration, func()) (stop func() bool), random func(int64) int64) {
	after = o.task.cfg.After
	if g := o.task.callGate(); g != nil {
		after = func(delay time.Duration, attempt func()) func() bool {
			return g.Start(delay, attempt, o.async.Limits().Paced)
		}
	}
	return after, o.task.cfg.Random
}

// mayHaveHalted reports whether the task has processed a barrier in this step that may be the last before a stop.
func (t *Task) mayHaveHalted() bool {
	return t.snapshot != nil && t.callGate() != nil && t.callGate().Suspended()
}

// EmitCompletedAsyncResults emits the asynchronous results that have arrived since the previous call. The runner calls it once each time
// it schedules the task.
func (t *Task) EmitCompletedAsyncResults() error {
	t.schedulingStepCount++
	if t.err == nil && t.hasAsync && !t.done && !t.mayHaveHalted() {
		t.emitAsyncResults()
	}
	return t.err
}

func (t *Task) emitAsyncResults() {
	defer t.recover()
	if t.source.isInBatch() && !t.awaitingAsync { // do not emit a watermark until the rest of the source batch has been read
		t.emitPendingResults()
		return
	}
	if t.forwardWatermark(); t.awaitingAsync && t.err == nil && !t.Waits() {
		t.finish()
	}
}

// Waits reports whether any asynchronous results are outstanding.
func (t *Task) Waits() bool {
	if t.hasAsync {
		for _, o := range t.ops {
			if o.async != nil && o.async.Waits() {
				return true
			}
		}
	}
	return false
}

// IsAwaitingFinalResults reports whether the task's input has ended while the task still has work to finish: either
// asynchronous results are outstanding, or the task interrupted the firing of windows and timers to process a barrier.
// No more barriers arrive on the input of such a task, so the runner must call [Task.InjectBarrier].
func (t *Task) IsAwaitingFinalResults() bool {
	return t.awaitingAsync || t.interruptedAdvance.awaitingBarrier && t.interruptedAdvance.inputEnded
}

// AsyncCapacity returns the number of elements that the task can accept before the next Settle. If it returns 0, the
// runner should deliver only those elements that are queued ahead of a barrier.
func (t *Task) AsyncCapacity() int {
	switch {
	case t.awaitingAsync:
		return 0
	case !t.hasAsync:
		return math.MaxInt
	}
	capacity := math.MaxInt
	for _, o := range t.ops {
		if o.async != nil {
			capacity = min(capacity, o.async.Room())
		}
	}
	return capacity
}

// InputWatermark returns the task's input watermark as of its last scheduling step. While the asynchronous result for a
// late element is outstanding, its watermark hold is never earlier than this value.
func (o *Op) InputWatermark() model.Timestamp { return o.task.inputWatermark }

// StepCount returns the number of steps the task has started. It is valid only if Config.Ready is set.
func (o *Op) StepCount() uint64 { return o.task.schedulingStepCount }

// fireTimersWhileAsyncHasCapacity advances processing time one timer at a time, and stops when the asynchronous
// operators have no capacity left. Otherwise, after a long delay, a repeating timer would emit all of its overdue
// firings at once.
func (t *Task) fireTimersWhileAsyncHasCapacity(now model.Timestamp) {
	for t.now < now && t.err == nil && t.AsyncCapacity() > 0 {
		t.now = min(now, max(t.receiver.NextProcessingTime(), t.now+1))
		t.traceTime()
		t.receiver.AdvanceProcessingTime(t.now)
	}
}

// emitPendingResults makes the asynchronous operators emit their available results, in topological order.
func (t *Task) emitPendingResults() {
	if !t.hasAsync {
		return
	}
	for i := len(t.ops) - 1; i >= 0 && t.err == nil; i-- {
		if p := t.ops[i].async; p != nil {
			p.Settle(t.cfg.Ready == nil)
		}
	}
}

// pendingWatermarkHold returns the lowest Hold of the asynchronous operators.
func (t *Task) pendingWatermarkHold() model.Timestamp {
	w := model.MaxTimestamp
	if t.hasAsync {
		for _, o := range t.ops {
			if o.async != nil {
				w = min(w, o.async.Hold())
			}
		}
	}
	return w
}

// captureStateForCheckpoint marks the current contents of store d as the state to checkpoint, and returns the value for
// Snapshot.Waiting. In-flight asynchronous elements are copied into the store only for the duration of this call. They
// are encoded immediately, because downstream operators may modify them.
func (t *Task) captureStateForCheckpoint(d *backend.Store) (waiting map[string]bool) {
	for _, o := range t.ops {
		if o.inFlight == nil {
			continue
		}
		if waiting == nil {
			waiting = map[string]bool{}
		}
		hasPending := o.async.Waits()
		if waiting[o.stateName(inFlightStateName)] = hasPending; hasPending {
			o.async.Save(func(origin int) any {
				cell, _ := o.inFlight.WindowInGroup(model.GlobalWindow, origin)
				return cell.V
			})
		}
	}
	d.Freeze()
	t.clearInFlight()
	return waiting
}

// resubmitInFlight resubmits the checkpointed in-flight elements to their operators. Their watermark holds are no
// earlier than out, the checkpointed output watermark.
func (t *Task) resubmitInFlight(out model.Timestamp) {
	if !t.hasAsync {
		return
	}
	t.inputWatermark = max(t.inputWatermark, out)
	for _, o := range t.ops {
		if o.inFlight == nil {
			continue
		}
		o.inFlight.EachCheckpointed(func(c *backend.TaskCell) {
			t.setOriginKeyGroup(c.Group())
			o.async.Resume(c.V)
		})
	}
	t.clearOriginKeyGroup()
	t.clearInFlight()
}

func (t *Task) clearInFlight() {
	for _, o := range t.ops {
		if o.inFlight != nil {
			o.inFlight.Clear()
		}
	}
}
