package sqlio

import (
	"context"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// maxPendingBytes is how many bytes of rows may be buffered during a transaction before the pipeline blocks. Without
// this backpressure, a slow database would receive ever larger transactions.
const maxPendingBytes = 32 << 20

type writer struct {
	*commitbuffer.Writer
	sink *database
	// fields is nil unless the sink converts the elements to structs.
	fields *upsertPlan
	// index is nil unless the changes of a key may be out of order.
	index *keyIndex
	// compactAt is the number of buffered changes at which superseded ones are removed, or 0 if they are kept.
	compactAt int
}

func newWriter(d *database, shard sink.Shard) commitbuffer.UntypedWriter {
	w := &writer{Writer: d.codec.Writer(), sink: d}
	if u := d.upserter; u != nil && u.row.columns == nil {
		w.fields, _ = u.keyReader() // the commit reports an invalid row type
	}
	if d.hasUniqueKeys {
		w.index = newKeyIndex(d.destination.Row)
		return w
	}
	if d.lastChanges != nil && shard.Owner == "" {
		w.compactAt = maxChunkRows
	}
	return w
}

// Write implements [commitbuffer.UntypedWriter].
func (w *writer) Write(ctx context.Context, v any, m *model.Meta) error {
	if w.Bytes >= maxPendingBytes {
		if err := w.sink.awaitCommits(ctx); err != nil {
			return err
		}
	}
	if w.fields != nil {
		askDriver := func(field int, v any, _ error) error { return w.sink.askDriver(ctx, field, v) }
		if err := w.sink.checkConversion(w.fields, v, askDriver); err != nil {
			return w.sink.wrap(err)
		}
	}
	if err := w.Writer.Write(ctx, v, m); err != nil {
		return err
	}
	if w.index != nil {
		w.sink.addToIndex(w.index, v)
	}
	if len(w.Elements()) != w.compactAt {
		return nil
	}

	last, err := w.sink.lastChanges(w.Elements())
	if err != nil {
		return err
	}
	w.Replace(last)
	w.compactAt = max(2*len(last), maxChunkRows)
	return nil
}

// Prepare implements [commitbuffer.UntypedWriter].
func (w *writer) Prepare(ctx context.Context) ([]byte, error) {
	if w.index != nil {
		settled, err := w.index.settle(w.Elements())
		if err != nil {
			return nil, w.sink.wrap(err)
		}
		w.Replace(settled)
	}
	if u := w.sink.upserter; u != nil && u.checkPending != nil && len(w.Elements()) > 0 {
		if err := u.checkPending(ctx); err != nil {
			return nil, err
		}
	}
	return w.Writer.Prepare(ctx)
}

// awaitCommits blocks until the Commit in progress, if any, has ended. The wait cannot deadlock a checkpoint, because
// the Commit for the next checkpoint starts only after the writer's Prepare call.
func (d *database) awaitCommits(ctx context.Context) error {
	d.mu.Lock()
	committing := d.commitDone
	d.mu.Unlock()
	if committing == nil {
		return nil
	}
	select {
	case <-committing:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginCommit records that a Commit is in progress. The caller must call the returned function when the Commit ends.
func (d *database) beginCommit() (ended func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	committing := make(chan struct{})
	d.commitDone = committing
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.commitDone == committing {
			d.commitDone = nil
		}
		close(committing)
	}
}
