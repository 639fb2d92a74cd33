package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets a checkpoint barrier interrupt a task that has paused while firing many windows or timers (pause.go).
// Other elements may be queued ahead of the barrier, so the task suspends firing, processes those elements and the
// barrier, and then resumes firing. The code calls this yielding to the barrier.
//
// Invariant: an element is never processed for a key that has fired only some of its due windows and timers. Receivers
// with per-key queues first finish firing the keys that occur in the batch (keywindows/catchup.go). alignedWindowOp stops between
// two key groups, and processes elements as if the new watermark had not yet arrived (aggregation/alignedpartial.go).

// A PartialWatermarkAdvance records a task's progress in firing the windows and timers for a new watermark. The key
// groups in [First, End) have fired everything scheduled before the time At. The key groups in [First, Fired) have also
// fired everything scheduled exactly at that time. Individual keys may already have caught up with the new watermark
// (keywindows/catchup.go).
type PartialWatermarkAdvance struct {
	First, Fired, End int
	At                model.Timestamp
}

// KeyGroupWatermark returns the watermark up to which a key group has completed all work.
func (m PartialWatermarkAdvance) KeyGroupWatermark(group int) model.Timestamp {
	if group < m.Fired {
		return m.At
	}
	return max(m.At-1, model.MinTimestamp)
}

// interruptedWatermarkAdvance is the state of a task that interrupts a watermark or processing-time advance to process a barrier.
type interruptedWatermarkAdvance struct {
	requested                  bool // the runner called RequestInterruptForBarrier
	awaitingBarrier            bool // the task has yielded but not yet processed the barrier
	progress                   PartialWatermarkAdvance
	inputEnded                 bool // the input ended while the advance was interrupted
	mustFinishWatermarkAdvance bool // the watermark advance must complete before the next message
	timersDue                  bool // processing time advanced, but some due timers have not fired
}

// RequestInterruptForBarrier asks a paused task to interrupt its watermark or processing-time advance, if possible, so that an
// approaching barrier can be processed. The runner calls RequestInterruptForBarrier after [Task.AllowPauses].
func (t *Task) RequestInterruptForBarrier() { t.interruptedAdvance.requested = true }

// canInterruptForBarrier reports whether the task was asked to suspend firing windows and timers for a barrier, and is
// able to. A task with asynchronous operators is not, because it would have to wait for their results. Nor is a task
// that is tracing a key, because the traced events would be out of order.
func (t *Task) canInterruptForBarrier() (m PartialWatermarkAdvance, ok bool) {
	if !t.interruptedAdvance.requested || t.interruptedAdvance.mustFinishWatermarkAdvance || t.hasAsync || t.isTracing() {
		return m, false
	}
	if t.hooks.Interrupt != nil {
		m, ok = t.hooks.Interrupt.Progress()
	}
	return m, ok
}

// tryInterruptForBarrier lets a paused task accept messages until it has processed the barrier. It reports whether that was possible.
func (t *Task) tryInterruptForBarrier() bool {
	m, ok := t.canInterruptForBarrier()
	if !ok {
		return false
	}
	t.hooks.Interrupt.Suspend(m)
	t.pause.paused, t.interruptedAdvance.awaitingBarrier, t.interruptedAdvance.progress, t.interruptedAdvance.timersDue = false, true, m, true
	t.replayDeferred()
	return true
}

// processBatchAheadOfBarrier processes m's batch while a watermark advance is interrupted for a barrier. If that is not yet
// possible, the task pauses.
func (t *Task) processBatchAheadOfBarrier(m Message) {
	canRaise := t.hooks.Interrupt.CanRaiseWatermark
	t.interruptedAdvance.mustFinishWatermarkAdvance = canRaise != nil && !canRaise(t.in.mainWatermarks().min, t.in.watermarkAfter(m))
	if t.interruptedAdvance.mustFinishWatermarkAdvance || m.Batch != nil && !t.hooks.Interrupt.Receive(m.Port, m.Batch) {
		t.interruptedAdvance.awaitingBarrier, t.pause.paused, t.pause.port = false, true, 0
	}
}

// pauseAgainAfterBarrier records the progress of an interrupted watermark advance in the task's snapshot, and pauses the task
// again.
func (t *Task) pauseAgainAfterBarrier() {
	if t.interruptedAdvance.requested = false; t.interruptedAdvance.awaitingBarrier {
		at := t.interruptedAdvance.progress
		t.snapshot.PartialAdvance = &at
		t.interruptedAdvance.awaitingBarrier, t.pause.paused, t.pause.port = false, true, 0
	}
}

// RestoreMidWatermarkAdvance is like [Task.Restore], for a checkpoint taken while some key groups were still firing
// windows and timers for a new watermark. The groups argument must cover all of the task's key groups. For key groups
// that had finished firing, At must be their watermark and Fired must equal End. The task starts paused, and advances
// to the given watermark when the runner resumes it.
func (t *Task) RestoreMidWatermarkAdvance(groups []PartialWatermarkAdvance, watermark, out, now model.Timestamp) {
	if !t.hooks.RestoresMidAdvance { // after an upgrade, the saved name belongs to a different kind of transform
		t.Restore(watermark, out, now)
		return
	}
	lowest := watermark
	t.interruptedAdvance.timersDue, t.pause.paused, t.pause.port = true, true, 0
	for _, m := range groups {
		lowest = min(lowest, m.KeyGroupWatermark(m.End-1))
	}
	t.Restore(lowest, out, now)
	t.in.restore(watermark)
	if t.hooks.RestoreProgress != nil {
		t.hooks.RestoreProgress(groups...)
	}
}

// UniformWatermarkProgress returns a PartialWatermarkAdvance in which all of the task's key groups have completed the work due before at.
func (o *Op) UniformWatermarkProgress(at model.Timestamp) PartialWatermarkAdvance {
	c := &o.task.cfg
	first, end := backend.OwnedGroups(c.KeyGroups, c.Index, c.Of)
	return PartialWatermarkAdvance{First: first, Fired: first, End: end, At: at}
}

// IsInterrupted reports whether the task has suspended the firing of windows and timers until a barrier arrives.
func (o *Op) IsInterrupted() bool { return o.task.interruptedAdvance.awaitingBarrier }
