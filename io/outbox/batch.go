package outbox

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A DeliverBatch delivers a non-empty batch. The key is unique within the sink, and every retry has the same key and
// the same elements. After an error, the whole batch is retried later. A DeliverBatch is called concurrently.
//
// If the receiver has rejected the whole batch because of an element, wrap the error in transforms.Permanent. With
// -quarantine-after, each element is then delivered as a batch with its own key, and the rejected ones are quarantined.
type DeliverBatch[T any] func(ctx context.Context, key string, batch []T) error

// BatchOptions define how a task's elements between two checkpoints are divided into batches.
type BatchOptions[T any] struct {
	// MaxCount is the maximum number of elements in a batch; 0 means 1,000.
	MaxCount int
	// MaxBytes is the maximum total size of a batch; 0 means 1 MiB. A larger element is a batch of its own.
	MaxBytes int
	// Size returns the size of an element in bytes; nil means its size in the checkpoint.
	Size func(T) int
	// LastPerKey, if set, returns an element's key. Of the elements with one key that a task writes between two
	// checkpoints, only the last is delivered. Use it only if an element replaces all earlier ones with its key.
	LastPerKey func(T) string
}

// BatchSink is like [Sink], but delivers each shard's elements in batches, one batch at a time. A batch never spans
// checkpoints. Its boundaries are stored in the checkpoint, so changed options apply only to later checkpoints.
//
// A job with state may replace a [Sink] with a BatchSink of the same name, but not the reverse.
func BatchSink[T any](name string, opts BatchOptions[T], deliver DeliverBatch[T]) sink.Sink[T] {
	opts.MaxCount, opts.MaxBytes = cmp.Or(opts.MaxCount, 1000), cmp.Or(opts.MaxBytes, 1<<20)
	o := newOutbox(name, deliver)
	o.batching = &opts
	return o
}

// A batchWriter reduces elements by key, and fixes the boundaries of their batches.
type batchWriter[T any] struct {
	*BatchOptions[T]
	codec      commitbuffer.Codec[T]
	entries    []entry
	indexByKey map[string]int
	written    int
}

type entry struct {
	encoded        []byte
	size, sequence int
}

func (w *batchWriter[T]) Write(_ context.Context, v *T, _ *model.Meta) error {
	encoded, err := w.codec.Encode(v)
	if err != nil {
		return rejects.WithRemedy(err)
	}
	w.written++
	e := entry{encoded, len(encoded), w.written}
	if w.Size != nil {
		e.size = w.Size(*v)
	}
	if w.LastPerKey != nil {
		key := w.LastPerKey(*v)
		if i, ok := w.indexByKey[key]; ok {
			w.entries[i] = e
			return nil
		}
		w.indexByKey[key] = len(w.entries)
	}
	w.entries = append(w.entries, e)
	return nil
}

func (w *batchWriter[T]) Prepare(context.Context) ([]byte, error) {
	if len(w.entries) == 0 {
		return nil, nil
	}
	// A replacement has the index of its key's first element, but must be delivered in the order in which it was written.
	slices.SortFunc(w.entries, func(a, b entry) int { return a.sequence - b.sequence })
	elements, ends, start, size := make([][]byte, len(w.entries)), []int{}, 0, 0
	for i, e := range w.entries {
		if i > start && (i-start == w.MaxCount || size+e.size > w.MaxBytes) {
			ends, start, size = append(ends, i), i, 0
		}
		elements[i], size = e.encoded, size+e.size
	}
	w.entries, w.indexByKey = nil, map[string]int{}
	return w.codec.Prepare(elements, append(ends, len(elements))), nil
}

func (*batchWriter[T]) Close() error { return nil }
