package engine

import "github.com/millrace/millrace/model"

// This file supports keyed transforms that divide long work among timer calls, such as reading a large file.

// EndStep lets the task pause after the current timer call, as if the call had used up the scheduling step.
func (o *Op) EndStep() { o.AddToStepWork(maxStepWork) }

// ProcessingTime returns the time up to which the task fires timers. A timer for a later time waits for another step.
func (o *Op) ProcessingTime() model.Timestamp { return o.task.now }

// SetThrottled asks the task to postpone long work. It is for a runner whose backpressure otherwise pauses only sources.
func (t *Task) SetThrottled(throttled bool) { t.throttled = throttled }

// IsThrottled returns the last argument of [Task.SetThrottled].
func (o *Op) IsThrottled() bool { return o.task.throttled }
