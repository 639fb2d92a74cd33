package scheduler

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// This file propagates a checkpoint barrier through the tasks. The barrier is injected at the sources as soon as their
// tasks can run, regardless of backpressure. No task of a source resumes reading until all tasks of that source have
// processed the barrier. Otherwise a split could move between two tasks that are on different sides of the barrier.
// Downstream, the barrier travels in messages, and package engine aligns it.
//
// After processing the barrier, a task saves its state a little at a time, interleaved with its other work. A finished
// task is still scheduled, but only for checkpoints. Every task snapshot is therefore produced in an ordinary
// scheduling step, even for the final checkpoint.

// A PendingCheckpoint is a checkpoint whose barrier is in flight. The scheduler fills the Stages field. Other
// goroutines may read that field once Done is closed or all workers have exited.
type PendingCheckpoint struct {
	ID     uint64
	Begun  time.Time
	Done   chan struct{}
	Stages []StageSnapshot // by stage ID
	// Arrivals records when the elements since the previous barrier were read.
	Arrivals ReadTimeLog

	remainingTasks           int  // tasks whose snapshots are missing
	waitsForWatermarkAdvance bool // the barrier never interrupts a long watermark advance
}

// StageSnapshot is a stage's contribution to a checkpoint.
type StageSnapshot struct {
	Tasks  []*TaskSnapshot
	Unread splits.UnreadSplits // for source stages
}

// A barrierState is a task's progress in the pending checkpoint.
type barrierState struct {
	idToInject       uint64 // ID of a barrier that the scheduler must inject, because no message will deliver it
	processed        bool
	sentInStep       bool   // the running step has already delivered the barrier (overflow.go)
	savingState      bool   // the task has processed the barrier, and still has state to save
	halted           bool   // the task has processed the job's last barrier (halt.go)
	inputEnded       bool   // the task's input has ended, so messages deliver no more barriers
	awaitedDurableID uint64 // the ID of the last barrier processed; 0 once the task is notified that the checkpoint is durable
}

// StartCheckpoint starts the checkpoint with the given ID, or returns nil if the job has ended. If waitForAdvance is
// true, the barrier waits for long watermark advances to finish instead of interrupting them.
func (s *Scheduler) StartCheckpoint(id uint64, waitForAdvance bool) *PendingCheckpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasEnded() {
		return nil
	}
	c := s.newPendingCheckpoint(id)
	c.waitsForWatermarkAdvance = waitForAdvance
	return c
}

// FinalCheckpoint takes the final checkpoint, after all tasks have finished. After an error, some task snapshots are missing.
func (s *Scheduler) FinalCheckpoint(id uint64) (*PendingCheckpoint, error) {
	s.mu.Lock()
	c := s.newPendingCheckpoint(id)
	s.mu.Unlock()
	s.runWorkers()
	s.mu.Lock()
	defer s.mu.Unlock()
	return c, s.err
}

func (s *Scheduler) newPendingCheckpoint(id uint64) *PendingCheckpoint {
	c := &PendingCheckpoint{ID: id, Begun: s.cfg.Host.Now(), Done: make(chan struct{}), remainingTasks: len(s.tasks)}
	s.pendingCheckpoint, c.Arrivals, s.readTimes = c, s.readTimes, nil
	for _, st := range s.stages {
		c.Stages = append(c.Stages, StageSnapshot{Tasks: make([]*TaskSnapshot, len(st.tasks))})
		if st.splits != nil {
			st.tasksBeforeBarrier = len(st.tasks)
		}
	}
	for _, t := range s.tasks {
		s.injectBarrier(t)
		s.enqueueIfRunnable(t)
	}
	s.completeCheckpointIfDone() // a pipeline may be empty
	return c
}

// isBarrierPending reports whether t has yet to process the pending barrier.
func (s *Scheduler) isBarrierPending(t *taskState) bool {
	return s.pendingCheckpoint != nil && !t.barrier.processed
}

