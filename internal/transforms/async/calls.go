package async

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/failure"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/quota"
	"github.com/millrace/millrace/model"
)

// asyncCalls is the operator of one task. It tracks calls independently of their element
// types. Only runAttempt and invokeWithRecover run outside the task's goroutine.
//
// The operator queues elements while the maximum number of calls is in progress. It blocks the task only when the
// runner asks it to wait for the pending calls.
type asyncCalls struct {
	op             *engine.Op
	config         Config
	hasDeadLetters bool // failures produce dead letters instead of failing the job
	rateLimited    bool // the calls only wait for a rate limiter (LimitRate)
	ctx            context.Context
	notifyReady    func()
	afterFunc      func(time.Duration, func()) (stop func() bool)
	random         func(int64) int64
	started        bool // the task has started
	// snapshotElement appends element i of a call to a checkpoint's list of pending elements. restoreElements resubmits
	// the elements of such a list when the checkpoint is restored.
	snapshotElement func(elements asyncElements, i int, m *model.Meta, into any)
	restoreElements func(from any)
	// unstarted holds the calls that have not started, in input order. The last call may still receive elements.
	unstarted      []*asyncCall
	minHoldQueue   []*asyncCall // unstarted calls with a lower watermark hold than every later call, in order
	queuedElements int          // number of elements in the unstarted calls
	lastInputStep  uint64       // scheduling step in which the last element arrived
	// unemitted holds the started calls whose results have not been emitted, in input order. A failed batch may be split
	// into single-element calls; retries holds the calls in unemitted that were created this way and are waiting for the
	// concurrency limit to let them run.
	unemitted, retries  []*asyncCall
	lastSequenceNumber  uint64          // sequence number of the last call
	callsInFlight       int             // calls in progress or in backoff
	maxCalls, batchSize int             // limits on concurrent calls and on elements per call
	finishedAttempts    chan *asyncCall // finished attempts; buffered so that sends never block
	// concurrencyQuota, if not nil, limits the concurrent calls of all tasks in this process. It is set on runners that have many
	// more tasks than processes, because dividing the limit equally among so many tasks would leave most of it unused.
	concurrencyQuota *quota.Pool
	busy             bool // the pool counts this task as busy
}

// An asyncCall is a batch of elements passed to one call. During an attempt, the attempt's goroutine owns err and
// the results.
type asyncCall struct {
	sequenceNumber uint64 // sequence number; a call split from a failed batch inherits it
	elements       asyncElements
	metas          []model.Meta
	origins        []int           // origin of each element; see engine.Op.OriginKeyGroup
	hold           model.Timestamp // lowest watermark hold of the elements
	ownAttempts    int             // attempts of this call
	totalAttempts  int             // like ownAttempts, but including the attempts of the failed batch that this call was split from
	cancelBackoff  func() bool     // cancels the backoff timer
	err            error
	done           bool
}

// asyncElements holds the elements of a call and, later, their results.
type asyncElements interface {
	// invoke calls the user's function.
	invoke(ctx context.Context) error
	// emit emits each result with the metadata of its input element and that element's origin, the key group that
	// produced it.
	emit(metas []model.Meta, origins []int)
	// emitDeadLetter emits the call's only element as a dead letter.
	emitDeadLetter(m *model.Meta, cause string, attempts int)
	firstElement() any
	// singleElementBatch returns a new batch that contains only element i.
	singleElementBatch(i int) asyncElements
}

