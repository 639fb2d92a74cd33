package scheduler

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
)

// This file implements backpressure. Four resources are bounded:
//
//   - Mailboxes. While a mailbox is full, the tasks upstream of its stage are blocked.
//   - Messages buffered during barrier alignment. A full alignment buffer blocks only the upstream tasks that have
//     already sent their barrier, so the remaining tasks can always send their barriers.
//   - Asynchronous calls ([engine.Task.AsyncCapacity]). A task at its call capacity is saturated: it takes no messages and
//     reads nothing. Its processing time is frozen too, because timers would emit elements. Checkpoints do not wait
//     for calls, so a saturated task still consumes its input up to the barrier and buffers it as state. It is then
//     overloaded. Until it has capacity again, upstream tasks send only barriers, so state does not grow with each
//     checkpoint during a service outage.
//   - Memory. A task evicts nothing from the time it freezes its state for a snapshot until a checkpoint with that
//     state is durable, even if checkpoints fail meanwhile. If the task exceeds its budget before then, it waits for
//     the checkpoint to commit or, after a failed checkpoint, for the next barrier. It still takes messages in order
//     to reach that barrier. If it exceeds its budget while firing timers or closing windows, it pauses that work
//     ([engine.Task.Paused]). Side-input keys can be evicted only after a checkpoint. A task whose memory is full of
//     modified keys requests a checkpoint and waits for that checkpoint's barrier.

// A taskLoad is a task's resource usage after its last step.
type taskLoad struct {
	alignmentBufferFull    bool // the task's alignment buffer is full
	asyncCallsAtCapacity   bool
	asyncCallsOverCapacity bool
	blockedTimeUpdatedAt   time.Time     // when blockedTime was last updated, if asyncCallsAtCapacity is set
	blockedTime            time.Duration // saturated time not yet added to the stage's cost per element
	overMemoryBudget       bool
	needsCheckpoint        bool
	watermarkAdvancePaused bool // the task has paused while advancing its watermark, firing timers or emitting large output
	farOverMemoryBudget    bool // the task exceeds its memory budget by half
	// reservedBytes is the part of the memory budget that is reserved for the task's state, and residentBytes is the
	// memory that the state currently uses.
	reservedBytes, residentBytes int64
	bufferedOutputBytes          int64
}

func (s *Scheduler) hasFullMailbox(t *taskState) bool {
	return t.mailbox.load >= s.cfg.Host.Limits.Mailbox
}

func (s *Scheduler) takeMessages(t *taskState) []engine.Message {
	n := min(t.mailbox.len(), s.cfg.Host.Limits.Messages)
	if n == 0 || s.isWaitingForCheckpoint(t) || s.isRejectingInput(t) || s.isBackpressuredWhileSnapshotting(t) {
		return nil
	}
	if t.load.asyncCallsAtCapacity && !t.load.asyncCallsOverCapacity {
		t.load.asyncCallsOverCapacity = true
		t.stage.overloadedTaskCount++
		s.overloadedTaskCount++
	}
	wasFull := s.hasFullMailbox(t)
	t.messageBuffer = t.mailbox.take(t.messageBuffer[:0], n)
	if wasFull && !s.hasFullMailbox(t) {
		if t.stage.fullMailboxes--; t.stage.fullMailboxes == 0 {
			s.enqueueRunnableTasks(t.stage.upstream...)
		}
	}
	return t.messageBuffer
}

// requeueMessages puts the messages that t did not process in its last scheduling step back into its mailbox.
func (s *Scheduler) requeueMessages(t *taskState, left []engine.Message) {
	wasFull := s.hasFullMailbox(t)
	t.mailbox.putBack(left)
	if !wasFull && s.hasFullMailbox(t) {
		t.stage.fullMailboxes++
	}
}

// isBackpressured reports whether t is backpressured by a downstream stage. Barriers are never blocked.
func (s *Scheduler) isBackpressured(t *taskState) bool {
	for _, d := range t.stage.downstream {
		if d.fullMailboxes > 0 && t.barrier.idToInject == 0 || t.barrier.processed && d.fullAlignmentBuffers > 0 {
			return true
		}
	}
	return s.hasOverloadedDownstream(t)
}

