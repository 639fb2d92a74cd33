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

// A PartialAdvance records the progress of an unfinished watermark advance. Key groups in [First, End) have
// completed all work due before At, and those before Fired also the work due at At. Individual keys may have
// completed the whole watermark advance (catchup.go).
type PartialAdvance struct {
	First, Fired, End int
	At                model.Timestamp
}

// groupWatermark returns the watermark up to which a key group has completed all work.
func (m PartialAdvance) groupWatermark(group int) model.Timestamp {
	if group < m.Fired {
		return m.At
	}
	return max(m.At-1, model.MinTimestamp)
}

// A yieldingReceiver is a Receiver that can process elements during an unfinished watermark or processing-time
// advance.
type yieldingReceiver interface {
	// partialAdvance returns the progress of the watermark advance, and whether the receiver can accept elements at this
	// point.
	partialAdvance() (m PartialAdvance, ok bool)
	// yield prepares the receiver for elements. m is the latest result of partialAdvance.
	yield(m PartialAdvance)
	// receiveYielded replaces Receive until the interrupted watermark advance resumes. It returns false if the task must
	// pause first.
	receiveYielded(port int, batch any) (taken bool)
}

// barrierYieldState is the state of a task that interrupts a watermark or processing-time advance to process a barrier.
type barrierYieldState struct {
	requested         bool // the runner called YieldToBarrier
	yielded           bool // the task has yielded but not yet processed the barrier
	progress          PartialAdvance
	ended             bool // the input ended while yielding
	mustFinishAdvance bool // the watermark advance must complete before the next message
	timersDue         bool // processing time advanced, but some due timers have not fired
}

// YieldToBarrier asks a paused task to interrupt its watermark or processing-time advance, if possible, so that an
// approaching barrier can be processed. The runner calls YieldToBarrier after [Task.AllowPauses].
func (t *Task) YieldToBarrier() { t.yieldState.requested = true }

// canYield reports whether the task was asked to stop firing windows and timers for a barrier, and can do so. A task with
// asynchronous operators cannot yield, because it would have to wait for their results. Neither can one that traces a
// key, whose events would be out of order.
func (t *Task) canYield() (m PartialAdvance, ok bool) {
	if !t.yieldState.requested || t.yieldState.mustFinishAdvance || t.hasAsync || t.isTracing() {
		return m, false
	}
	if y, yields := t.receiver.(yieldingReceiver); yields {
		m, ok = y.partialAdvance()
	}
	return m, ok
}

// tryYield lets a paused task accept messages until it has processed the barrier. It reports whether that was possible.
func (t *Task) tryYield() bool {
	m, ok := t.canYield()
	if !ok {
		return false
	}
	t.receiver.(yieldingReceiver).yield(m)
	t.pause.paused, t.yieldState.yielded, t.yieldState.progress, t.yieldState.timersDue = false, true, m, true
	t.replayDeferred()
	return true
}

// processWhileYielded processes m's batch while a watermark advance is interrupted for a barrier. If that is not yet
// possible, the task pauses.
func (t *Task) processWhileYielded(m Message) {
	g, ends := t.receiver.(*keyedOp)
	t.yieldState.mustFinishAdvance = ends && !g.canExtendAdvance(t.in.mainWatermarks().min, t.in.watermarkAfter(m))
	if t.yieldState.mustFinishAdvance || m.Batch != nil && !t.receiver.(yieldingReceiver).receiveYielded(m.Port, m.Batch) {
		t.yieldState.yielded, t.pause.paused, t.pause.port = false, true, 0
	}
}

// pauseAfterYield records the progress of an interrupted watermark advance in the task's snapshot, and pauses the task
// again.
func (t *Task) pauseAfterYield() {
	if t.yieldState.requested = false; t.yieldState.yielded {
		at := t.yieldState.progress
		t.snapshot.PartialAdvance = &at
		t.yieldState.yielded, t.pause.paused, t.pause.port = false, true, 0
	}
}

// RestorePartialAdvance is [Task.Restore] for a task in which some key groups were checkpointed during a watermark advance.
// The groups argument must cover all of the task's key groups; for those that had no work left, At is their watermark and
// Fired equals End. The task starts paused and advances to watermark when the runner resumes it.
func (t *Task) RestorePartialAdvance(groups []PartialAdvance, watermark, out, now model.Timestamp) {
	if _, yields := t.receiver.(yieldingReceiver); !yields { // an upgrade gave the name to a different transform
		t.Restore(watermark, out, now)
		return
	}
	least := watermark
	t.yieldState.timersDue, t.pause.paused, t.pause.port = true, true, 0
	for _, m := range groups {
		least = min(least, m.groupWatermark(m.End-1))
	}
	t.Restore(least, out, now)
	t.in.restore(watermark)
	if g, ok := t.receiver.(*alignedWindowOp); ok {
		g.setGroupWatermarks(groups...)
	}
}

// partialAdvanceForAllKeyGroups returns a PartialAdvance in which all of the task's key groups have completed the work due before at.
func (o *Op) partialAdvanceForAllKeyGroups(at model.Timestamp) PartialAdvance {
	c := &o.task.cfg
	first, end := backend.OwnedGroups(c.KeyGroups, c.Index, c.Of)
	return PartialAdvance{First: first, Fired: first, End: end, At: at}
}