// New returns the input function of a task's async operator, with batch size n.
func New[T, U any](op *engine.Op, calls Config, n int, impl Function[T, U]) engine.Emit[T] {
	a := newAsyncCalls(op, calls, n, impl.DeadLetters != nil, reflect.TypeFor[[]asyncElement[T]]())
	a.rateLimited = impl.RateLimited
	enqueue := func(m *model.Meta, v *T) {
		if op.Failed() {
			return
		}
		q := a.callForNextElement()
		if q.elements == nil {
			q.elements = &asyncBatch[T, U]{impl: &impl}
		}
		elements := q.elements.(*asyncBatch[T, U])
		elements.in = append(elements.in, *v)
		a.recordElementMeta(q, m)
	}
	a.snapshotElement = func(elements asyncElements, i int, m *model.Meta, into any) {
		list := into.(*[]asyncElement[T])
		*list = append(*list, asyncElement[T]{*m, elements.(*asyncBatch[T, U]).in[i]})
	}
	resume := op.WithPoisonFilter(engine.Emit[T](enqueue)).(engine.Emit[T]) // filter poison elements here, because restored elements bypass the input's filter
	a.restoreElements = func(from any) {
		list := *from.(*[]asyncElement[T])
		for i := range list {
			resume(&list[i].Meta, &list[i].Value)
		}
	}
	return enqueue
}

func newAsyncCalls(op *engine.Op, calls Config, n int, hasDeadLetters bool, saved reflect.Type) *asyncCalls {
	_, numTasks := op.TaskIndexAndCount()
	if calls.Pause == 0 {
		calls.Pause = 100 * time.Millisecond
	}
	maxCalls := max(1, calls.AtOnce/numTasks)
	var pool *quota.Pool
	if share := quota.ShareFromContext(op.Context()); share != nil {
		maxCalls, pool = calls.AtOnce, share.Pool(op.Node.Name, calls.AtOnce, n)
	}
	a := &asyncCalls{op: op, config: calls, hasDeadLetters: hasDeadLetters, maxCalls: maxCalls, batchSize: n, finishedAttempts: make(chan *asyncCall, maxCalls), concurrencyQuota: pool}
	if a.afterFunc, a.random = op.AsyncEnv(); a.afterFunc == nil {
		a.afterFunc, a.random = runAfter, rand.Int64N
	}
	var cancel context.CancelFunc
	a.ctx, cancel = context.WithCancel(op.Context())
	a.notifyReady = op.RegisterAsync(a, saved)
	op.OnBegin(func() error {
		a.started = true
		return nil
	})
	op.OnClose(func() error {
		cancel()
		for _, q := range a.unemitted {
			if q.cancelBackoff != nil && q.cancelBackoff() {
				a.callsInFlight--
			}
		}
		for ; a.callsInFlight > 0; a.callsInFlight-- { // no call may outlive the job
			<-a.finishedAttempts
		}
		a.setBusy(false)
		return nil
	})
	return a
}

// runAfter calls f in a new goroutine after d.
func runAfter(d time.Duration, f func()) (stop func() bool) {
	if d == 0 {
		go f()
		return nil
	}
	return time.AfterFunc(d, f).Stop
}

// callForNextElement returns the call to which the next element is added.
func (a *asyncCalls) callForNextElement() *asyncCall {
	if n := len(a.unstarted); n > 0 && len(a.unstarted[n-1].metas) < a.batchSize {
		return a.unstarted[n-1]
	}
	a.lastSequenceNumber++
	q := &asyncCall{sequenceNumber: a.lastSequenceNumber, hold: model.MaxTimestamp}
	a.unstarted = append(a.unstarted, q)
	return q
}

// recordElementMeta records the metadata of an element that was added to q.
func (a *asyncCalls) recordElementMeta(q *asyncCall, m *model.Meta) {
	a.lastInputStep = a.op.StepCount()
	a.queuedElements++
	a.setBusy(true)
	q.metas, q.origins = append(q.metas, *m), append(q.origins, a.op.OriginKeyGroup())
	q.hold = min(q.hold, max(m.Timestamp, a.op.InputWatermark()))
	for n := len(a.minHoldQueue); n > 0 && a.minHoldQueue[n-1].hold >= q.hold; n-- { // this also removes q itself if it is the last entry
		a.minHoldQueue = a.minHoldQueue[:n-1]
	}
	a.minHoldQueue = append(a.minHoldQueue, q)
	if len(q.metas) == a.batchSize { // start only full batches; a partial one waits for more input
		if a.concurrencyQuota != nil && len(a.finishedAttempts) > 0 {
			// The task may be blocked in an upstream LimitRate, and then does not collect finished calls. Collect them here
			// to free their concurrency slots. Otherwise rate-limited elements would queue up, and their calls would start in
			// a burst.
			a.collectFinished()
		}
		a.startCalls(false)
	}
}

