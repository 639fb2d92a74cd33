package engine

import "github.com/millrace/millrace/model"

// This file supports keyed transforms that divide long work among timer calls, such as reading a large file.

// EndStep lets the task pause after the current timer call, as if the call had used up the scheduling step.
func (o *Op) EndStep() { o.addToStepWork(maxStepWork) }

// OutliveInput keeps the state and the processing-time timers of the global window after the input has ended, and
// reports whether the runner supports that. The transform must then hold the watermark until it has cleared its state.
func (o *Op) OutliveInput() bool {
	o.keyed.outlivesInput = o.task.cfg.EndsByWatermark
	return o.keyed.outlivesInput
}

// ProcessingTime returns the time up to which the task fires timers. A timer for a later time waits for another step.
func (o *Op) ProcessingTime() model.Timestamp { return o.task.now }

// SetThrottled asks the task to postpone long work. It is for a runner whose backpressure otherwise pauses only sources.
func (t *Task) SetThrottled(throttled bool) { t.throttled = throttled }

// IsThrottled returns the last argument of [Task.SetThrottled].
func (o *Op) IsThrottled() bool { return o.task.throttled }

// LoadsByTimers makes the task's initial load last until no timer of o holds the watermark.
func (o *Op) LoadsByTimers() { o.keyed.loadsByTimers = true }

func (t *Task) isLoadingByTimers() bool {
	g, isKeyed := t.receiver.(*keyedOp)
	return isKeyed && g.loadsByTimers && g.Hold() < model.MaxTimestamp
}
