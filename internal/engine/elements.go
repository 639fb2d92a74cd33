package engine

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// This file passes element batches between the operators of a stage. Every operator has an Emit for single elements and
// may also accept batches. The first operator of the stage creates a batch, and the stage processes the whole batch
// before doing anything else, so watermarks and barriers never split a batch.
//
// None of this code is generic. An operator that accepts batches adds only one closure per element type, which loops
// over the batch. Functions that create closures are marked noinline, because Go would otherwise copy the closures into
// their generic callers.

// MaxBatchLen is the maximum number of elements in a batch. It is small enough that two batches of large structs fit in
// the L1 cache, and that an element index fits in a byte.
const MaxBatchLen = 128

// Elements is a non-empty batch of elements with the same window and pane. The emitting operator owns it; a consumer
// must not retain it and may modify only At and Meta.Timestamp. A batch never contains retractions or elements of an
// atomic update (updates.go).
type Elements struct {
	// Meta holds the shared window and pane.
	Meta model.Meta
	// Times holds the timestamp of each element. Its length is the batch size.
	Times []model.Timestamp
	// Values is a []T whose first len(Times) items are the elements.
	Values any
	// At is the index of the element that user code is processing. See [Op.EnterBatch].
	At int
}

// MetaOf returns the Meta of element i. It is valid until the next call.
func (e *Elements) MetaOf(i int) *model.Meta {
	e.Meta.Timestamp = e.Times[i]
	return &e.Meta
}

// OnBatch registers f to process batches of o's input. f must be equivalent to calling o's Emit for each element.
func (o *Op) OnBatch(f func(in *Elements)) { o.processBatch = f }

// ForwardBatches declares that o forwards elements unchanged, so that o accepts batches if all its consumers do.
func (o *Op) ForwardBatches() { o.forwardsBatches = true }

// EnterBatch is [Op.Enter] for a batch. The caller must set e.At before passing each element to user code.
func (o *Op) EnterBatch(e *Elements) { o.Enter(&e.Meta, e) }

// EnterAt is like [Op.Enter] for element i of e, and returns that element's Meta. Call it before emitting an individual
// result. The code that hashes keys for a shuffle does not call Enter, so a panic during hashing is attributed to the
// element recorded here.
func (o *Op) EnterAt(e *Elements, i int) *model.Meta {
	e.At = i
	o.EnterBatch(e)
	return e.MetaOf(i)
}

// EmitBatch passes e to all consumers of o's first output. If any consumer does not accept batches, EmitBatch does
// nothing and returns false, and the caller must emit the elements individually.
func (o *Op) EmitBatch(e *Elements) bool {
	if !o.emitsBatches() {
		return false
	}
	o.EmitAcceptedBatch(e)
	return true
}

// EmitAcceptedBatch is EmitBatch for a caller that has already checked that all consumers accept batches.
func (o *Op) EmitAcceptedBatch(e *Elements) {
	for _, next := range o.consumers {
		if next.forwardsBatches {
			next.EmitAcceptedBatch(e)
		} else {
			next.processBatch(e)
		}
	}
}

// emitsBatches reports whether all consumers of o's first output accept batches. The result may change when a sink
// opens its writer. Batching is suspended while a poison filter is active, because filters work on single elements.
func (o *Op) emitsBatches() bool {
	for _, next := range o.consumers {
		if next.processBatch == nil && !(next.forwardsBatches && next.emitsBatches()) {
			return false
		}
	}
	return len(o.consumers) > 0 && !(o.QuarantineEnabled() && o.task.cfg.PoisonFilter.Armed())
}

// IsBatchedToEndOfStage reports whether o's output remains batched to the end of the stage.
func (o *Op) IsBatchedToEndOfStage() bool {
	for _, next := range o.consumers {
		if next.unpacksBatches || len(next.consumers) > 0 && !next.IsBatchedToEndOfStage() {
			return false
		}
	}
	return !o.QuarantineEnabled() && o.emitsBatches() // a quarantine filter, which needs single elements, may become active at any time
}

