package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets a checkpoint barrier interrupt a task that has paused while firing many due windows or timers
// (pause.go). The barrier is queued after elements, so the task yields: it processes those elements and the barrier,
// then resumes firing.
//
// Invariant: an element never reaches a key that has fired only some of its due work. Receivers with per-key queues first
// complete the watermark advance for the keys in the batch (catchup.go). alignedWindowOp stops between two key groups and
// processes elements as if the new watermark had not yet arrived (alignedwindowoppartial.go).

// A PartialWatermarkAdvance records the progress of an unfinished watermark advance. Key groups in [First, End) have
// completed all work due before At, and those before Fired also the work due at At. Individual keys may have
// completed the whole watermark advance (catchup.go).
type PartialWatermarkAdvance struct {
	First, Fired, End int
	At                model.Timestamp
}

// keyGroupWatermark returns the watermark up to which a key group has completed all work.
func (m PartialWatermarkAdvance) keyGroupWatermark(group int) model.Timestamp {
	if group < m.Fired {
		return m.At
	}
	return max(m.At-1, model.MinTimestamp)
}

// A interruptibleReceiver is a Receiver that can process elements during an unfinished watermark or processing-time
// advance.
type interruptibleReceiver interface {
	// watermarkAdvanceProgress returns the progress of the watermark advance, and whether the receiver can accept elements at this
	// point.
	watermarkAdvanceProgress() (m PartialWatermarkAdvance, ok bool)
	// yield prepares the receiver for elements. m is the latest result of watermarkAdvanceProgress.
	yield(m PartialWatermarkAdvance)
	// receiveAheadOfBarrier replaces Receive until the interrupted watermark advance resumes. It returns false if the task must
	// pause first.
	receiveAheadOfBarrier(port int, batch any) (taken bool)
}

// interruptedWatermarkAdvance is the state of a task that interrupts a watermark or processing-time advance to process a barrier.
type interruptedWatermarkAdvance struct {
	requested                  bool // the runner called YieldToBarrier
	yielded                    bool // the task has yielded but not yet processed the barrier
	progress                   PartialWatermarkAdvance
	ended                      bool // the input ended while yielding
	mustFinishWatermarkAdvance bool // the watermark advance must complete before the next message
	timersDue                  bool // processing time advanced, but some due timers have not fired
}

// YieldToBarrier asks a paused task to interrupt its watermark or processing-time advance, if possible, so that an
// approaching barrier can be processed. The runner calls YieldToBarrier after [Task.AllowPauses].
func (t *Task) YieldToBarrier() { t.yieldState.requested = true }

// canInterruptForBarrier reports whether the task was asked to stop firing windows and timers for a barrier, and can do so. A task with
// asynchronous operators cannot yield, because it would have to wait for their results. Neither can one that traces a
// key, whose events would be out of order.
func (t *Task) canInterruptForBarrier() (m PartialWatermarkAdvance, ok bool) {
	if !t.yieldState.requested || t.yieldState.mustFinishWatermarkAdvance || t.hasAsync || t.isTracing() {
		return m, false
	}
	if y, yields := t.receiver.(interruptibleReceiver); yields {
		m, ok = y.watermarkAdvanceProgress()
	}
	return m, ok
}

// tryInterruptForBarrier lets a paused task accept messages until it has processed the barrier. It reports whether that was possible.
func (t *Task) tryInterruptForBarrier() bool {
	m, ok := t.canInterruptForBarrier()
	if !ok {
		return false
	}
	t.receiver.(interruptibleReceiver).yield(m)
	t.pause.paused, t.yieldState.yielded, t.yieldState.progress, t.yieldState.timersDue = false, true, m, true
	t.replayDeferred()
	return true
}

// processBatchAheadOfBarrier processes m's batch while a watermark advance is interrupted for a barrier. If that is not yet
// possible, the task pauses.
func (t *Task) processBatchAheadOfBarrier(m Message) {
	g, ends := t.receiver.(*keyedOp)
	t.yieldState.mustFinishWatermarkAdvance = ends && !g.canRaiseTargetWatermark(t.in.mainWatermarks().min, t.in.watermarkAfter(m))
	if t.yieldState.mustFinishWatermarkAdvance || m.Batch != nil && !t.receiver.(interruptibleReceiver).receiveAheadOfBarrier(m.Port, m.Batch) {
		t.yieldState.yielded, t.pause.paused, t.pause.port = false, true, 0
	}
}

// pauseAgainAfterBarrier records the progress of an interrupted watermark advance in the task's snapshot, and pauses the task
// again.
func (t *Task) pauseAgainAfterBarrier() {
	if t.yieldState.requested = false; t.yieldState.yielded {
		at := t.yieldState.progress
		t.snapshot.PartialAdvance = &at
		t.yieldState.yielded, t.pause.paused, t.pause.port = false, true, 0
	}
}

// RestoreMidWatermarkAdvance is [Task.Restore] for a task in which some key groups were checkpointed during a watermark advance.
// The groups argument must cover all of the task's key groups; for those that had no work left, At is their watermark and
// Fired equals End. The task starts paused and advances to watermark when the runner resumes it.
func (t *Task) RestoreMidWatermarkAdvance(groups []PartialWatermarkAdvance, watermark, out, now model.Timestamp) {
	if _, yields := t.receiver.(interruptibleReceiver); !yields { // an upgrade gave the name to a different transform
		t.Restore(watermark, out, now)
		return
	}
	least := watermark
	t.yieldState.timersDue, t.pause.paused, t.pause.port = true, true, 0
	for _, m := range groups {
		least = min(least, m.keyGroupWatermark(m.End-1))
	}
	t.Restore(least, out, now)
	t.in.restore(watermark)
	if g, ok := t.receiver.(*alignedWindowOp); ok {
		g.setKeyGroupWatermarks(groups...)
	}
}

// uniformWatermarkProgress returns a PartialWatermarkAdvance in which all of the task's key groups have completed the work due before at.
func (o *Op) uniformWatermarkProgress(at model.Timestamp) PartialWatermarkAdvance {
	c := &o.task.cfg
	first, end := backend.OwnedGroups(c.KeyGroups, c.Index, c.Of)
	return PartialWatermarkAdvance{First: first, Fired: first, End: end, At: at}
}
