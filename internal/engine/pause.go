package engine

import "github.com/millrace/millrace/model"

// This file lets a task pause while it fires the windows and timers for a new watermark or processing time. A single
// advance of either can fire every key, and so load all keys into memory. No state can be evicted until the checkpoint
// in progress is durable, so a task that exceeds its memory budget pauses until then. A task also pauses after a large
// amount of work or output, so that downstream stages can consume the output and the task can save its state.
//
// Invariant: a paused task sends no watermark beyond Hooks.PausedWatermark, so downstream stages never see a watermark whose
// windows and timers have only partly fired. A paused task processes a barrier only if the runner calls [Task.RequestInterruptForBarrier].

// pauseState records whether a task may pause and, if it has paused, its remaining work.
type pauseState struct {
	allowed             bool // the runner called AllowPauses
	barrierPending      bool // a checkpoint barrier is on its way to the task
	inResumableCall     bool // the receiver is firing due windows or timers, and may pause
	keysProcessed       int  // number of keys whose due windows or timers were processed in this scheduling step
	keysAtLastTimeCheck int  // value of keysProcessed at the last call of Config.StepTooLong

	paused   bool
	port     int       // port whose watermark advanced, processingTimePort or outputPort
	messages []Message // messages not yet fully processed
}

// maxStepWork is the maximum number of keys whose windows or timers a task fires in one scheduling step.
const maxStepWork = 1 << 14

// timeLimitCheckInterval is the number of keys between calls of Config.StepTooLong, which reads a clock.
const timeLimitCheckInterval = 32

// processingTimePort stands in for a port number when processing time advances instead of a watermark.
const processingTimePort = -1

// AllowPauses lets the task pause. The runner calls it before each scheduling step. If barrierPending is true,
// exceeding the memory budget ([backend.Store.OverBudget]) does not pause the task until it has processed the barrier.
// Such a pause ends only when a checkpoint completes, and the checkpoint cannot complete before the task processes the
// barrier.
func (t *Task) AllowPauses(barrierPending bool) {
	t.pause.allowed, t.pause.barrierPending, t.pause.keysProcessed, t.pause.keysAtLastTimeCheck = true, barrierPending, 0, 0
	t.interruptedAdvance.requested = false
}

// EvictExcess evicts state that exceeds the memory budget. The runner calls it after reducing the task's budget.
func (t *Task) EvictExcess() error {
	if t.hooks.EvictExcess != nil && t.err == nil {
		t.evictExcess(t.hooks.EvictExcess)
	}
	return t.err
}

func (t *Task) evictExcess(evict func()) {
	defer t.recover()
	evict()
	t.checkStoreFailure()
}

// Paused reports whether the task is paused. Until [Task.Resume] ends the pause, the runner may only save the task's
// state or call [Task.RequestInterruptForBarrier].
func (t *Task) Paused() bool { return t.pause.paused }

// PausedInTimers reports whether the task paused during a processing-time advance.
func (t *Task) PausedInTimers() bool { return t.pause.paused && t.pause.port == processingTimePort }

// Resume continues a paused task, unless the task is still over its memory budget. The task may pause again, or suspend
// firing to process a barrier (see [Task.RequestInterruptForBarrier]).
func (t *Task) Resume() error {
	// A task that has paused in a batch must finish it before any checkpoint can free its memory.
	if t.err == nil && t.pause.paused && (t.pause.port == outputPort || !t.mustPause()) {
		t.resume()
	}
	return t.err
}

func (t *Task) resume() {
	defer t.recover()
	if t.pause.port == outputPort {
		t.resumeOutput()
		return
	}
	if t.tryInterruptForBarrier() {
		return
	}
	if t.advanceReceiverTime(t.pause.port); t.pause.paused {
		return
	}
	if t.interruptedAdvance.timersDue && t.err == nil && !t.hasAsync {
		t.interruptedAdvance.timersDue = false
		t.forwardWatermark() // otherwise a persistent timer backlog would stall the watermark
		if t.advanceReceiverTime(processingTimePort); t.pause.paused {
			return
		}
	}
	if t.forwardWatermark(); t.interruptedAdvance.inputEnded && t.err == nil {
		t.interruptedAdvance.inputEnded = false
		t.finish()
	}
	t.interruptedAdvance.mustFinishWatermarkAdvance = false
	t.replayDeferred()
}

