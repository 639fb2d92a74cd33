package engine

import "github.com/millrace/millrace/model"

// This file has the exchange whose elements stay in their task, such as the main input of a transform with side inputs.

// ForwardedRecords is the batch of [NewForwardSender]. The names of its record type and fields are stored.
type ForwardedRecords[T any] = Records[shuffled[T]]

// NewForwardSender returns an Emit that sends each element to the downstream task with the same index.
//
//go:noinline
func NewForwardSender[T any](op *Op, port int) any {
	out := NewExchangeOutput[shuffled[T]](op, port)
	task, _ := op.TaskIndexAndCount()
	return Emit[T](func(m *model.Meta, v *T) {
		r := AppendRecordForTask(out, task)
		r.meta, r.v = *m, *v
		b := out.Batches[task]
		if b.Updates.noteOriginKeyGroup(len(b.Rows), op.OriginKeyGroup()); op.InUpdate() {
			b.Updates.Add(len(b.Rows), op)
		}
	})
}

// ForEachForwarded passes the elements of a *[ForwardedRecords] to next, with their origins and atomic updates.
//
//go:noinline
func ForEachForwarded[T any](op *Op, batch any, next Emit[T]) {
	b := batch.(*Records[shuffled[T]])
	op.forEachRecord(&b.Updates, len(b.Rows), func(i int) { next(&b.Rows[i].meta, &b.Rows[i].v) })
}
