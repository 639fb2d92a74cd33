package transforms

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// Batches limits the batches of [GroupIntoBatches]. A zero field means no limit.
type Batches struct {
	// Values is the maximum number of values in a batch.
	Values int
	// Bytes is the maximum total size of a batch's values in their checkpoint encoding. A larger value forms a batch
	// by itself.
	Bytes int
	// Wait is the maximum processing time for which a value is buffered.
	Wait time.Duration
}

func (b Batches) validate() error {
	switch {
	case b.Values < 0 || b.Bytes < 0 || b.Wait < 0:
		return fmt.Errorf("limits must not be negative: Batches is %+v", b)
	case b == Batches{}:
		return errors.New("Batches has no limit; set Values, Bytes or Wait")
	}
	return nil
}

// GroupIntoBatches collects the values of each key into batches: PCollection[KV[K, V]] -> PCollection[KV[K, []V]].
// Use it for a service that accepts many values in one call.
//
//	batches := transforms.GroupIntoBatches(byCustomer, transforms.Batches{Values: 100, Bytes: 1 << 20, Wait: 5 * time.Second})
//
// A batch is emitted when it is full or when Wait has elapsed since its first value. The remainder is emitted at the
// end of the window, which for the global window is the end of the input, so an unbounded input in the global window
// needs a Wait. Values keep their arrival order.
//
// If Bytes is a request size limit, encode the values in an upstream [Map]. A []byte or string counts as its length
// plus a few bytes.
//
// A batch has the timestamp of its latest value, or the watermark if that is later, so buffering never makes a batch
// late. A value that did not fit, and so starts the next batch, is also considered when that timestamp is chosen. The
// last batch of a window has the window's maximum timestamp. Late values within the allowed lateness are emitted
// immediately, each in its own batch.
//
// Merging windows and inputs with retractions are construction errors. If the values need no key, [AsyncBatches] is
// simpler.
//
// State: the buffered values, plus a few hundred bytes for each key and window that has buffered values. If Bytes is
// set, each value is encoded one extra time to measure its size.
func GroupIntoBatches[K comparable, V any](c model.PCollection[model.KV[K, V]], limits Batches, opts ...model.Option) model.PCollection[model.KV[K, []V]] {
	encode, err := coderForType(reflect.TypeFor[V](), "value")
	if err = errors.Join(requireNonMerging(c), limits.validate(), err); err != nil {
		return model.Add1[model.KV[K, []V]](c.Pipeline(), model.Definition{Kind: "GroupIntoBatches", Inputs: inputList(c), Err: err, Options: opts})
	}
	return parDoKeyed(c, "GroupIntoBatches", model.Traits{KeepsAll: true, KeepsKeys: true}, batches[K, V]{newBatchLimiter(limits, encode), state.NewBag[V]("values")}, opts)
}

// batches is the KeyedDoFn of GroupIntoBatches.
type batches[K comparable, V any] struct {
	*batchLimiter
	values state.Bag[V]
}

func (b batches[K, V]) Cells() []state.Cell {
	return []state.Cell{b.values, b.maxTimestamp, b.flushTimer, b.windowEndTimer, b.size}
}

func (b batches[K, V]) Process(_ context.Context, e *Keyed[K, V], _ Output[model.KV[K, []V]]) error {
	n, err := b.encodedSize(&e.Value)
	if err != nil {
		return err
	}
	b.values.Add(e, e.Value)
	b.recordValue(e, e.Window, e.Timestamp, b.values.Len(e), n)
	return nil
}

func (b batches[K, V]) OnTimer(_ context.Context, f *Firing[K], out Output[model.KV[K, []V]]) error {
	return b.emit(f, out)
}

func (b batches[K, V]) OnWindowExpiration(_ context.Context, f *Firing[K], out Output[model.KV[K, []V]]) error {
	return b.emit(f, out)
}

// emit emits the buffered values. If the last value overflowed the batch, that value starts the next batch.
func (b batches[K, V]) emit(f *Firing[K], out Output[model.KV[K, []V]]) error {
	latest, waiting := b.maxTimestamp.Lookup(f)
	if !waiting {
		return nil
	}
	batch := slices.AppendSeq(make([]V, 0, b.values.Len(f)), b.values.All(f))
	size := b.size.Get(f)
	b.values.Clear(f)
	b.clear(f)
	if last := len(batch) - 1; size.Over {
		b.values.Add(f, batch[last])
		b.recordValue(f, f.Window, size.At, 1, size.Last)
		batch = batch[:last:last]
	}
	at := max(f.Timestamp, latest)
	uncounted := b.limits.Bytes > 0 && size.Bytes == 0 // the batch was restored from a job without a byte limit
	if uncounted || !b.isWithinLimits(len(batch), size.Bytes) {
		first, bytes := 0, 0
		for i := range batch {
			n, err := b.encodedSize(&batch[i])
			if err != nil {
				return err
			}
			if i > first && !b.isWithinLimits(i+1-first, bytes+n) {
				out.EmitAt(at, model.KV[K, []V]{Key: f.Key, Value: batch[first:i:i]})
				first, bytes = i, 0
			}
			bytes += n
		}
		batch = batch[first:]
	}
	out.EmitAt(at, model.KV[K, []V]{Key: f.Key, Value: batch})
	return nil
}

