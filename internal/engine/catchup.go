package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets keyedOp and triggerOp process elements while they are still firing the windows and timers for a new
// watermark (partialadvance.go). Keys are independent, so the operator first fires everything that is due for just the
// keys in the incoming batch. Each of those keys then observes the same event times as if the batch had waited until
// all keys had fired. Their processing time advances straight to the task's current processing time.

// A wakeupScheduler is a Receiver that schedules wakeups (timer firings, trigger evaluations and expiry) per key and
// window.
type wakeupScheduler interface {
	Receiver
	// wakeupTime returns the next time, on the given clock, at which window w of key k has work to do. It returns the
	// sentinel value `never` if the window no longer exists.
	wakeupTime(k backend.Entry, w model.Window, clock int) model.Timestamp
	// runWakeup runs the work that is due in a key's window.
	runWakeup(due queueEntry[backend.Entry], clock int)
}

// A perKeyWatermarkAdvancer brings individual keys up to the input watermark, by firing their due windows and timers
// ahead of other keys. Those keys can then accept elements while firing is interrupted.
type perKeyWatermarkAdvancer struct {
	wakeupScheduler
	op        *Op
	keys      *backend.Table
	lists     *windowLists
	watermark *model.Timestamp
}

// receive advances the keys of a batch to the input watermark, and then processes the batch. It returns false if the
// task must pause first, in which case the task repeats the call later. It uses reflection to avoid instantiating
// generic code for each record type; calls are too rare for the cost to matter.
func (c perKeyWatermarkAdvancer) receive(port int, batch any) (accepted bool) {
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

// fireDueWorkForKey runs the timers, trigger evaluations and expirations of key k that are due by the given time, in
// order. It returns false if it stops early because the task has reached the work limit of its scheduling step.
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
	// The loop above runs again after every pause, and can by itself use up the time limit of the scheduling step. To
	// guarantee progress, postpone the next time check until a fraction of the windows have been processed.
	p := &c.op.task.pause
	p.keysAtLastTimeCheck = max(p.keysAtLastTimeCheck, p.keysProcessed+len(open)/16)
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