// collectFinished handles the attempts that have finished, and emits their results.
func (a *asyncCalls) collectFinished() {
	for len(a.finishedAttempts) > 0 {
		a.handleAttemptResult(<-a.finishedAttempts)
	}
	a.emitFinished()
	a.setBusy(a.Waits())
}

// setBusy reports to the shared concurrency pool whether the task has calls outstanding.
func (a *asyncCalls) setBusy(busy bool) {
	if a.concurrencyQuota == nil || a.busy == busy {
		return
	}
	if a.busy = busy; busy {
		a.concurrencyQuota.AddBusyTasks(1)
	} else {
		a.concurrencyQuota.AddBusyTasks(-1)
	}
}

// Settle emits the available results and, if all is set, waits for all pending calls. It implements [engine.AsyncOperator].
func (a *asyncCalls) Settle(all bool) {
	for {
		a.collectFinished()
		a.startCalls(false)
		if !all && a.shouldWaitForInput() {
			a.notifyReady() // request another scheduling step
		} else {
			a.startCalls(true)
		}
		if !all || a.callsInFlight == 0 || a.op.Failed() {
			return
		}
		select {
		case q := <-a.finishedAttempts:
			a.handleAttemptResult(q)
		case <-a.ctx.Done(): // do not wait out a backoff
			q := a.unemitted[0]
			a.op.Fail(&q.metas[0], q.elements.firstElement(), context.Cause(a.ctx))
			return
		}
	}
}

// shouldWaitForInput reports whether the next batch should wait for more input. While other calls are in progress, the
// batch waits until the task completes a scheduling step without receiving an element. This keeps batches large under
// load.
func (a *asyncCalls) shouldWaitForInput() bool {
	return len(a.unstarted) > 0 && a.callsInFlight > 0 && len(a.unemitted) < a.maxCalls && a.op.StepCount() < a.lastInputStep+2
}

// Waits reports whether any results are outstanding. It implements [engine.AsyncOperator].
func (a *asyncCalls) Waits() bool { return len(a.unemitted)+len(a.unstarted) > 0 }

// Outstanding returns the sequence numbers of the oldest and newest outstanding calls. It implements
// [engine.AsyncOperator].
func (a *asyncCalls) Outstanding() (oldest, newest uint64) {
	for _, calls := range [][]*asyncCall{a.unemitted, a.unstarted} {
		if n := len(calls); n > 0 {
			if oldest == 0 {
				oldest = calls[0].sequenceNumber
			}
			newest = calls[n-1].sequenceNumber
		}
	}
	return oldest, newest
}

// Limits returns the timeout and attempt limits of the calls. It implements [engine.AsyncOperator].
func (a *asyncCalls) Limits() engine.CallLimits {
	return engine.CallLimits{Paced: a.rateLimited, Timeout: a.config.Timeout, Attempts: max(1, a.config.Attempts)}
}

// Room returns the remaining queue capacity, in elements. It implements [engine.AsyncOperator]. The queue holds one
// full batch per call slot, so that a new call can start as soon as another finishes.
func (a *asyncCalls) Room() int {
	const maxBatchSize = 1 << 20 // caps an unlimited batch size
	return max(0, a.maxCalls*min(a.batchSize, maxBatchSize)-a.queuedElements)
}

// Hold returns the watermark hold of the pending elements. It implements [engine.AsyncOperator].
func (a *asyncCalls) Hold() model.Timestamp {
	at := model.MaxTimestamp
	if len(a.minHoldQueue) > 0 {
		at = a.minHoldQueue[0].hold
	}
	for _, q := range a.unemitted {
		at = min(at, q.hold)
	}
	return at
}

