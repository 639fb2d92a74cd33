package engine

import "reflect"

// One record can cause any amount of output: a change of a joined row, for example, changes all its pairs. This file bounds
// the output that a task holds. Once its outbox is full, the task lets the runner take the messages, either through
// Config.Drain or by pausing. It does so between two records, and between the parts of one record's output.
//
// Invariant: the task is not in an atomic update at those points, and a paused task continues with the same record. No
// barrier or watermark can therefore come between the parts.

// MaxPartSize is about the most elements that one part has.
const MaxPartSize = 1 << 14

// outputPort stands in for a port number when a task has paused because of the output of a batch.
const outputPort = -2

// largeOutput is the state of a task that has more output for its current batch than its outbox holds.
type largeOutput struct {
	mayPause bool
	// nextPart emits the next part of the last record's output. It is nil if there is none.
	nextPart func() (isLast bool)
	// rowsLeft is the number of records that the receiver has left in the batch.
	rowsLeft int
}

// PausedForOutput reports whether the task has paused in a batch, and how many of its records are left.
func (t *Task) PausedForOutput() (rowsLeft int, isPaused bool) {
	if !t.pause.paused || t.pause.port != outputPort {
		return 0, false
	}
	return t.output.rowsLeft, true
}

// receiveBatch passes the batch of m to the receiver. If the task pauses, the batch keeps only the unprocessed records, and
// receiveBatch reports whether there are any.
func (t *Task) receiveBatch(m Message) (hasRowsLeft bool) {
	t.output.rowsLeft = 0
	if m.Traced == nil && t.cfg.Outbox > 0 && t.cfg.Drain == nil {
		t.output.mayPause = t.hooks.MayPauseInBatch != nil && t.hooks.MayPauseInBatch(m.Port)
	}
	t.receiver.Receive(m.Port, m.Batch)
	t.output.mayPause = false
	if t.output.rowsLeft > 0 || t.output.nextPart != nil {
		t.pause.paused = true
		t.pause.port = outputPort
	}
	return t.output.rowsLeft > 0
}

// resumeOutput continues a task that has paused in a batch.
func (t *Task) resumeOutput() {
	if next := t.output.nextPart; next != nil {
		t.output.nextPart = nil
		t.output.mayPause = true
		t.emitParts(next)
		t.output.mayPause = false
	}
	if t.output.nextPart == nil {
		t.pause.paused = false
		t.replayDeferred()
	}
}

// EmitParts emits more output for the current record, by calling next until it reports its last part. The calls may
// continue in later steps, but precede the next record.
func (o *Op) EmitParts(next func() (isLast bool)) { o.task.emitParts(next) }

// FinishParts completes the calls of EmitParts. An operator that may emit again for the same record must call it first.
func (o *Op) FinishParts() {
	t := o.task
	for t.output.nextPart != nil {
		if t.err != nil || t.output.nextPart() {
			t.output.nextPart = nil
		}
	}
}

func (t *Task) emitParts(next func() (isLast bool)) {
	for t.err == nil {
		if t.isOutboxFull() && t.drainOrPause() {
			t.output.nextPart = next
			return
		}
		if next() {
			return
		}
	}
}

func (t *Task) isOutboxFull() bool { return t.outboxRows > t.cfg.Outbox*t.cfg.BatchSize }

// maxOutboxRecords is the size at which an outbox overflows. It leaves room for the operators that can pause instead.
const maxOutboxRecords = 4 * MaxPartSize

// handleOverflow lets the runner take the messages of a task that cannot pause, as in a Do with a million outputs.
func (t *Task) handleOverflow() {
	if t.outboxRows < maxOutboxRecords || t.atomicUpdateSeq != 0 || t.err != nil {
		return
	}
	switch {
	case t.cfg.Overflow != nil:
		t.err = t.cfg.Overflow()
	case t.cfg.Drain != nil:
		t.err = t.cfg.Drain()
	}
}

// drainOrPause lets the runner take the messages of a full outbox, and reports whether the task must pause for that.
func (t *Task) drainOrPause() (mustPause bool) {
	if t.atomicUpdateSeq != 0 {
		return false
	}
	if t.cfg.Drain != nil && t.err == nil {
		t.err = t.cfg.Drain()
	}
	return t.output.mayPause
}

// StopsBefore reports whether the receiver must return instead of processing record i of a batch. That record must not
// continue an atomic update.
func (o *Op) StopsBefore(batch any, i int) bool { return o.task.isOutboxFull() && o.tryStop(batch, i) }

func (o *Op) tryStop(batch any, i int) bool {
	t := o.task
	if i == 0 || !t.drainOrPause() {
		return false
	}
	records := reflect.ValueOf(batch).Elem()
	rows := records.FieldByName("Rows")
	left := reflect.Copy(rows, rows.Slice(i, rows.Len()))
	rows.Slice(left, rows.Len()).Clear()
	rows.SetLen(left)

	updates := records.FieldByName("Updates").Addr().Interface().(*Updates)
	runs := updates.Runs[:0]
	for _, r := range updates.Runs {
		if r.From >= i {
			runs = append(runs, UpdateRange{r.From - i, r.To - i, r.At})
		}
	}
	updates.Runs = runs
	t.output.rowsLeft = left
	t.cursor.op = nil // the cursor may point into the batch
	return true
}
