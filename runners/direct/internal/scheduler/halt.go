package scheduler

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// This file halts the tasks for the checkpoint with which a job stops. The next start repeats any work that follows
// the checkpoint's barrier, so the tasks must do none:
//
//  1. [Scheduler.BeginHalt] suspends reading and new asynchronous calls.
//  2. The calls in progress return. Elements whose calls have not started become checkpointed state.
//  3. [Scheduler.HaltAtBarrier] names the last barrier. A task that has processed it only saves its state.

// A haltState is the progress of a halt.
type haltState struct {
	begun         bool
	callsReturned chan struct{} // nil once closed
	barrier       uint64        // the ID of the last barrier, or 0
}

// BeginHalt suspends the sources and new asynchronous calls. The returned channel is closed once no call is in progress.
func (s *Scheduler) BeginHalt() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	returned := make(chan struct{})
	s.halt = haltState{begun: true, callsReturned: returned}
	s.suspendCalls(true)
	s.stepEnded.Broadcast()
	s.signalIfCallsReturned()
	return returned
}

// HaltAtBarrier makes each task halt after it processes the barrier of checkpoint id, which must not have started yet.
func (s *Scheduler) HaltAtBarrier(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.halt.barrier = id
}

// CancelHalt lets the tasks continue after a stop has failed.
func (s *Scheduler) CancelHalt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.halt = haltState{}
	s.suspendCalls(false)
	for _, t := range s.tasks {
		t.barrier.halted, t.hasAsyncResults = false, t.task.HasAsync()
		s.enqueueIfRunnable(t)
	}
}

func (s *Scheduler) suspendCalls(suspend bool) {
	for _, st := range s.stages {
		for _, g := range st.callGates {
			g.suspend(suspend)
		}
	}
}

func (st *stage) hasCallsInProgress() bool {
	return slices.ContainsFunc(st.callGates, (*callGate).hasCallsInProgress)
}

// StagesWithCalls returns the transform names of each stage that has asynchronous calls in progress.
func (s *Scheduler) StagesWithCalls() (names [][]string) {
	for _, st := range s.stages {
		if st.hasCallsInProgress() {
			names = append(names, st.transformNames())
		}
	}
	return names
}

// signalIfCallsReturned closes the channel of BeginHalt if no call is in progress. It also waits for the steps of tasks
// that make calls, because such a step may retry a failed call.
func (s *Scheduler) signalIfCallsReturned() {
	if s.halt.callsReturned != nil && !slices.ContainsFunc(s.stages, (*stage).hasCallsInProgress) &&
		!slices.ContainsFunc(s.tasks, func(t *taskState) bool { return t.task.HasAsync() && t.state != idle }) {
		close(s.halt.callsReturned)
		s.halt.callsReturned = nil
	}
}

// isReadingSuspended reports whether the sources must not read, because they are paused or the job is about to stop.
// It checks Config.Stop itself, because a short input could end before the checkpointer reacts. After [Scheduler.Stop]
// without a drain, the sources must run in order to close their splits.
func (s *Scheduler) isReadingSuspended() bool {
	select {
	case <-s.cfg.Stop: // a nil channel is never ready
		return !s.stopping || s.draining
	default:
		return s.halt.begun || s.sourcesPaused && !s.stopping
	}
}

// PauseSources suspends or resumes reading. Barriers still pass.
func (s *Scheduler) PauseSources(pause bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	resumes := s.sourcesPaused && !pause
	s.sourcesPaused = pause
	if resumes {
		s.enqueueRunnableTasks(s.stages...)
	}
}

// ReadOnlyFrom suspends the sources other than those among the given stages. It must be called before Build.
func (s *Scheduler) ReadOnlyFrom(stages []*plan.Stage) { s.readStages = stages }

// isExcluded reports whether [Scheduler.ReadOnlyFrom] has suspended a stage.
func (s *Scheduler) isExcluded(st *stage) bool {
	return s.readStages != nil && st.splits != nil && !slices.Contains(s.readStages, st.Stage)
}
