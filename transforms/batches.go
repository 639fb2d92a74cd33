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

// Batches says when a batch of [GroupIntoBatches] is complete. What is 0 sets no limit.
type Batches struct {
	// Values is how many values a batch has at most.
	Values int
	// Bytes is how long the values of a batch are at most, together and in the encoding that
	// checkpoints have. A value that is longer alone is a batch of its own.
	Bytes int
	// Wait is how long the first value of a batch waits for others, in processing time.
	Wait time.Duration
}

func (b Batches) validate() error {
	switch {
	case b.Values < 0 || b.Bytes < 0 || b.Wait < 0:
		return fmt.Errorf("a negative limit makes no sense: Batches is %+v", b)
	case b == Batches{}:
		return errors.New("nothing limits its batches; say how many Values or Bytes a batch has at most, or how long it may Wait")
	}
	return nil
}

// GroupIntoBatches gathers the values of each key in batches:
// PCollection[KV[K, V]] -> PCollection[KV[K, []V]]. Use it for a service that takes many
// values in one call.
//
//	batches := transforms.GroupIntoBatches(byCustomer, transforms.Batches{Values: 100, Bytes: 1 << 20, Wait: 5 * time.Second})
//
// A batch comes when it is full, or when its first value has waited long enough. What is left
// comes at the end of the window; in the global window, at the end of the input. So an
// endless input in the global window needs a Wait. The values are in the order in which they
// came.
//
// If Bytes is the limit of a request, encode the values with a [Map] in front. A []byte or a
// string takes its own length and a few bytes more.
//
// A batch has the timestamp of its latest value, or the watermark if that is later. So it is
// not late because its values have waited. If the next value was too long for it, that one
// counts, too. The last batch of a window has the last timestamp of the window. Values that
// come after the end of the window, within the allowed lateness, come at once, each in a batch
// of its own.
//
// Windows that merge are a build mistake, and so is an input with retractions. If the values
// need no key, [AsyncBatches] is simpler.
//
// State: the values that wait, and some hundred bytes for each key and window that has any.
// With Bytes, each value is encoded once more.
func GroupIntoBatches[K comparable, V any](c model.PCollection[model.KV[K, V]], most Batches, opts ...model.Option) model.PCollection[model.KV[K, []V]] {
	encode, err := encodeOf(reflect.TypeFor[V](), "value")
	if err = errors.Join(keepsApart(c), most.validate(), err); err != nil {
		return model.Add1[model.KV[K, []V]](c.Pipeline(), model.Definition{Kind: "GroupIntoBatches", Inputs: in(c), Err: err, Options: opts})
	}
	return parDoKeyed(c, "GroupIntoBatches", model.Traits{KeepsAll: true, KeepsKeys: true}, batches[K, V]{newBatching(most, encode), state.NewBag[V]("values")}, opts)
}

// batches is the KeyedDoFn of GroupIntoBatches.
type batches[K comparable, V any] struct {
	*batching
	values state.Bag[V]
}

func (b batches[K, V]) Cells() []state.Cell {
	return []state.Cell{b.values, b.latest, b.due, b.end, b.size}
}

func (b batches[K, V]) Process(_ context.Context, e *Keyed[K, V], _ Output[model.KV[K, []V]]) error {
	n, err := b.lengthOf(&e.Value)
	if err != nil {
		return err
	}
	b.values.Add(e, e.Value)
	b.came(e, e.Window, e.Timestamp, b.values.Len(e), n)
	return nil
}

func (b batches[K, V]) OnTimer(_ context.Context, f *Firing[K], out Output[model.KV[K, []V]]) error {
	return b.emit(f, out)
}

func (b batches[K, V]) OnWindowExpiration(_ context.Context, f *Firing[K], out Output[model.KV[K, []V]]) error {
	return b.emit(f, out)
}

