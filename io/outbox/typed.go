package outbox

import (
	"context"
	"sync/atomic"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// This file has the code that Go compiles for each element type.

type outbox[T any] struct{ committer }

func newOutbox[T any](name string, deliver DeliverBatch[T]) *outbox[T] {
	codec, err := commitbuffer.NewCodec[T]()
	o := &outbox[T]{committer{name: name, codec: codec, err: err, deliveredByBatch: map[string][]atomic.Int64{}}}
	o.newElement = func() any { return new(T) }
	if deliver != nil {
		o.newBatch = func() decodedBatch { return newDecodedBatch(codec, deliver) }
	}
	return o
}

// Open implements [sink.Sink].
func (o *outbox[T]) Open(context.Context, sink.Shard) (sink.Writer[T], error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if o.batching != nil {
		return &batchWriter[T]{batcher{batching: o.batching, codec: o.codec, indexByKey: map[string]int{}}}, nil
	}
	return commitbuffer.Typed[T](writer{o.codec.Writer(), o.orderingKey}), nil
}

// CheckElement implements rejects.Checker. It also calls the key function, whose panic would block the commit.
func (o *outbox[T]) CheckElement(_ context.Context, v T) error {
	if o.orderingKey != nil {
		o.orderingKey(&v)
	}
	_, err := o.codec.Encode(&v)
	return err
}

type batchWriter[T any] struct{ batcher }

func (w *batchWriter[T]) Write(_ context.Context, v *T, _ *model.Meta) error { return w.add(v) }

// A decodedBatch holds the elements of a lane's current delivery, to which other code refers by index.
type decodedBatch struct {
	load    func(encoded [][]byte) error
	deliver func(ctx context.Context, key string, start, end int) error
	element func(i int) any
}

//go:noinline
func newDecodedBatch[T any](codec commitbuffer.Codec, deliver DeliverBatch[T]) (b decodedBatch) {
	var elements []T
	b.load = func(encoded [][]byte) error {
		elements = make([]T, len(encoded)) // deliver may have retained the previous slice
		for i := range elements {
			if err := codec.Decode(encoded[i], &elements[i]); err != nil {
				return err
			}
		}
		return nil
	}
	b.deliver = func(ctx context.Context, key string, start, end int) error {
		return deliver(ctx, key, elements[start:end:end])
	}
	b.element = func(i int) any { return elements[i] }
	return b
}
