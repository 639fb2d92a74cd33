package blocks

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A DecodedBlock is a [Block] that a task processes in parts, between which the runner may finish a bundle.
type DecodedBlock struct {
	// Done is the number of processed records. To resume a block, set it to an earlier value of Done. Rows is the total.
	Done, Rows int

	port  int
	batch any // a pointer to engine.Records
}

// ProcessPart processes the next limit records of b, or the remaining ones. A part is longer if it would otherwise
// divide an atomic update or the block of a side input. It must not be called again once b.Done has reached b.Rows.
func (t *Task) ProcessPart(b *DecodedBlock, limit int) error {
	from, to := b.Done, b.Done+min(limit, b.Rows-b.Done)
	if b.port > 0 && t.InputWatermarkCount() > 1 { // a side input's encoding does not mark its atomic updates
		to = b.Rows
	}
	part := b.batch
	if from > 0 || to < b.Rows {
		part, to = b.copyRecords(from, to, t.job.ports[portKey{t.headNode(), b.port}].Get())
	}
	b.Done = to
	out := t.task.Watermark()
	t.Taken += int64(to - from)
	t.task.FilterPoison(b.port, part)
	if err := t.task.Receive(engine.Message{Port: b.port, Batch: part, Rows: to - from, Watermark: model.MinTimestamp, Idle: t.firstInput.Idle, IdleUntil: t.firstInput.IdleUntil}); err != nil {
		return err
	}
	return t.encodeOutputBlocks(out)
}

// EncodeRest returns the data of a [Block] with the unprocessed records of b, which must not be used afterwards.
func (t *Task) EncodeRest(b *DecodedBlock) ([]byte, error) {
	rest := b.batch
	if b.Done > 0 {
		rest, _ = b.copyRecords(b.Done, b.Rows, nil)
	}
	return t.job.encodeAndRecycle(t.headNode(), b.port, rest)
}

// copyRecords copies the records in [from, to), and the rest of an atomic update that crosses to, into the empty batch
// spare, which may be nil. It returns the batch and the end of the copied range.
func (b *DecodedBlock) copyRecords(from, to int, spare any) (batch any, end int) {
	all := reflect.ValueOf(b.batch).Elem()
	if spare == nil {
		spare = reflect.New(all.Type()).Interface()
	}
	part := reflect.ValueOf(spare).Elem()
	updates := func(records reflect.Value) *engine.Updates {
		return records.FieldByName("Updates").Addr().Interface().(*engine.Updates)
	}
	copied := updates(part)
	for _, r := range updates(all).Runs {
		if from <= r.From && r.From < to {
			to, copied.Runs = max(to, r.To), append(copied.Runs, engine.UpdateRange{From: r.From - from, To: r.To - from, At: r.At})
		}
	}
	rows := part.FieldByName("Rows")
	rows.Set(reflect.AppendSlice(rows, all.FieldByName("Rows").Slice(from, to)))
	return spare, to
}
