package scheduler

import (
	"time"

	"github.com/millrace/millrace/model"
)

// This file maintains processing time, and wakes tasks when they are due.
//
// In a job driven by a test script (package streamtest), the script sets processing time. Time does not advance until
// the tasks have finished all work caused by the script's last event. It then advances from timer to timer, so that
// timers set along the way fire in order.

// processingTime returns the processing time.
func (s *Scheduler) processingTime() model.Timestamp {
	if !s.scriptedTime {
		s.now = s.cfg.Clock.Now()
	}
	return s.now
}

// HasScriptedTime reports whether processing time comes from a test script instead of the clock.
func (s *Scheduler) HasScriptedTime() bool { return s.scriptedTime }

// scheduleTaskWakeup runs after each scheduling step of t. It records when t must next be woken, and the processing
// time to which a test script has asked to advance.
func (s *Scheduler) scheduleTaskWakeup(t *taskState, r *stepResult) {
	s.scriptTargetTime = max(s.scriptTargetTime, r.scriptTargetTime)
	t.wakeAt = r.wakeAt
	if !r.skippedRead {
		t.needsSplits = r.needsSplits
		t.parked = t.needsSplits && !t.stage.splits.CanWaitingTaskProceed(t.index) && !t.readerHasInput
	}
	if t.finished {
		return
	}
	if r.resumeAfter > 0 {
		t.parked = !t.stage.splits.HasNewSplits(t.index) && !t.readerHasInput
		if s.scriptedTime || t.wakeAt > s.now.Add(r.resumeAfter) { // otherwise the processing-time timer wakes the task in time
			s.scheduleSourceUnpark(t, r.resumeAfter)
		}
	}
	if t.wakeAt < s.timerAt && !s.scriptedTime {
		s.setProcessingTimeTimer(t.wakeAt)
	}
}

// advanceScriptedTime advances the processing time of a job driven by a test script. It advances to the next timer, or
// to the time that the script has requested if that is earlier.
func (s *Scheduler) advanceScriptedTime() {
	next := s.scriptTargetTime
	for _, t := range s.tasks {
		if t.wakeAt > s.now {
			next = min(next, t.wakeAt)
		}
	}
	s.now = next
	s.wakeDueTasks()
}

// advanceToNextSourceResume advances the processing time of a job driven by a test script to the next instant at which
// a source resumes. It does so only when the scripts have ended and no task has work, because nothing else would
// advance time then. It reports whether a task is now runnable.
func (s *Scheduler) advanceToNextSourceResume() bool {
	if !s.scriptedTime || s.runningSteps > 0 || s.isStopRequested() {
		return false
	}
	anyWaiting, next := false, model.MaxTimestamp
	for _, t := range s.tasks {
		switch {
		case t.finished:
			continue
		case t.stage.isScriptedSource:
			return false
		}
		next = min(next, t.wakeAt)
		anyWaiting = anyWaiting || t.stage.splits != nil && t.wakeAt < model.MaxTimestamp
	}
	if !anyWaiting {
		return false
	}
	s.now = max(s.now, next)
	s.wakeDueTasks()
	return len(s.ready) > 0
}

// isStopRequested reports whether the sources must stop reading, even if Stop has not been called yet.
func (s *Scheduler) isStopRequested() bool {
	select {
	case <-s.cfg.Stop: // a nil channel is never ready
		return true
	default:
		return s.stopping || s.halt.begun
	}
}

// scheduleSourceUnpark sets the timer that unparks a parked source task after d of real time.
func (s *Scheduler) scheduleSourceUnpark(t *taskState, d time.Duration) {
	if t.timer != nil {
		t.timer.Stop()
	}
	t.timer = s.cfg.Host.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unparkSourceTask(t)
	})
}

func (s *Scheduler) unparkSourceTask(t *taskState) {
	t.parked = false
	s.enqueueIfRunnable(t)
}

// wakeSourceTask unparks a source task early, because a reader has new input.
func (s *Scheduler) wakeSourceTask(t *taskState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.readerHasInput = true
	if !t.needsSplits {
		s.unparkSourceTask(t)
	}
}

// wakeForAsyncResults wakes a task whose asynchronous calls have produced results.
func (s *Scheduler) wakeForAsyncResults(t *taskState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.hasAsyncResults = true
	s.enqueueIfRunnable(t)
}

// stopTimers stops all wake-up timers.
func (s *Scheduler) stopTimers() {
	if s.timer != nil {
		s.timer.Stop()
	}
	for _, t := range s.tasks {
		if t.timer != nil {
			t.timer.Stop()
		}
	}
}

// setProcessingTimeTimer arranges to wake the tasks that are due at processing time at. Timers do not notice clock jumps
// or system suspend, so the scheduler also polls the clock.
func (s *Scheduler) setProcessingTimeTimer(at model.Timestamp) {
	s.timerAt = at
	d := min(max(0, at.Sub(s.cfg.Clock.Now())), s.cfg.Host.PollInterval())
	if s.timer != nil {
		s.timer.Stop()
	}
	s.timer = s.cfg.Host.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.err != nil || s.unfinishedTasks == 0 {
			return
		}
		s.timerAt = model.MaxTimestamp
		s.processingTime()
		s.wakeDueTasks()
	})
}

// wakeDueTasks wakes the tasks that are due, and sets the timer for the next one.
func (s *Scheduler) wakeDueTasks() {
	next := model.MaxTimestamp
	for _, t := range s.tasks {
		if t.wakeAt <= s.now {
			s.enqueueIfRunnable(t)
		} else {
			next = min(next, t.wakeAt)
		}
	}
	if !s.scriptedTime && next < s.timerAt {
		s.setProcessingTimeTimer(next)
	}
}
