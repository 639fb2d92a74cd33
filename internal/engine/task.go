package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

func (t *Task) notifyObserver(e Event) {
	if t.cfg.Observe != nil {
		t.cfg.Observe(e)
	}
}

// A Task is one parallel instance of a stage, with its own head operator, fused transforms and senders. The runner
// steps the task from one goroutine at a time and drains the outbox after each step. A task that has returned an
// error must not be stepped again.
type Task struct {
	cfg      Config
	ops      []*Op
	receiver Receiver // nil for a source
	hooks    Hooks    // of the receiver
	source   Source
	pools    []Pool // batch pool of each input port

	in                   *inputChannels  // nil for a source
	sentWatermark        model.Timestamp // last output watermark
	lateThreshold        model.Timestamp // elements before this time are late in some downstream task; never less than sentWatermark
	last                 LastWatermark   // of the main input, or of a source's own splits
	idle                 bool            // the idle status last reported downstream
	idleUntil            model.Timestamp // the limit of that status; see Message.IdleUntil
	initialLoadReported  bool            // the end of the initial load has been reported downstream; see Message.Loaded
	senders              []sender
	preAggregators       []*PreAggregator // among the senders
	receivesAccumulators bool             // see Message.HasAccumulators
	outbox               []Envelope
	outboxRows           int // records in outbox
	now                  model.Timestamp
	clockSkew            time.Duration // how far now is ahead of the wall clock
	err                  error
	cursor               UserCodeCursor
	rowMeta              model.Meta // cursor metadata while an aggregation processes a record
	done                 bool
	awaitingAsync        bool // the input has ended, but asynchronous results are outstanding
	throttled            bool // see SetThrottled
	aligner              barrierAligner
	pause                pauseState
	output               largeOutput

	interruptedAdvance interruptedWatermarkAdvance

	atomicUpdateSeq     uint64          // sequence number of the atomic update being emitted; 0 if none
	atomicUpdateTime    model.Timestamp // event time of that atomic update
	atomicUpdateCount   uint64          // number of atomic updates started
	fullBatches         []pendingBatch  // to send at the end of the atomic update
	updateCallbacks     []func()        // callbacks for the end of each atomic update
	originOverride      int             // 1 + the key group passed to setOriginKeyGroup, or 0
	firstKeyGroup       int             // the first key group that the task owns
	hasAsync            bool            // the task has an AsyncOperator
	schedulingStepCount uint64          // calls of Settle
	inputWatermark      model.Timestamp // result of firstOperatorWatermark in the last scheduling step; valid if hasAsync is set

	snapshot       *Snapshot
	droppedSamples []DroppedSample // samples awaiting TakeDroppedSamples
	quarantine     quarantineState
	trace          *receiverTrace // nil unless the stage's first operator can be traced

	replayer    Replayer
	taps        []*tapProbe
	rowFailures RowFailures // see Op.WithholdFailure

	frozenClock *FrozenClock // nil except in offline jobs
}

// A sender is the upstream side of an exchange.
type sender interface {
	// flush sends everything that must arrive before watermark. Then it sends the watermark
	// to every downstream task.
	flush(watermark model.Timestamp)
	// flushWithoutWatermark sends the partially filled batches. It is used when the task has nothing else to do.
	flushWithoutWatermark()
	// flushAccumulators moves all pre-aggregated output to batches, so that the next message to each task completes it.
	flushAccumulators()
	// broadcastStatus sends the task's idleness downstream. An idle task first flushes all buffered output, because
	// downstream watermarks do not wait for it.
	broadcastStatus()
	// sendBarrier flushes all buffered output and then sends the barrier.
	sendBarrier(id uint64)
	// sendEndOfInput flushes all buffered output and then signals the end of the channel.
	sendEndOfInput()
}