// Save adds the pending elements to a checkpoint. It implements [engine.AsyncOperator].
func (a *asyncCalls) Save(into func(origin int) any) {
	last, list := -1, any(nil)
	for _, calls := range [][]*asyncCall{a.unemitted, a.unstarted} {
		for _, q := range calls {
			for i := range q.metas {
				if origin := q.origins[i]; origin != last {
					last, list = origin, into(origin)
				}
				a.snapshotElement(q.elements, i, &q.metas[i], list)
			}
		}
	}
}

// Resume resubmits elements restored from a checkpoint. It implements [engine.AsyncOperator].
func (a *asyncCalls) Resume(from any) { a.restoreElements(from) }

// startCalls starts queued calls up to the concurrency limit. It starts a partial batch only if allowPartial is set.
func (a *asyncCalls) startCalls(allowPartial bool) {
	if !a.started || a.op.Failed() {
		return
	}
	free := min(a.maxCalls-a.callsInFlight, len(a.retries))
	for _, q := range a.retries[:free] {
		a.callsInFlight++
		a.scheduleAttempt(q, 0)
	}
	a.retries = slices.Delete(a.retries, 0, free)
	for len(a.unstarted) > 0 && len(a.unemitted) < a.maxCalls {
		q := a.unstarted[0]
		if len(q.metas) < a.batchSize && !allowPartial {
			return
		}
		a.unstarted[0] = nil
		a.unstarted = a.unstarted[1:]
		if a.minHoldQueue[0] == q {
			a.minHoldQueue = a.minHoldQueue[1:]
		}
		a.queuedElements -= len(q.metas)
		a.unemitted = append(a.unemitted, q)
		a.callsInFlight++
		a.scheduleAttempt(q, 0)
	}
}

// scheduleAttempt runs an attempt of call q in another goroutine, after the given pause.
func (a *asyncCalls) scheduleAttempt(q *asyncCall, pause time.Duration) {
	q.cancelBackoff = a.afterFunc(pause, func() { a.runAttempt(q) })
}

// handleAttemptResult processes a finished attempt, retrying or splitting the call if it failed.
func (a *asyncCalls) handleAttemptResult(q *asyncCall) {
	q.ownAttempts++
	q.totalAttempts++
	if q.err != nil && a.ctx.Err() == nil && !errors.As(q.err, new(resultCountError)) {
		if q.ownAttempts < a.config.Attempts && !errors.As(q.err, new(failure.PermanentError)) {
			a.scheduleAttempt(q, a.retryBackoff(q.ownAttempts))
			return
		}
		if q.ownAttempts > 1 {
			q.err = fmt.Errorf("attempt %d: %w", q.ownAttempts, q.err)
		}
	}
	a.callsInFlight--
	q.done = true
	if q.err == nil || len(q.metas) == 1 || !a.hasDeadLetters && !a.op.QuarantineEnabled() || a.isFatal(q.err) {
		return
	}
	// Retry the elements individually to find the one that caused the failure.
	singleCalls := make([]*asyncCall, len(q.metas))
	for i := range q.metas {
		singleCalls[i] = &asyncCall{sequenceNumber: q.sequenceNumber, elements: q.elements.singleElementBatch(i), metas: q.metas[i : i+1], origins: q.origins[i : i+1], hold: q.hold, totalAttempts: q.totalAttempts}
	}
	at := slices.Index(a.unemitted, q)
	a.unemitted = slices.Replace(a.unemitted, at, at+1, singleCalls...)
	a.retries = append(a.retries, singleCalls...)
}

// maxBackoff caps the delay between attempts.
const maxBackoff = time.Minute

// retryBackoff returns the backoff after the nth attempt, with jitter.
func (a *asyncCalls) retryBackoff(n int) time.Duration {
	d := backoff.Exponential{First: a.config.Pause, Max: maxBackoff}.After(max(n, 1))
	return d - time.Duration(a.random(int64(d/2)+1))
}

// isFatal reports whether err fails the job even if the transform has a dead-letter output.
func (a *asyncCalls) isFatal(err error) bool {
	return a.ctx.Err() != nil || errors.As(err, new(failure.NoDeadLetterError)) || errors.As(err, new(resultCountError))
}

