package scheduler

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
)

// This file applies backpressure within a step. A user's function cannot be paused, so a task that emits much output for one
// element blocks its worker until the downstream tasks have taken that output. Another worker replaces it meanwhile.

// deliverOverflow implements [engine.Config.Overflow]. It runs in the worker that executes a step of t.
func (s *Scheduler) deliverOverflow(t *taskState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.state != running { // the task is being restored
		return nil
	}

	outbox := t.task.Outbox()
	if s.err != nil { // no task will run again
		return nil
	}
	s.deliverOutbox(t, outbox)
	if slices.ContainsFunc(outbox, func(e engine.Envelope) bool { return e.Message.Barrier != 0 }) {
		t.barrier.sentInStep = true
	}

	if s.mustBlock(t) {
		s.blockWorker(t)
	}
	return nil
}

func (s *Scheduler) blockWorker(t *taskState) {
	if s.surplusWorkers > 0 {
		s.surplusWorkers--
	} else {
		s.workers.Go(s.runWorker)
	}

	t.stats.isBlockedInStep = true
	for s.mustBlock(t) {
		s.stepEnded.Wait()
	}
	t.stats.isBlockedInStep = false
	t.stats.unblockedAt = time.Now()
	s.surplusWorkers++
}

// mustBlock reports whether t must wait for downstream tasks in the middle of its step.
func (s *Scheduler) mustBlock(t *taskState) bool {
	// A simulation has one goroutine, and halted tasks take no messages.
	if s.err != nil || s.cfg.Host.Driver != nil || s.halt.begun && s.haltBlocksDownstream(t) {
		return false
	}

	// No checkpoint completes before this step ends, so waiting for a task that needs one could be a deadlock.
	for _, st := range t.stage.descendants {
		if slices.ContainsFunc(st.tasks, s.isWaitingForCheckpoint) {
			return false
		}
	}

	isPastBarrier := t.barrier.processed || t.barrier.sentInStep
	return slices.ContainsFunc(t.stage.downstream, func(d *stage) bool {
		return d.fullMailboxes > 0 || isPastBarrier && d.fullAlignmentBuffers > 0
	})
}

// haltBlocksDownstream reports whether a task downstream of t has halted, or waits for calls that the halt has suspended.
func (s *Scheduler) haltBlocksDownstream(t *taskState) bool {
	return slices.ContainsFunc(t.stage.descendants, func(st *stage) bool {
		return slices.ContainsFunc(st.tasks, func(u *taskState) bool { return u.barrier.halted || u.load.asyncCallsAtCapacity })
	})
}