// NewTask builds a task, converting a panic in user code into an error. After an error, there is nothing to close.
func NewTask(cfg Config) (*Task, error) {
	t := &Task{
		cfg:            cfg,
		sentWatermark:  model.MinTimestamp,
		lateThreshold:  model.MinTimestamp,
		inputWatermark: model.MinTimestamp,
		now:            model.MinTimestamp,
		firstKeyGroup:  cfg.firstKeyGroup(),
	}
	t.source = newSource(t)
	t.replayer.task = t
	t.frozenClock = frozenClockOf(cfg.Context)
	if err := t.callWithRecover(nil, t.build); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Task) build() error {
	cfg, built := &t.cfg, map[*model.Node]fusedOp{}
	s := cfg.Stage
	for _, n := range slices.Backward(cfg.Subgraph.bodyOf(s)) {
		spec, ok := n.Spec.(FusedSpec)
		if !ok {
			return fmt.Errorf("engine: %s: %T is not a FusedSpec", n.Name, n.Spec)
		}
		op := t.op(n)
		outs := t.outputConsumers(op, built)
		t.cursor.op = op
		built[n] = fusedOp{op, op.WithPoisonFilter(op.interceptInput(0, spec.Fuse(op, outs)))}
	}
	t.cursor.op = nil // with a nil op, panics are attributed to the stage's first operator
	switch spec := s.Head.Spec.(type) {
	case SourceSpec:
		op := t.op(s.Head)
		t.source.build(spec, op, t.outputConsumers(op, built))
	case ExchangeSpec:
		op := t.op(s.Head)
		outs := t.withholdPartialWindows(op, t.outputConsumers(op, built))
		outs = t.replayer.addReplayProbes(t.replayer.addZoneProbe(s.Head, outs))
		t.receiver = spec.Receiver(op, t.traceReceiver(op, outs))
		t.hooks = t.receiver.Hooks()
		t.in = newInputChannels(s, cfg.Of, op.perPortWatermarks)
		for port := range s.Head.Inputs {
			t.pools = append(t.pools, cfg.Pool(s.Head, port))
		}
	default:
		return fmt.Errorf("engine: %s: %T is neither a SourceSpec nor an ExchangeSpec", s.Head.Name, spec)
	}
	return nil
}

func (t *Task) op(n *model.Node) *Op {
	op := &Op{task: t, Node: n, highest: model.MinTimestamp}
	t.ops = append(t.ops, op)
	return op
}

// A fusedOp is an op with the Emit that takes its input.
type fusedOp struct {
	op   *Op
	emit any
}

// outputConsumers lists the consumers of each output of operator `from`. It creates a sender for each output that feeds
// an exchange.
func (t *Task) outputConsumers(from *Op, built map[*model.Node]fusedOp) [][]any {
	outs := make([][]any, len(from.Node.Outputs))
	for port, c := range from.Node.Outputs {
		for _, consumer := range c.Consumers {
			if !t.cfg.Subgraph.runs(consumer) {
				outs[port] = t.appendTapProbes(from, consumer, nil, outs[port])
				continue
			}
			to := built[consumer.Node]
			if consumer.Node.Class == model.Exchange {
				to.op = t.op(consumer.Node)
				to.op.isSender = true
				to.emit = to.op.withPoisonFilterForPort(consumer.Port, consumer.Node.Spec.(ExchangeSpec).Sender(to.op, consumer.Port))
				to.emit = to.op.interceptInput(consumer.Port, to.emit)
			}
			if outs[port] = t.appendTapProbes(from, consumer, to.emit, outs[port]); t.cfg.Inspector == nil {
				outs[port] = append(outs[port], to.emit)
			} else {
				outs[port] = t.appendEmitWithProbes(from, port, consumer, to, outs[port])
			}
			if port == 0 {
				from.consumers = append(from.consumers, to.op)
			}
		}
		outs[port] = from.interceptOutput(port, t.addWatchProbes(from, c, outs[port]))
	}
	return outs
}

// Receive processes a message from an upstream task.
func (t *Task) Receive(m Message) error {
	if t.err != nil {
		return t.err
	}
	t.receive(m)
	return t.err
}

func (t *Task) receive(m Message) {
	defer t.recover()
	if t.aligner.bufferIfBlocked(m) {
		return
	}
	t.processMessage(m)
	t.processAlignedBarrier()
}

// processMessage applies the fields of m in order: batch, watermark, status, barrier and end of input.
func (t *Task) processMessage(m Message) {
	if !m.Idle && !m.End && !t.pause.paused {
		t.advancePortWatermark(t.in.setActive(m.Channel))
	}
	if t.in.portByChannel[m.Channel] == 0 {
		t.last.merge(m.Last)
	}
	t.receivesAccumulators = m.HasAccumulators
	midway := t.interruptedAdvance.awaitingBarrier
	if midway {
		t.processBatchAheadOfBarrier(m)
	}
	if t.pause.deferIfPaused(m) {
		return
	}
	if m.Traced != nil {
		t.traceElements(m.Traced)
	}
	if m.Batch != nil {
		if !midway && t.receiveBatch(m) {
			t.pause.deferIfPaused(m)
			return
		}
		m.Batch.(interface{ Reset() }).Reset()
		t.pools[m.Port].Put(m.Batch)
		t.cursor.op = nil // the cursor may point into the recycled batch
		m.Batch = nil
	}
	if m.Traced != nil {
		m.Traced, t.trace.receiving = nil, false
	}
	if m.Watermark != model.MinTimestamp && t.err == nil && !t.pause.paused {
		t.advancePortWatermark(t.in.advance(m.Channel, m.Watermark))
	}
	if t.pause.deferIfPaused(m) {
		return
	}
	if m.Loaded || m.End && t.in.isExhausted(m.Channel) {
		t.markChannelLoaded(m.Channel)
	}
	if m.Idle && t.err == nil {
		t.advancePortWatermark(t.in.setIdle(m.Channel, m.IdleUntil))
	}
	if t.pause.deferIfPaused(m) {
		return
	}
	t.forwardWatermark()
	if m.Barrier != 0 && t.err == nil {
		if t.aligner.barrier == 0 {
			t.notifyObserver(Aligning)
		}
		t.aligner.recordBarrier(m, t.in)
	}
	if m.End {
		t.in.markEnded(m.Channel)
		if t.interruptedAdvance.inputEnded = t.in.openChannels == 0 && t.interruptedAdvance.awaitingBarrier; t.in.openChannels == 0 && !t.interruptedAdvance.awaitingBarrier && t.err == nil {
			t.finish()
		}
	}
}

