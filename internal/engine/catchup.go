package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets keyedOp and triggerOp process elements during an unfinished watermark advance (partialadvance.go).
// Keys are independent, so the operator first completes the watermark advance for the keys in the batch. Each key
// then observes the same event times as if the batch had waited for the whole watermark advance. Processing time jumps to
// the present.

// A wakeupScheduler is a Receiver that schedules wakeups (timer firings, trigger evaluations and expiry) per key and
// window.
type wakeupScheduler interface {
	Receiver
	// wakeupTime returns when a key's window is next due on the given clock, or the constant never if the window no
	// longer exists.
	wakeupTime(k backend.Entry, w model.Window, clock int) model.Timestamp
	// runWakeup runs the work that is due in a key's window.
	runWakeup(due queueEntry[backend.Entry], clock int)
}

// A perKeyWatermarkAdvancer completes an interrupted watermark advance for individual keys, so that they can accept elements.
type perKeyWatermarkAdvancer struct {
	wakeupScheduler
	op        *Op
	keys      *backend.Table
	lists     *windowLists
	watermark *model.Timestamp
}

// receive advances the keys of a batch to the input watermark, and then processes the batch. It returns false if the
// task must pause first; the task then repeats the call. It uses reflection because calls are rare and generic code would be
// instantiated for each type.
func (c perKeyWatermarkAdvancer) receive(port int, batch any) (taken bool) {
	step, target := *c.watermark, c.op.FirstInputWatermark()
	defer func() { *c.watermark = step }()
	rows, done := reflect.ValueOf(batch).Elem().FieldByName("Rows"), map[any]bool{}
	for i := 0; i < rows.Len() && !c.op.Failed(); i++ {
		key := rows.Index(i).FieldByName("Key")
		if done[key.Interface()] {
			continue
		}
		done[key.Interface()] = true
		k, known := c.keys.Open(rows.Index(i).FieldByName("Hash").Uint(), key)
		*c.watermark = step
		if known && !c.fireDueWorkForKey(k, backend.EventTime, target) {
			return false
		}
		if *c.watermark = target; known && !c.fireDueWorkForKey(k, backend.ProcessingTime, c.op.task.now) {
			return false
		}
		c.op.evictExcess(c.keys)
	}
	if *c.watermark = target; !c.op.Failed() {
		c.Receive(port, batch)
	}
	return true
}

// fireDueWorkForKey runs a key's wakeups up to the given time, in order. It returns false if the step's work limit is
// reached.
func (c perKeyWatermarkAdvancer) fireDueWorkForKey(k backend.Entry, clock int, to model.Timestamp) bool {
	var q windowHeap[backend.Entry]
	note := func(w model.Window) {
		if at := c.wakeupTime(k, w, clock); at <= to {
			q.add(at, w, k)
		}
	}
	open := c.lists.openWindows(k)
	for _, n := range open {
		note(c.lists.owner.boundsOf(n))
	}
	// The loop above repeats after every pause and can exhaust the step's time on its own. Always process a fraction
	// of the windows to guarantee progress.
	p := &c.op.task.pause
	p.workAtLastTimeCheck = max(p.workAtLastTimeCheck, p.work+len(open)/16)
	for due, ok := q.popDue(to); ok && !c.op.Failed(); due, ok = q.popDue(to) {
		if clock == backend.EventTime {
			*c.watermark = max(*c.watermark, due.at)
		}
		c.runWakeup(due, clock)
		if c.op.addToStepWork(1); c.op.task.workLimitReached() && !c.op.Failed() {
			return false
		}
		note(due.window)
	}
	return true
}
