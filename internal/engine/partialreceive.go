package engine

import "reflect"

// One record can cause any amount of output: a change of a joined row, for example, changes all its pairs. This file
// lets a task stop between the records of a batch, so that it holds the output of one such record and not of a whole batch.

// partialReceive is the state of a call of [Task.ReceivePart].
type partialReceive struct {
	batch  any  // the batch that the runner can deliver again
	active bool // the receiver is processing that batch
	left   int  // the records that the receiver has left in it
}

// ReceivePart is like Receive, but may stop once the task has sent Config.Outbox full batches. It then removes the
// processed records from m's batch and returns the number of the others, and m must be the next message that it receives.
func (t *Task) ReceivePart(m Message) (left int, err error) {
	t.partial = partialReceive{batch: m.Batch}
	err = t.Receive(m)
	left, t.partial = t.partial.left, partialReceive{}
	return left, err
}

// receiveBatch passes the batch of m to the receiver, and reports whether the receiver has processed all of it.
func (t *Task) receiveBatch(m Message) (whole bool) {
	if m.Batch == t.partial.batch && m.Traced == nil && t.cfg.Outbox > 0 {
		switch r := t.receiver.(type) {
		case *triggerOp:
			t.partial.active = r.slices == nil // a sliceCombiner points into the batch
		case *keyedOp, *tableOp:
			t.partial.active = true
		}
	}
	t.receiver.Receive(m.Port, m.Batch)
	t.partial.active = false
	return t.partial.left == 0
}

// stopsBefore reports whether the receiver must return instead of processing record i of a batch. That record must not
// continue an atomic update.
func (t *Task) stopsBefore(batch any, i int) bool {
	return t.outboxRows > t.cfg.Outbox*t.cfg.BatchSize && t.tryStop(batch, i)
}

func (t *Task) tryStop(batch any, i int) bool {
	if !t.partial.active || i == 0 || t.atomicUpdateSeq != 0 {
		return false
	}
	records := reflect.ValueOf(batch).Elem()
	rows, updates := records.FieldByName("Rows"), records.FieldByName("Updates").Addr().Interface().(*Updates)
	if len(updates.Origins) > 0 {
		return false
	}
	left := reflect.Copy(rows, rows.Slice(i, rows.Len()))
	rows.Slice(left, rows.Len()).Clear()
	rows.SetLen(left)
	runs := updates.Runs[:0]
	for _, r := range updates.Runs {
		if r.From >= i {
			runs = append(runs, UpdateRange{r.From - i, r.To - i, r.At})
		}
	}
	updates.Runs, t.partial.left = runs, left
	t.cursor.op = nil // the cursor may point into the batch
	return true
}