// advancePortWatermark passes a port's watermark to the receiver if it rose. A task that has interrupted a watermark
// advance for a barrier defers the call.
func (t *Task) advancePortWatermark(port int, advanced bool) {
	if advanced && !t.interruptedAdvance.awaitingBarrier {
		t.advanceReceiverTime(port)
	}
}

// AdvanceProcessingTime raises the processing time to now.
func (t *Task) AdvanceProcessingTime(now model.Timestamp) error {
	if t.frozenClock != nil && t.receiver != nil {
		now = t.frozenClock.Now
	}
	switch {
	case t.err != nil || now <= t.now:
	case t.interruptedAdvance.awaitingBarrier && t.in.mainWatermarks().min >= model.EndOfGlobalWindow: // processing-time timers do not fire after the input has ended
	case t.receiver == nil || t.interruptedAdvance.awaitingBarrier:
		t.now = now
	default:
		t.advanceProcessingTime(now)
	}
	return t.err
}

// SetAhead sets how far processing time is ahead of the wall clock, which happens after the wall clock is set back.
func (t *Task) SetAhead(offset time.Duration) { t.clockSkew = offset }

func (t *Task) advanceProcessingTime(now model.Timestamp) {
	defer t.recover()
	if t.hasAsync && t.cfg.Ready != nil {
		t.fireTimersWhileAsyncHasCapacity(now)
	} else {
		t.now = now
		t.advanceReceiverTime(processingTimePort)
	}
	t.forwardWatermark()
}

// InputWatermarkCount returns the number of input watermarks: one per input if the task has side inputs, and one otherwise.
func (t *Task) InputWatermarkCount() int { return len(t.in.ports) }

// Advance raises the watermark of an input; port is 0 if all inputs share one. It is for runners that track
// watermarks themselves instead of sending them in messages.
func (t *Task) Advance(port int, watermark model.Timestamp) error {
	if t.err == nil {
		t.advanceAllChannels(port, watermark)
	}
	return t.err
}

func (t *Task) advanceAllChannels(port int, watermark model.Timestamp) {
	defer t.recover()
	if t.in.ports[port].advanceAll(watermark) {
		t.advanceReceiver(port)
	}
	t.forwardWatermark()
}

// NextWatermark returns the lowest watermark at which the task has work due, assuming no further input.
func (t *Task) NextWatermark() model.Timestamp { return t.receiver.NextWatermark() }

// Hold returns a lower bound on the timestamps of future output for the input received so far, or MaxTimestamp if
// there is none.
func (t *Task) Hold() model.Timestamp { return t.receiver.Hold() }

// NextProcessingTime returns the task's next processing-time wakeup, or MaxTimestamp if there is none.
func (t *Task) NextProcessingTime() model.Timestamp {
	switch {
	case t.done || t.interruptedAdvance.awaitingBarrier:
		return model.MaxTimestamp
	case t.receiver == nil:
		return t.source.nextReaderWakeup()
	case t.frozenClock != nil && t.now >= t.frozenClock.Now:
		return model.MaxTimestamp
	}
	return t.receiver.NextProcessingTime()
}

// forwardWatermark sends the watermark and the task's idleness downstream if they changed. It does nothing during an
// unfinished watermark or processing-time advance.
func (t *Task) forwardWatermark() {
	if t.pause.paused || t.interruptedAdvance.awaitingBarrier {
		return
	}
	if t.emitPendingResults(); t.err != nil {
		return
	}
	wasIdle, load := t.idle, t.cfg.TracksInitialLoad && !t.initialLoadReported && t.hasFinishedInitialLoad()
	isIdle := t.isIdle()
	if isIdle && !wasIdle { // the first idle message lets the receiver's watermark pass any accumulator that follows it
		for _, s := range t.senders {
			s.flushAccumulators()
		}
	}
	if load { // the message that ends the initial load must be the last, and these senders have two writers
		for _, p := range t.preAggregators {
			p.flushAccumulators()
		}
	}
	t.idle = isIdle
	t.initialLoadReported = t.initialLoadReported || load
	w := t.watermark()
	if t.checkStoreFailure() {
		return
	}
	limitChanged := t.updateIdleLimit()
	if w > t.sentWatermark {
		for _, s := range t.senders {
			s.flush(w)
		}
		t.sentWatermark, t.lateThreshold = w, max(t.lateThreshold, w)
		if !t.idle {
			return // the watermark messages already carried the idle and initial-load status
		}
	}
	if t.idle != wasIdle || limitChanged || load {
		for _, s := range t.senders {
			s.broadcastStatus()
		}
	}
}