// emit emits the values that wait. The last one stays if it was too much for the batch.
func (b batches[K, V]) emit(f *Firing[K], out Output[model.KV[K, []V]]) error {
	latest, waiting := b.latest.Lookup(f)
	if !waiting {
		return nil
	}
	batch := slices.AppendSeq(make([]V, 0, b.values.Len(f)), b.values.All(f))
	size := b.size.Get(f)
	b.values.Clear(f)
	b.clear(f)
	if last := len(batch) - 1; size.Over {
		b.values.Add(f, batch[last])
		b.came(f, f.Window, size.At, 1, size.Last)
		batch = batch[:last:last]
	}
	at := max(f.Timestamp, latest)
	uncounted := b.most.Bytes > 0 && size.Bytes == 0 // as in came
	if uncounted || !b.fits(len(batch), size.Bytes) {
		first, bytes := 0, 0
		for i := range batch {
			n, err := b.lengthOf(&batch[i])
			if err != nil {
				return err
			}
			if i > first && !b.fits(i+1-first, bytes+n) {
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

// batching is the part of batches that does not depend on the types. All tasks share it.
type batching struct {
	most   Batches
	encode *coder.Untyped
	buffer sync.Pool                    // of *[]byte
	latest state.Value[model.Timestamp] // of the values
	due    state.ProcessingTimer        // when the batch is full, or has waited long enough
	end    state.EventTimer             // the end of a window with an allowed lateness
	size   state.Value[batchSize]       // if there is a limit in bytes or time
}

// A batchSize is how long the values of a batch are.
type batchSize struct {
	Bytes int
	Waits bool // due is set
	// Over says that the last value does not fit into the batch. It has the timestamp At, and Last bytes.
	Over bool
	At   model.Timestamp
	Last int
}

func newBatching(most Batches, encode *coder.Untyped) *batching {
	return &batching{
		most:   most,
		encode: encode,
		buffer: sync.Pool{New: func() any { return new([]byte) }},
		latest: state.NewValue[model.Timestamp]("latest"),
		due:    state.NewProcessingTimer("due"),
		end:    state.NewEventTimer("end"),
		size:   state.NewValue[batchSize]("size"),
	}
}

// lengthOf returns the length of a value, if it matters. V points to it.
func (b *batching) lengthOf(v any) (int, error) {
	if b.most.Bytes == 0 {
		return 0, nil
	}
	buffer := b.buffer.Get().(*[]byte)
	defer b.buffer.Put(buffer)
	var err error
	*buffer, err = b.encode.Append((*buffer)[:0], v)
	return len(*buffer), err
}

// fits reports whether n values with so many bytes may be a batch. They may not if an earlier version of the program had
// other limits.
func (b *batching) fits(n, bytes int) bool {
	return n == 1 || (b.most.Values == 0 || n <= b.most.Values) && (b.most.Bytes == 0 || bytes <= b.most.Bytes)
}

// came notes a value that was added to a batch of now n values. It takes so many bytes.
func (b *batching) came(s state.Scope, w model.Window, at model.Timestamp, n, bytes int) {
	latest, waiting := b.latest.Lookup(s)
	size := b.size.Get(s)
	uncounted := size.Bytes == 0 && bytes > 0 // an earlier version had no such limit
	if waiting && b.most.Bytes > 0 && (uncounted || size.Bytes+bytes > b.most.Bytes) {
		size.Over, size.At, size.Last = true, at, bytes
		b.size.Set(s, size)
		b.due.Set(s, state.Now(s))
		return
	}
	before := size
	if size.Bytes += bytes; b.most.Bytes == 0 {
		size.Bytes = 0 // a later version may have the limit again
	}
	if b.most.Wait > 0 && !size.Waits { // an earlier version may have had no such limit
		size.Waits = true
		b.due.SetAfter(s, b.most.Wait)
	}
	if size != before {
		b.size.Set(s, size)
	}
	if !waiting || latest < at {
		b.latest.Set(s, at)
	}
	if !waiting && w != model.GlobalWindow && w.End < state.Expiry(s) {
		b.end.Set(s, w.End)
	}
	if b.most.Values > 0 && n >= b.most.Values || b.most.Bytes > 0 && size.Bytes >= b.most.Bytes {
		// The timer fires as soon as this call returns. If the value is late, the timer emits at the
		// watermark, and this call could not: the other values may have been on time.
		b.due.Set(s, state.Now(s))
	}
}

func (b *batching) clear(s state.Scope) {
	b.latest.Clear(s)
	b.due.Clear(s)
	b.end.Clear(s)
	b.size.Clear(s)
}