// isBackpressuredWhileSnapshotting reports whether t is backpressured while saving state for a checkpoint. Such a task is still
// scheduled to save state, because the backpressure may not end until the checkpoint is durable. It emits nothing
// meanwhile except the results of asynchronous calls.
func (s *Scheduler) isBackpressuredWhileSnapshotting(t *taskState) bool {
	return t.barrier.savingState && s.isBackpressured(t)
}

// mustWaitToRead reports whether the source task t must wait before it reads more. It may be waiting for the source's
// other tasks to process the checkpoint barrier, for capacity for asynchronous calls, or for side inputs (sides.go).
// It also waits while the job is stopping (halt.go).
func (s *Scheduler) mustWaitToRead(t *taskState) bool {
	return t.stage.splits != nil && (t.load.asyncCallsAtCapacity || s.isReadingSuspended() || s.isExcluded(t.stage)) ||
		t.barrier.processed && t.stage.tasksBeforeBarrier > 0 || s.isPausedForSideInputs(t)
}

// updateAlignmentBufferCount records how many messages t has buffered for barrier alignment.
func (s *Scheduler) updateAlignmentBufferCount(t *taskState, buffered int) {
	full := buffered >= s.cfg.Host.Limits.Mailbox
	if full == t.load.alignmentBufferFull {
		return
	}
	if t.load.alignmentBufferFull = full; full {
		t.stage.fullAlignmentBuffers++
	} else if t.stage.fullAlignmentBuffers--; t.stage.fullAlignmentBuffers == 0 {
		s.enqueueRunnableTasks(t.stage.upstream...)
	}
}

// isRejectingInput reports whether t currently accepts no elements.
func (s *Scheduler) isRejectingInput(t *taskState) bool {
	return t.load.asyncCallsAtCapacity && !s.isBarrierPending(t)
}

// hasOverloadedDownstream reports whether t must not emit elements, because a downstream task is overloaded.
func (s *Scheduler) hasOverloadedDownstream(t *taskState) bool {
	return s.overloadedTaskCount > 0 && !s.isBarrierPending(t) &&
		slices.ContainsFunc(t.stage.descendants, func(st *stage) bool { return st.overloadedTaskCount > 0 })
}

// updateAsyncCallSaturation records whether t is saturated, meaning at its limit of asynchronous calls. Time spent saturated
// counts toward the stage's measured cost per element, which keeps the queues upstream of slow calls short.
func (s *Scheduler) updateAsyncCallSaturation(t *taskState, saturated bool) {
	r := &t.load
	if saturated || r.asyncCallsAtCapacity {
		now := time.Now()
		if r.asyncCallsAtCapacity {
			r.blockedTime += now.Sub(r.blockedTimeUpdatedAt)
		}
		r.blockedTimeUpdatedAt = now
	}
	if r.asyncCallsAtCapacity = saturated; saturated || !r.asyncCallsOverCapacity {
		return
	}
	r.asyncCallsOverCapacity = false
	t.stage.overloadedTaskCount--
	if s.overloadedTaskCount--; t.stage.overloadedTaskCount == 0 {
		s.enqueueRunnableTasks(s.stages...)
	}
}