// watermark returns a lower bound on the timestamps of the task's future output. It may be conservative but must
// never be too high, so records are always sent before a watermark that passes them.
func (t *Task) watermark() model.Timestamp {
	w := t.firstOperatorWatermark()
	if !t.hasAsync {
		return w
	}
	t.inputWatermark = max(t.inputWatermark, w)
	hold := t.pendingWatermarkHold()
	if w == model.MaxTimestamp && hold < w && t.last.IsKnown {
		// Otherwise the timing of the remaining calls would decide how far the watermark passes the last one.
		return min(hold, t.last.At)
	}
	return min(w, hold)
}

// firstOperatorWatermark returns the output watermark of the stage's head operator.
func (t *Task) firstOperatorWatermark() model.Timestamp {
	if t.receiver != nil {
		return min(t.in.mainWatermarks().min, t.receiver.Hold())
	}
	return t.source.watermark()
}

// isIdle reports whether the task will emit nothing until an idle split, in this task or upstream, becomes active. The
// result is false while the stage's first operator holds back the watermark.
func (t *Task) isIdle() bool {
	if t.Waits() {
		return false
	}
	if t.receiver == nil {
		return t.source.hasOnlyIdleSplits()
	}
	in := t.in.mainWatermarks()
	return in.idleCount > 0 && in.isIdle() && t.receiver.Hold() >= in.min
}

// flushOps makes the operators emit output that is buffered only in memory, in topological order.
func (t *Task) flushOps() {
	for i := len(t.ops) - 1; i >= 0 && t.err == nil; i-- {
		if f := t.ops[i].onFlush; f != nil {
			t.ops[i].Enter(&model.Meta{}, nil)
			f()
		}
	}
}

// finish flushes the task's operators and then signals the end of input downstream. If asynchronous results are
// outstanding, the signal is sent by a later call to Settle, once they have arrived.
func (t *Task) finish() {
	t.flushOps()
	t.checkLosses()
	if t.hasAsync { // release the watermark held by asynchronous operators
		t.forwardWatermark()
		t.awaitingAsync = t.Waits()
	}
	if t.err != nil || t.awaitingAsync {
		return
	}
	for _, s := range t.senders {
		s.sendEndOfInput()
	}
	t.done = true
}

// Flush sends the batches that are not full yet. The runner calls it when the task has
// nothing else to do.
func (t *Task) Flush() {
	if t.err != nil {
		return
	}
	for _, s := range t.senders {
		s.flushWithoutWatermark()
	}
}

// Outbox returns the messages that the task sent since the last call. The slice belongs to
// the task and is valid until its next step.
func (t *Task) Outbox() []Envelope {
	out := t.outbox
	t.outbox, t.outboxRows = t.outbox[:0], 0
	return out
}

// Stage is the stage that the task is an instance of.
func (t *Task) Stage() *plan.Stage { return t.cfg.Stage }

// Source returns the part of the task that reads splits. It has no splits unless the stage begins with a source.
func (t *Task) Source() *Source { return &t.source }

// Replayer returns the part of the task that an upgrade uses.
func (t *Task) Replayer() *Replayer { return &t.replayer }

// Receiver returns the first operator of the stage, or nil for a source.
func (t *Task) Receiver() Receiver { return t.receiver }

// Done reports whether the task has sent its last message.
func (t *Task) Done() bool { return t.done }

// Watermark returns the task's last output watermark.
func (t *Task) Watermark() model.Timestamp { return t.sentWatermark }

// Close closes the task's readers and operators. It is called once, even after a failure.
func (t *Task) Close() error {
	first := t.source.close()
	for i := len(t.ops) - 1; i >= 0; i-- {
		if c := t.ops[i].onClose; c != nil {
			if err := t.callWithRecover(t.ops[i], c); err != nil && first == nil {
				first = err
			}
		}
	}
	return first
}

// Begin runs the callbacks registered with [Op.OnBegin]. The runner calls it before the task processes any input.
func (t *Task) Begin() error {
	for _, op := range t.ops {
		if op.onBegin == nil {
			continue
		}
		if err := t.callWithRecover(op, op.onBegin); err != nil {
			t.err = err
			return err
		}
	}
	return nil
}
