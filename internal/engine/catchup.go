package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/model"
)

// This file is how keyedOp and paned take elements in a step of time (midway.go). Their keys do not depend on each other. So they
// finish the step for the keys of a batch first, and each key sees what it would have seen had the batch waited.

// A waker is a Receiver whose windows are due one by one.
type waker interface {
	Receiver
	// wakeOf returns when a window of a key is due by a clock. It is never if the window is gone.
	wakeOf(k cells.Entry, w model.Window, clock int) model.Timestamp
	// wakeUp does what is due in that window.
	wakeUp(due queued[cells.Entry], clock int)
}

// A catchUp has what is needed of a waker.
type catchUp struct {
	waker
	op        *Op
	keys      *cells.Table
	lists     *windowLists
	watermark *model.Timestamp
}

// receive takes a batch at the watermark that the step goes to. It uses reflection, since it is seldom called, and generic code
// would be compiled for each type.
func (c catchUp) receive(port int, batch any) {
	step, target := *c.watermark, c.op.Received()
	rows, done := reflect.ValueOf(batch).Elem().FieldByName("Rows"), map[any]bool{}
	for i := 0; i < rows.Len() && !c.op.Failed(); i++ {
		key := rows.Index(i).FieldByName("Key")
		if done[key.Interface()] {
			continue
		}
		done[key.Interface()] = true
		if k, known := c.keys.Open(rows.Index(i).FieldByName("Hash").Uint(), key); known {
			*c.watermark = step
			c.bring(k, cells.EventTime, target)
			*c.watermark = target
			c.bring(k, cells.ProcessingTime, c.op.task.now)
		}
		c.op.relieve(c.keys)
	}
	if *c.watermark = target; !c.op.Failed() {
		c.Receive(port, batch)
	}
	*c.watermark = step
}

// bring does what is due for a key by a time, in order.
func (c catchUp) bring(k cells.Entry, clock int, to model.Timestamp) {
	var q queue[cells.Entry]
	note := func(w model.Window) {
		if at := c.wakeOf(k, w, clock); at <= to {
			q.add(at, w, k)
		}
	}
	for _, n := range c.lists.open(k) {
		note(c.lists.owner.boundsOf(n))
	}
	for due, ok := q.due(to); ok && !c.op.Failed(); due, ok = q.due(to) {
		if clock == cells.EventTime {
			*c.watermark = max(*c.watermark, due.at)
		}
		c.wakeUp(due, clock)
		note(due.window)
	}
}
