package scheduler

import (
	"context"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file lets other goroutines read a task between two of its steps. Such reads need no worker, so they succeed even
// while all workers hang in the user code of other stages.

// A taskLock guards a task. It is a channel, so that waiters acquire it in FIFO order and can be cancelled.
type taskLock chan struct{}

func newTaskLock() taskLock { return make(taskLock, 1) }
func (t taskLock) acquire() { t <- struct{}{} }
func (t taskLock) release() { <-t }

// WithTaskLocked calls f with a task, after waiting for the task's current scheduling step, if any. The task cannot run
// until f returns, so f must be brief, and it must not modify the task. WithTaskLocked may be called at any time after
// Start, even after Close.
func (s *Scheduler) WithTaskLocked(ctx context.Context, stage, index int, f func(*engine.Task)) error {
	t := s.stages[stage].tasks[index].task
	select {
	case t.lock <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer t.lock.release()
	f(t.Task)
	return nil
}

// FailedElement returns the element on which a task failed with err, or nil. The workers must have exited.
func (s *Scheduler) FailedElement(err *model.UserError) *engine.FailedElement {
	for _, t := range s.tasks {
		if c := t.task.FailedElement(); c != nil && c.Err == err {
			return c
		}
	}
	return nil
}

// WatermarkHoldCause returns what holds back a task's watermark. It returns the zero HoldCause if the task has failed, or if ctx
// ends before its current step does.
func (s *Scheduler) WatermarkHoldCause(ctx context.Context, stage, index int) (h engine.HoldCause) {
	_ = s.WithTaskLocked(ctx, stage, index, func(t *engine.Task) { h = t.HoldCause() })
	return h
}
