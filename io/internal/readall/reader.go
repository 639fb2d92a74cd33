package readall

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A fileReader is an open file, independent of the row type.
type fileReader struct {
	// read emits up to the given number of rows.
	read     func(rows int) (source.Status, error)
	offset   func() int64
	position func() source.Split
	close    func() error

	// rowsBefore counts the rows before the position at which the file was opened, and emitted those since then.
	rowsBefore int64
	emitted    int64
}

// An opener opens a file at its position. It returns nil for an empty file.
type opener func(namedFile) (*fileReader, error)

func newOpener[T any](op *engine.Op, format Format[T], consumers []any) opener {
	next := engine.Tee[model.KV[string, T]](consumers)
	clients := map[buckets.URL]*buckets.Bucket{}
	ctx := op.Context()
	return func(f namedFile) (_ *fileReader, err error) {
		src, eventTime := filesource.WithoutEventTimes(format(f.path()))
		filesource.ShareBucket(src.Files, clients)
		opened := &fileReader{rowsBefore: f.rowsBeforePosition()}
		if len(f.Position) == 0 {
			f.Position, err = filesource.NamedFilePosition(ctx, src.Files)
			if f.Position == nil {
				return nil, err
			}
		}
		r, err := src.Open(ctx, f.split())
		if err != nil {
			return nil, err
		}

		var meta model.Meta
		var row model.KV[string, T]
		emit := func(v *T, _ model.Timestamp) {
			if op.Failed() {
				return
			}
			meta = model.Meta{Timestamp: f.Timestamp, Window: model.GlobalWindow, Pane: model.NoPane}
			row = model.KVOf(f.Name, *v)
			if eventTime != nil {
				op.Enter(&meta, &row)
				if at := eventTime(*v); at != model.NoTimestamp {
					meta.Timestamp = at
					op.ObserveTimestamp(at)
				}
			}
			opened.emitted++
			next(&meta, &row)
		}
		opened.read = func(rows int) (source.Status, error) { return r.Read(ctx, rows, emit) }
		opened.offset = func() int64 { return filesource.ContentOffset(r) }
		opened.position = r.Position
		opened.close = r.Close
		return opened, nil
	}
}

// A chunk ends at the first of these limits. Its duration includes that of the fused downstream transforms.
const (
	maxChunkRows     = 128 << 10
	maxChunkBytes    = 4 << 20
	maxChunkDuration = 100 * time.Millisecond
	// simulatedChunkRows lets a simulation crash within small files.
	simulatedChunkRows = 3
	// rowsPerRead is the number of rows between two checks of the limits.
	rowsPerRead = 64
)

// A chunkBudget is the work that remains in one timer call.
type chunkBudget struct {
	rows     int
	bytes    int64
	deadline time.Time // zero in a simulation, which must be deterministic
}

func newChunkBudget(ctx context.Context) chunkBudget {
	if env.DriverFromContext(ctx) != nil {
		return chunkBudget{rows: simulatedChunkRows, bytes: maxChunkBytes}
	}
	return chunkBudget{maxChunkRows, maxChunkBytes, time.Now().Add(maxChunkDuration)}
}

func (b *chunkBudget) isSpent() bool {
	return b.rows <= 0 || b.bytes <= 0 || !b.deadline.IsZero() && time.Now().After(b.deadline)
}

// readWithin reads until the file ends or the budget is spent. It makes progress even if opening has spent the budget.
func (r *fileReader) readWithin(b *chunkBudget) (done bool, err error) {
	for {
		rows := min(b.rows, rowsPerRead)
		start := r.offset()
		status, err := r.read(rows)
		b.rows -= rows
		b.bytes -= r.offset() - start
		if err != nil || status.Done || b.isSpent() {
			return status.Done, err
		}
	}
}