// emitFinished emits the results of finished calls. Unless Config.Unordered is set, it stops at the first
// unfinished call.
func (a *asyncCalls) emitFinished() {
	left := a.unemitted[:0]
	for _, q := range a.unemitted {
		switch {
		case !q.done, a.op.Failed(), len(left) > 0 && !a.config.Unordered:
			left = append(left, q)
		case q.err == nil:
			q.elements.emit(q.metas, q.origins)
		case a.hasDeadLetters && !a.isFatal(q.err):
			before := a.op.SetOriginKeyGroup(q.origins[0])
			q.elements.emitDeadLetter(&q.metas[0], q.err.Error(), q.totalAttempts)
			a.op.RestoreOriginKeyGroup(before)
		default:
			if n := len(q.metas); n > 1 {
				q.err = fmt.Errorf("in a batch of %d elements starting with this one: %w", n, q.err)
			}
			a.op.Fail(&q.metas[0], q.elements.firstElement(), q.err)
		}
	}
	clear(a.unemitted[len(left):])
	a.unemitted = left
}

// runAttempt runs one attempt of q and reports its completion to the task.
func (a *asyncCalls) runAttempt(q *asyncCall) {
	defer func() {
		a.finishedAttempts <- q
		a.notifyReady()
	}()
	if a.concurrencyQuota != nil {
		if q.err = a.concurrencyQuota.Acquire(a.ctx); q.err != nil {
			return
		}
		defer a.concurrencyQuota.Release()
	}
	q.err = errGoexitCalled // overwritten unless the function calls runtime.Goexit
	q.err = a.invokeWithRecover(q)
}

var errGoexitCalled = errors.New("the function called runtime.Goexit, as FailNow, Fatal and Skip of package testing do; return an error instead")

// invokeWithRecover calls the function, and turns a panic into an error.
func (a *asyncCalls) invokeWithRecover(q *asyncCall) (err error) {
	ctx := a.ctx
	if limit := a.config.Timeout; limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("call timed out after %v: %w", limit, context.DeadlineExceeded))
		defer cancel()
	}
	defer func() {
		if r := recover(); r != nil {
			err = panicError{fmt.Errorf("panic: %v\n%s", r, debug.Stack())}
		}
	}()
	return q.elements.invoke(ctx)
}

// A Function holds the function and outputs shared by all calls of an operator.
type Function[T, U any] struct {
	RateLimited bool // calls only wait for a rate limiter
	Op          *engine.Op
	Call        func(context.Context, []T) ([]U, error) // returns one result for each element
	Next        engine.Emit[U]
	DeadLetters func(m *model.Meta, element *T, cause string, attempts int) // nil if a failure fails the job
}

// asyncBatch implements asyncElements for a Function.
type asyncBatch[T, U any] struct {
	impl *Function[T, U]
	in   []T
	out  []U
}

// An asyncElement is the checkpointed form of a pending element.
type asyncElement[T any] struct {
	Meta  model.Meta
	Value T
}

func (a *asyncBatch[T, U]) invoke(ctx context.Context) (err error) {
	a.out, err = a.impl.Call(ctx, a.in)
	return err
}

func (a *asyncBatch[T, U]) emit(metas []model.Meta, origins []int) {
	op := a.impl.Op
	before := op.SetOriginKeyGroup(origins[0])
	defer op.RestoreOriginKeyGroup(before)
	for i := range metas {
		if a.impl.Op.Failed() {
			return
		}
		op.SetOriginKeyGroup(origins[i])
		a.impl.Op.Enter(&metas[i], &a.in[i])
		a.impl.Next(&metas[i], &a.out[i])
	}
}

func (a *asyncBatch[T, U]) emitDeadLetter(m *model.Meta, cause string, attempts int) {
	a.impl.Op.Enter(m, &a.in[0])
	a.impl.DeadLetters(m, &a.in[0], cause, attempts)
}

func (a *asyncBatch[T, U]) firstElement() any { return a.in[0] }

func (a *asyncBatch[T, U]) singleElementBatch(i int) asyncElements {
	return &asyncBatch[T, U]{impl: a.impl, in: a.in[i : i+1]}
}
