package timesort

import (
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/model"
)

// forwardedRows estimates the memory of the rows that an intake has forwarded, and that still wait in the sorter. It is not
// stored, because it affects no result.
type forwardedRows struct {
	bytes int64
	// batches has the bytes of each batch, at the latest timestamp of that batch.
	batches timequeue.Heap[int64]
}

// A forwardedBatch summarizes the rows that were forwarded from one batch.
type forwardedBatch struct {
	latest model.Timestamp
	bytes  int64
}

func (f *forwardedRows) add(b forwardedBatch) {
	if b.bytes > 0 {
		f.bytes += b.bytes
		f.batches.Add(b.latest, model.GlobalWindow, b.bytes)
	}
}

// removeBefore removes the batches whose rows the watermark has passed.
func (f *forwardedRows) removeBefore(watermark model.Timestamp) {
	for f.batches.EarliestTime() < watermark {
		passed, _ := f.batches.PopDue(watermark)
		f.bytes -= passed.Payload
	}
}