// batchLimiter enforces the batch limits. It is the non-generic part of batches. All tasks share it.
type batchLimiter struct {
	limits         Batches
	valueCoder     *coder.Untyped
	buffer         sync.Pool                    // of *[]byte
	maxTimestamp   state.Value[model.Timestamp] // latest timestamp in the batch
	flushTimer     state.ProcessingTimer        // fires when the batch is full or Wait has elapsed
	windowEndTimer state.EventTimer             // fires at the end of a window that has an allowed lateness
	size           state.Value[batchSize]       // used only if Bytes or Wait is set
}

// A batchSize tracks the encoded size of a batch.
type batchSize struct {
	Bytes int
	Waits bool // the processing-time timer that emits the batch is set
	// Over reports that the last value added does not fit in the batch. The At field is that value's timestamp, and the
	// Last field is its encoded size.
	Over bool
	At   model.Timestamp
	Last int
}

func newBatchLimiter(limits Batches, encode *coder.Untyped) *batchLimiter {
	return &batchLimiter{
		limits:         limits,
		valueCoder:     encode,
		buffer:         sync.Pool{New: func() any { return new([]byte) }},
		maxTimestamp:   state.NewValue[model.Timestamp]("latest"),
		flushTimer:     state.NewProcessingTimer("due"),
		windowEndTimer: state.NewEventTimer("end"),
		size:           state.NewValue[batchSize]("size"),
	}
}

// encodedSize returns the encoded size of *v, or 0 if there is no byte limit.
func (b *batchLimiter) encodedSize(v any) (int, error) {
	if b.limits.Bytes == 0 {
		return 0, nil
	}
	buffer := b.buffer.Get().(*[]byte)
	defer b.buffer.Put(buffer)
	var err error
	*buffer, err = b.valueCoder.Append((*buffer)[:0], v)
	return len(*buffer), err
}

// isWithinLimits reports whether a batch of n values and the given size is within the limits. A restored batch can
// exceed the limits if an upgrade lowered them.
func (b *batchLimiter) isWithinLimits(n, bytes int) bool {
	return n == 1 || (b.limits.Values == 0 || n <= b.limits.Values) && (b.limits.Bytes == 0 || bytes <= b.limits.Bytes)
}

// recordValue updates the size and timers after a value of the given size was added. The batch now has n values.
func (b *batchLimiter) recordValue(s state.Scope, w model.Window, at model.Timestamp, n, bytes int) {
	latest, waiting := b.maxTimestamp.Lookup(s)
	size := b.size.Get(s)
	uncounted := size.Bytes == 0 && bytes > 0 // the batch was restored from a job without a byte limit
	if waiting && b.limits.Bytes > 0 && (uncounted || size.Bytes+bytes > b.limits.Bytes) {
		size.Over, size.At, size.Last = true, at, bytes
		b.size.Set(s, size)
		b.flushTimer.Set(s, state.Now(s))
		return
	}
	before := size
	if size.Bytes += bytes; b.limits.Bytes == 0 {
		size.Bytes = 0 // forces a recount if a later upgrade adds a byte limit
	}
	if b.limits.Wait > 0 && !size.Waits { // a restored batch may have no timer yet
		size.Waits = true
		b.flushTimer.SetAfter(s, b.limits.Wait)
	}
	if size != before {
		b.size.Set(s, size)
	}
	if !waiting || latest < at {
		b.maxTimestamp.Set(s, at)
	}
	if !waiting && w != model.GlobalWindow && w.End < state.Expiry(s) {
		b.windowEndTimer.Set(s, w.End)
	}
	if b.limits.Values > 0 && n >= b.limits.Values || b.limits.Bytes > 0 && size.Bytes >= b.limits.Bytes {
		// The batch is full. Emit it from a timer, which fires as soon as this call returns and uses the watermark as its
		// output timestamp. If the current value is late, emitting directly from here would also make the batch's on-time
		// values late.
		b.flushTimer.Set(s, state.Now(s))
	}
}

func (b *batchLimiter) clear(s state.Scope) {
	b.maxTimestamp.Clear(s)
	b.flushTimer.Clear(s)
	b.windowEndTimer.Clear(s)
	b.size.Clear(s)
}