// element returns the element most recently passed to user code. The value is nil if the code received a batch and
// did not record which element it was processing.
func (c *UserCodeCursor) element() (*model.Meta, any) {
	e, ok := c.v.(*Elements)
	switch {
	case !ok:
		return c.meta, Dereference(c.v)
	case e.At < 0 || e.At >= len(e.Times):
		return c.meta, nil
	}
	return e.MetaOf(e.At), Dereference(reflect.ValueOf(e.Values).Index(e.At).Addr().Interface())
}

// A pollFunc is the Poll of a [SplitReader].
type pollFunc = func(ctx context.Context, max int) (source.Status, error)

// A fillFunc is the Fill method of a [source.Filler], bound to the Values of a batch.
type fillFunc func(ctx context.Context, times []model.Timestamp) (int, source.Status, error)

// batchPollFunc returns a function that polls r in batches, using f to fill e. It falls back to calling read while
// the stage or r cannot use batches. The flag isWrapper is set if r is a [conditionalBatchReader].
//
//go:noinline
func (o *Op) batchPollFunc(r untypedReader, isWrapper bool, e *Elements, f fillFunc, read pollFunc) pollFunc {
	wrapper, _ := source.As[batchReadReporter](r)
	// For a bounded source, a short batch does not mean that data is unavailable, so the poll must continue. Ending the
	// poll would emit a watermark, and which elements are late would then depend on the reader's buffer sizes.
	bounded := o.Node.Spec.(SourceSpec).Bounded()
	return func(ctx context.Context, max int) (source.Status, error) {
		if max < 1 || isWrapper && !wrapper.Fills() || !o.emitsBatches() {
			return read(ctx, max)
		}
		if e.Times == nil {
			e.Meta, e.Times = model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}, make([]model.Timestamp, MaxBatchLen)
		}
		for left := max; ; {
			capacity := min(left, MaxBatchLen)
			n, st, err := f(ctx, e.Times[:capacity])
			if n < 0 || n > capacity {
				return st, fmt.Errorf("the reader's Fill was given space for %d elements but returned %d; it must return the number of elements it set", capacity, n)
			}
			if n > 0 {
				if left == max {
					o.task.notifyObserver(Emitting)
				}
				o.Counts.Read += int64(n)
				e.Times = e.Times[:n]
				if o.task.cfg.Store != nil || o.task.source.endsAtLatestTimestamp {
					o.ObserveTimestamp(slices.Max(e.Times))
				}
				o.EmitAcceptedBatch(e)
				o.task.cursor.op = nil // attribute later panics to the source reader
			}
			if left -= n; left == 0 || n == 0 || n < capacity && !bounded || st != (source.Status{}) || err != nil || o.Failed() {
				return st, err
			}
		}
	}
}

// EnableBatchWrites makes a sink operator accept batches. The write function calls [sink.AllWriter]'s WriteAll on a
// batch's Values.
//
//go:noinline
func (o *Op) EnableBatchWrites(write func(values any, m *sink.Metas) error) {
	w := o.Node.Inputs[0].Windowing
	if !w.Assigned && !IsGlobalWindowFn(w.Strategy.Windows) { // each element needs its own window assignment
		return
	}
	if o.QuarantineEnabled() { // quarantining needs the failed element, which WriteAll may not identify
		return
	}
	var batch Elements
	var m sink.Metas
	o.OnBatch(func(in *Elements) {
		if o.Failed() {
			return
		}
		if batch = *in; !w.Assigned {
			batch.Meta.Window = model.GlobalWindow
		}
		n := len(batch.Times)
		m = sink.Metas{Window: batch.Meta.Window, Pane: batch.Meta.Pane, Times: batch.Times[:n:n], At: -1}
		defer func() { // also runs on panic, before the task reads the cursor
			batch.At = m.At
			o.Counts.Written += int64(min(max(m.At, 0), n))
		}()
		o.EnterBatch(&batch)
		if err := write(batch.Values, &m); err != nil {
			batch.At = m.At
			o.FailCurrentElement(err)
			return
		}
		m.At = n
	})
}
