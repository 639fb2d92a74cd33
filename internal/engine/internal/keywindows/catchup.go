package keywindows

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets keyedOp and triggerOp process elements while they are still firing the windows and timers for a new
// watermark (engine/partialadvance.go). Keys are independent, so the operator first fires everything that is due for just the
// keys in the incoming batch. Each of those keys then observes the same event times as if the batch had waited until
// all keys had fired. Their processing time advances straight to the task's current processing time.

// A WakeupScheduler is a Receiver that schedules wakeups (timer firings, trigger evaluations and expiry) per key and
// window.
type WakeupScheduler interface {
	engine.Receiver
	// WakeupTime returns the next time, on the given clock, at which window w of key k has work to do. It returns the
	// sentinel value `never` if the window no longer exists.
	WakeupTime(k backend.Entry, w model.Window, clock int) model.Timestamp
	// RunWakeup runs the work that is due in a key's window.
	RunWakeup(due timequeue.Entry[backend.Entry], clock int)
}

// A perKeyWatermarkAdvancer brings individual keys up to the input watermark, by firing their due windows and timers
// ahead of other keys. Those keys can then accept elements while firing is interrupted.
type perKeyWatermarkAdvancer struct {
	WakeupScheduler
	op        *engine.Op
	keys      *backend.Table
	lists     *Lists
	watermark *model.Timestamp
}

// CatchUpAndReceive advances the keys of a batch to the input watermark, and then processes the batch. It returns false if the
// task must pause first, in which case the task repeats the call later. It uses reflection to avoid instantiating
// generic code for each record type; calls are too rare for the cost to matter.
func CatchUpAndReceive(s WakeupScheduler, op *engine.Op, keys *backend.Table, lists *Lists, watermark *model.Timestamp, port int, batch any) (accepted bool) {
	c := perKeyWatermarkAdvancer{s, op, keys, lists, watermark}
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
		if *c.watermark = target; known && !c.fireDueWorkForKey(k, backend.ProcessingTime, c.op.ProcessingTime()) {
			return false
		}
		c.op.EvictExcess(c.keys)
	}
	if *c.watermark = target; !c.op.Failed() {
		c.Receive(port, batch)
	}
	return true
}

// fireDueWorkForKey runs the timers, trigger evaluations and expirations of key k that are due by the given time, in
// order. It returns false if it stops early because the task has reached the work limit of its scheduling step.
func (c perKeyWatermarkAdvancer) fireDueWorkForKey(k backend.Entry, clock int, to model.Timestamp) bool {
	var q timequeue.Heap[backend.Entry]
	note := func(w model.Window) {
		if at := c.WakeupTime(k, w, clock); at <= to {
			q.Add(at, w, k)
		}
	}
	open := c.lists.OpenWindows(k)
	for _, n := range open {
		note(c.lists.owner.BoundsOf(n))
	}
	// The loop above runs again after every pause, and can by itself use up the time limit of the scheduling step. To
	// guarantee progress, postpone the next time check until a fraction of the windows have been processed.
	c.op.PostponeTimeCheck(len(open) / 16)
	for due, ok := q.PopDue(to); ok && !c.op.Failed(); due, ok = q.PopDue(to) {
		c.fire(due, clock)
		if c.op.WorkLimitReached() && !c.op.Failed() {
			return false
		}
		note(due.Window)
	}
	return true
}

// maxWakeupsAhead bounds the work of [CatchUpWindow], within which the task cannot pause.
const maxWakeupsAhead = 1 << 12

// CatchUpWindow runs the further event-time wakeups, up to a target, of the key and window of a wakeup that has just run. It
// leaves the key's other windows alone, because listing them at each wakeup would take quadratic time.
func CatchUpWindow(s WakeupScheduler, op *engine.Op, keys *backend.Table, watermark *model.Timestamp, due timequeue.Entry[backend.Entry], target model.Timestamp) {
	c := perKeyWatermarkAdvancer{WakeupScheduler: s, op: op, keys: keys, watermark: watermark}
	ofOtherKeys := *watermark
	for n := 0; n < maxWakeupsAhead && keys.Has(due.Payload) && !op.Failed(); n++ {
		due.At = c.WakeupTime(due.Payload, due.Window, backend.EventTime)
		if due.At > target {
			break
		}
		c.fire(due, backend.EventTime)
	}
	*watermark = ofOtherKeys
}

// fire runs a wakeup ahead of those of other keys.
func (c perKeyWatermarkAdvancer) fire(due timequeue.Entry[backend.Entry], clock int) {
	if clock == backend.EventTime {
		*c.watermark = max(*c.watermark, due.At)
	}
	c.RunWakeup(due, clock)
	c.op.AddToStepWork(1)
}