// replayDeferred processes the messages deferred during a pause.
func (t *Task) replayDeferred() {
	messages := t.pause.messages
	t.pause.messages = nil
	for i := 0; i < len(messages) && t.err == nil; i++ {
		t.receive(messages[i])
	}
}

// advanceReceiverTime advances the receiver to a port's watermark or to the processing time. The task may pause before
// all due windows and timers have fired.
func (t *Task) advanceReceiverTime(port int) {
	t.pause.paused, t.pause.port, t.pause.inResumableCall = false, port, t.pause.allowed
	if port == processingTimePort {
		t.traceTime()
		t.receiver.AdvanceProcessingTime(t.now)
	} else {
		t.advanceReceiver(port)
		t.forwardPausedWatermark()
	}
	t.pause.inResumableCall = false
}

// forwardPausedWatermark sends the progress of a paused watermark advance downstream, if the receiver reports it.
func (t *Task) forwardPausedWatermark() {
	if t.hooks.PausedWatermark == nil || !t.pause.paused || t.hasAsync || t.idle || t.err != nil {
		return
	}

	// At the end of the input, the timing of a pause must not decide how far the watermark passes the last one.
	input := t.in.mainWatermarks().min
	w := min(t.hooks.PausedWatermark(), input)
	if w <= t.sentWatermark || input >= model.EndOfGlobalWindow {
		return
	}
	for _, s := range t.senders {
		s.flush(w)
	}
	t.sentWatermark = w
	t.lateThreshold = max(t.lateThreshold, w)
}

// deferIfPaused buffers m for later replay and returns true if the task is paused. The task may already have applied
// some fields of m. Applying a field twice is harmless, except that the batch must be applied only once.
func (p *pauseState) deferIfPaused(m Message) bool {
	if p.paused {
		p.messages = append(p.messages, m)
	}
	return p.paused
}

func (t *Task) mustPause() bool {
	hasSnapshot := t.snapshot != nil
	return t.Store() != nil && t.Store().OverBudget() && (!t.pause.barrierPending || hasSnapshot)
}

// ShouldPause reports whether the receiver must return before finishing the work that is due. The task repeats the
// call later.
func (o *Op) ShouldPause() bool {
	t := o.task
	t.pause.keysProcessed++
	t.pause.paused = t.pause.inResumableCall && (t.mustPause() || o.WorkLimitReached())
	if t.interruptedAdvance.requested && t.pause.inResumableCall && !t.pause.paused {
		_, t.pause.paused = t.canInterruptForBarrier()
	}
	return t.pause.paused
}

// AddToStepWork counts n more fired keys toward the work limit of the current scheduling step, in addition to the keys
// that ShouldPause counts.
func (o *Op) AddToStepWork(n int) { o.task.pause.keysProcessed += n }

// WorkLimitReached reports whether the step has hit a work, output or time limit. It is always false once the input
// has ended, because the runner may then inject a barrier at any time.
func (o *Op) WorkLimitReached() bool {
	t := o.task
	return !t.awaitingAsync && (t.pause.keysProcessed >= maxStepWork || t.cfg.Outbox > 0 && len(t.outbox) >= t.cfg.Outbox || t.isOverTimeLimit())
}

func (t *Task) isOverTimeLimit() bool {
	if t.cfg.StepTooLong == nil || t.pause.keysProcessed < t.pause.keysAtLastTimeCheck+timeLimitCheckInterval {
		return false
	}
	t.pause.keysAtLastTimeCheck = t.pause.keysProcessed
	return t.cfg.StepTooLong()
}

// Paused is [Task.Paused].
func (o *Op) Paused() bool { return o.task.pause.paused }

// AdvanceWithPauses has the task call [Receiver.Advance] for the first port, in which the receiver may pause.
func (o *Op) AdvanceWithPauses() { o.task.advanceReceiverTime(0) }

// PostponeTimeCheck exempts the next n keys from the time limit of the scheduling step.
func (o *Op) PostponeTimeCheck(n int) {
	p := &o.task.pause
	p.keysAtLastTimeCheck = max(p.keysAtLastTimeCheck, p.keysProcessed+n)
}