// updateMemoryUsage records t's memory usage, and warns if it exceeds the budget.
func (s *Scheduler) updateMemoryUsage(t *taskState, r *stepResult) {
	m := r.stats.spill
	s.memory.recordUsage(&t.load, m.residentBytes)
	s.memory.recordDiskUse(m)
	s.memory.recordBufferedOutput(&t.load, r.stats.bufferedOutputBytes)
	if m.hasThrashed && !t.stage.thrashingLogged {
		t.stage.thrashingLogged = true
		s.cfg.Log.Warn(backend.ThrashingWarning, "transform", t.stage.Head.Name, "takes", m.residentBytes, "may take", m.budgetBytes)
	}
	tooBig := m.residentBytes > m.budgetBytes+m.budgetBytes/2
	if tooBig && !t.load.farOverMemoryBudget {
		t.stats.overBudgetCount++
		if n := t.stats.overBudgetCount; n&(n-1) == 0 { // log only when the count is a power of two
			s.cfg.Log.Warn("state exceeds its memory budget; the task waits until a checkpoint is durable; nothing is lost, and a larger -state-memory makes these waits rarer",
				"transform", t.stage.Head.Name, "task", t.index, "takes", m.residentBytes, "may take", m.budgetBytes, "times", n)
		}
	}
	if r.overMemoryBudget && !tooBig && !t.load.overMemoryBudget {
		t.stats.largeGroupWaitCount++
		if n := t.stats.largeGroupWaitCount; n&(n-1) == 0 {
			s.cfg.Log.Info("a large group must be spilled to disk; the task waits until a checkpoint is durable",
				"transform", t.stage.Head.Name, "task", t.index, "times", n)
		}
	}
	t.load.overMemoryBudget, t.load.watermarkAdvancePaused, t.load.farOverMemoryBudget = r.overMemoryBudget, r.watermarkAdvancePaused, tooBig
	s.requestCheckpointIfNeeded(t, r.needsCheckpoint)
}

// requestCheckpointIfNeeded requests a checkpoint if t needs one. If a checkpoint is already pending, it withdraws any
// earlier request instead. A second checkpoint right afterwards would be useless, and if both failed, both would count
// toward the limit on consecutive failures.
func (s *Scheduler) requestCheckpointIfNeeded(t *taskState, overdue bool) {
	if t.load.needsCheckpoint = overdue; s.isBarrierPending(t) {
		select {
		case <-s.checkpointNeeded:
		default:
		}
	} else if overdue {
		select {
		case s.checkpointNeeded <- struct{}{}:
		default:
		}
	}
}

// CheckpointNeeded receives a value when a task is blocked until a checkpoint starts.
func (s *Scheduler) CheckpointNeeded() <-chan struct{} { return s.checkpointNeeded }

// isWaitingForCheckpoint reports whether t is blocked until a checkpoint starts or becomes durable.
func (s *Scheduler) isWaitingForCheckpoint(t *taskState) bool {
	return (t.load.needsCheckpoint || t.load.overMemoryBudget && s.lastDurableID < t.barrier.awaitedDurableID) && !s.isBarrierPending(t)
}

// consumeDurableNotification reports whether the last checkpoint whose barrier t processed, or a later one, has become
// durable. It returns true only once per checkpoint.
func (s *Scheduler) consumeDurableNotification(t *taskState) bool {
	if t.barrier.awaitedDurableID == 0 || s.lastDurableID < t.barrier.awaitedDurableID {
		return false
	}
	t.barrier.awaitedDurableID = 0
	return true
}

// NotifyCheckpointDurable notifies the scheduler that checkpoint id is durable.
func (s *Scheduler) NotifyCheckpointDurable(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastDurableID = id
	s.cfg.Rules.RecordDurableCheckpoint()
	s.wakeTasksOverBudget()
}

// NotifyCheckpointPostponed lets the tasks evict state again, because the store has all changes of checkpoint id.
func (s *Scheduler) NotifyCheckpointPostponed(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastDurableID = id
	s.wakeTasksOverBudget()
}

// wakeTasksOverBudget wakes the tasks that may be waiting for a durable checkpoint.
func (s *Scheduler) wakeTasksOverBudget() {
	for _, t := range s.tasks {
		if t.load.overMemoryBudget {
			s.enqueueIfRunnable(t)
		}
	}
}

// AnyTaskAwaitsCheckpoint reports whether some task waits for a checkpoint to begin.
func (s *Scheduler) AnyTaskAwaitsCheckpoint() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pendingCheckpoint == nil && slices.ContainsFunc(s.tasks, func(t *taskState) bool { return !t.finished && s.isWaitingForCheckpoint(t) })
}
