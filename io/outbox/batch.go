package outbox

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model/sink"
)

// A DeliverBatch delivers a non-empty batch. The key is unique within the sink, and every retry has the same key and
// the same elements. After an error, the whole batch is retried later. A DeliverBatch is called concurrently.
//
// If the receiver has rejected the whole batch because of an element, wrap the error in transforms.Permanent. With
// -quarantine-after, each element is then delivered as a batch with its own key, and the rejected ones are quarantined.
//
// The log has the key of the rejected batch. Its elements can be duplicated if the job is killed before the first is
// quarantined, and the receiver then accepts the whole batch.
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
	o := newOutbox(name, deliver)
	o.batching = &batching{maxCount: cmp.Or(opts.MaxCount, 1000), maxBytes: cmp.Or(opts.MaxBytes, 1<<20)}
	if opts.Size != nil {
		o.batching.size = func(v any) int { return opts.Size(*v.(*T)) }
	}
	if opts.LastPerKey != nil {
		o.batching.lastPerKey = func(v any) string { return opts.LastPerKey(*v.(*T)) }
	}
	return o
}

// batching is the untyped form of [BatchOptions]. Its functions take a pointer to an element.
type batching struct {
	maxCount, maxBytes int
	size               func(v any) int
	lastPerKey         func(v any) string
}

// A batcher reduces elements by key, and fixes the boundaries of their batches.
type batcher struct {
	*batching
	codec      commitbuffer.Codec
	entries    []entry
	indexByKey map[string]int
	written    int
}

type entry struct {
	encoded        []byte
	size, sequence int
}

func (w *batcher) add(v any) error {
	encoded, err := w.codec.Encode(v)
	if err != nil {
		return rejects.WithRemedy(err)
	}
	w.written++
	e := entry{encoded, len(encoded), w.written}
	if w.size != nil {
		e.size = w.size(v)
	}
	if w.lastPerKey != nil {
		key := w.lastPerKey(v)
		if i, ok := w.indexByKey[key]; ok {
			w.entries[i] = e
			return nil
		}
		w.indexByKey[key] = len(w.entries)
	}
	w.entries = append(w.entries, e)
	return nil
}

func (w *batcher) Prepare(context.Context) ([]byte, error) {
	if len(w.entries) == 0 {
		return nil, nil
	}
	// A replacement has the index of its key's first element, but must be delivered in the order in which it was written.
	slices.SortFunc(w.entries, func(a, b entry) int { return a.sequence - b.sequence })
	elements, ends, start, size := make([][]byte, len(w.entries)), []int{}, 0, 0
	for i, e := range w.entries {
		if i > start && (i-start == w.maxCount || size+e.size > w.maxBytes) {
			ends, start, size = append(ends, i), i, 0
		}
		elements[i], size = e.encoded, size+e.size
	}
	w.entries, w.indexByKey = nil, map[string]int{}
	return w.codec.Prepare(elements, append(ends, len(elements))), nil
}

func (*batcher) Close() error { return nil }