// shouldInterruptForBarrier reports whether t should interrupt its long watermark advance to process the barrier. After an
// interruption, elements may see a lower watermark, which changes which of them are late. Jobs whose lateness must be
// deterministic are therefore never interrupted: jobs driven by a test script, and jobs that process one element at a
// time.
func (s *Scheduler) shouldInterruptForBarrier(t *taskState) bool {
	exact := s.scriptedTime || s.cfg.Parallelism == 1 && s.cfg.SourceBatch == 1
	return t.load.watermarkAdvancePaused && s.isBarrierPending(t) && !s.pendingCheckpoint.waitsForWatermarkAdvance && !exact &&
		s.cfg.Host.Now().Sub(s.pendingCheckpoint.Begun) >= s.cfg.Host.Limits.OvertakeAfter
}

// injectBarrier hands t the barrier if no message will deliver it, because t reads a source or its input has ended.
func (s *Scheduler) injectBarrier(t *taskState) {
	if s.isBarrierPending(t) && (t.stage.splits != nil || t.barrier.inputEnded) {
		t.barrier.idToInject = s.pendingCheckpoint.ID
	}
}

// updateCheckpointProgress records whether t has processed the barrier or completed its snapshot in its last scheduling
// step.
func (s *Scheduler) updateCheckpointProgress(t *taskState, r *stepResult) {
	c, p := s.pendingCheckpoint, &t.barrier
	p.sentInStep = false
	p.inputEnded = r.inputEnded || r.done
	if r.barrierProcessed {
		p.idToInject, p.processed, p.savingState, p.awaitedDurableID = 0, true, r.snapshot == nil, c.ID
		p.halted = c.ID == s.halt.barrier
		if t.stage.splits != nil {
			s.recordSourceBarrier(t.stage)
		}
	}
	if r.snapshot == nil {
		return
	}
	p.savingState = false
	c.Stages[t.stage.ID].Tasks[t.index] = r.snapshot
	c.remainingTasks--
	s.completeCheckpointIfDone()
}

// completeCheckpointIfDone completes the pending checkpoint if it has all task snapshots.
func (s *Scheduler) completeCheckpointIfDone() {
	if c := s.pendingCheckpoint; c.remainingTasks == 0 {
		s.pendingCheckpoint = nil
		for _, t := range s.tasks {
			t.barrier.processed = false
			for i := range t.openChannels {
				t.openChannels[i].hasDeliveredBarrier = false
			}
		}
		s.recomputePriorities()
		s.enqueueRunnableTasks(s.stages...)
		close(c.Done)
	}
}

// recordSourceBarrier records that one more task of a source has processed the barrier. Once all the source's tasks
// have done so, it snapshots the unassigned splits and lets the tasks resume reading.
func (s *Scheduler) recordSourceBarrier(st *stage) {
	if st.tasksBeforeBarrier--; st.tasksBeforeBarrier == 0 {
		s.pendingCheckpoint.Stages[st.ID].Unread = st.splits.UnreadSplits()
		s.enqueueRunnableTasks(st)
	}
}

// DescribeUnacknowledgedStages describes the stages that c is waiting for, with their numbers of outstanding tasks.
func (s *Scheduler) DescribeUnacknowledgedStages(c *PendingCheckpoint) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.describeUnacknowledgedStagesLocked(c)
}

func (s *Scheduler) describeUnacknowledgedStagesLocked(c *PendingCheckpoint) string {
	var list []string
	for _, st := range s.stages {
		left, inStep, saving := 0, 0, 0
		for _, t := range st.tasks {
			switch {
			case c.Stages[st.ID].Tasks[t.index] != nil:
				continue
			case t.state == running:
				inStep++
			case t.barrier.savingState:
				saving++
			}
			left++
		}
		if left == 0 {
			continue
		}
		text := fmt.Sprintf("%s: %d of %s", strings.Join(st.transformNames(), " > "), left, plural.Format(len(st.tasks), "task"))
		if inStep > 0 {
			text += fmt.Sprintf(", %d in a step", inStep)
		}
		if saving > 0 {
			text += fmt.Sprintf(", %d saving state", saving)
		}
		list = append(list, text)
	}
	return strings.Join(list, "; ")
}
