// Package outbox delivers elements to systems without two-phase commit, such as HTTP endpoints and queues.
//
// The elements written between two checkpoints are stored in the checkpoint, and delivered singly or in batches once
// the checkpoint is durable.
//
// Invariant: no element is delivered while a restore could still roll it back. An element that is redelivered after
// a failure has the same key each time, and a batch also has the same elements.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A Deliver delivers one element. The key is unique within the sink and stable across retries, and the receiver must
// use it to discard duplicates. After an error, the element and the rest of its batch are retried later. A Deliver
// is called concurrently.
//
// If the receiver will never accept the element, wrap the error in transforms.Permanent. With -quarantine-after, the
// direct runner or the Kafka runner then quarantines the element, and delivery continues.
type Deliver[T any] func(ctx context.Context, key string, v T) error

// Sink returns a sink that delivers each shard's elements in the order in which they were written. Keys start with
// name, so sinks that share a receiver need different names.
//
// An error from deliver fails the commit. With a state directory, the checkpoint is still durable, and the rest of
// the batch is delivered with the next checkpoint or after a restore. Delivery is at least once, or exactly once if
// the receiver deduplicates by key.
//
// Cost: the elements between two checkpoints are held encoded in memory and stored in the checkpoint's manifest.
// Without a state directory, all elements are buffered and delivered at the end of the input.
func Sink[T any](name string, deliver Deliver[T]) sink.Sink[T] {
	if deliver == nil {
		return newOutbox[T](name, nil)
	}
	return newOutbox(name, func(ctx context.Context, key string, batch []T) error { return deliver(ctx, key, batch[0]) })
}

// SinkByKey is like [Sink], but delivers elements in parallel, up to the limit in the concurrency argument. Elements
// with the same ordering key are delivered one at a time, in the order in which their task wrote them. If the sink
// follows a transform with the same key, this is the order in which the transform emitted them.
//
// The function orderingKey is called both before the checkpoint and at the commit.
func SinkByKey[T any](name string, orderingKey func(T) string, concurrency int, deliver Deliver[T]) sink.Sink[T] {
	o := Sink(name, deliver).(*outbox[T])
	o.concurrency = max(concurrency, 1)
	if orderingKey != nil {
		o.orderingKey = func(v any) string { return orderingKey(*v.(*T)) }
	}
	return o
}

// A committer is the part of an outbox that does not depend on the element type T.
type committer struct {
	name        string
	newElement  func() any          // returns a *T
	newBatch    func() decodedBatch // nil if the deliver function is
	batching    *batching           // nil to deliver single elements
	codec       commitbuffer.Codec
	err         error
	orderingKey func(v any) string // takes a *T; nil to deliver by shard
	concurrency int

	mu sync.Mutex
	// deliveredByBatch records, for each batch, which elements a failed Commit has already delivered. A retry skips those
	// elements; otherwise a large Commit might never succeed. A flag is 0 before the delivery, and then 1 plus
	// [commitbuffer.Lane.Cost]. The flags are not persisted, so a new process redelivers whole batches.
	deliveredByBatch map[string][]atomic.Int64
}

// Validate implements [sink.Validator].
func (o *committer) Validate() error {
	var errs []error
	if o.name == "" {
		errs = append(errs, errors.New("the name is empty; set one, because it is the prefix of each delivery key"))
	}
	if o.newBatch == nil {
		errs = append(errs, errors.New("the deliver function is nil"))
	}
	if b := o.batching; b != nil && (b.maxCount < 0 || b.maxBytes < 0) {
		errs = append(errs, errors.New("a limit of the batches is negative; set a positive one, or 0 for the default"))
	}
	if o.err != nil {
		errs = append(errs, o.err)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("outbox: %w", err)
	}
	return nil
}

// Repeats implements [sink.Repeating]. It returns the reason why delivery is only at least once.
func (*committer) Repeats() string {
	return "after a failure, elements may be redelivered with the same keys: exactly once if the receiver deduplicates by key"
}

func (o *committer) String() string { return o.name }

// Describe implements [sink.Described]. It identifies the destination for the compatibility check on restore.
func (o *committer) Describe() string { return o.name }

// SinkName returns the name that identifies the sink across upgrades.
func (o *committer) SinkName() string { return o.name }

type writer struct {
	*commitbuffer.Writer
	orderingKey func(v any) string // may be nil
}

func (w writer) Write(ctx context.Context, v any, m *model.Meta) error {
	if w.orderingKey != nil {
		w.orderingKey(v) // a panic must keep the element out of the checkpoint
	}
	return rejects.WithRemedy(w.Writer.Write(ctx, v, m))
}

// Abort implements [sink.Sink]. It does nothing, because the elements exist only in the committables.
func (*committer) Abort(context.Context, []sink.Committable) error { return nil }

// Commit implements [sink.Sink]. It divides the elements into queues, called lanes, by shard or key. The queues are
// delivered concurrently, and the elements of each queue in order.
func (o *committer) Commit(ctx context.Context, prepared []sink.Committable) error {
	if err := o.Validate(); err != nil {
		return err
	}
	lanes, tokens, shards := map[int][]delivery{}, []string{}, 1
	for _, c := range prepared {
		b, err := o.codec.Open(c.Data)
		if err != nil {
			return fmt.Errorf("outbox: %s: %w", o.name, err)
		}
		if b.Ends != nil && o.batching == nil {
			return fmt.Errorf("outbox: %s: the checkpoint has batches, whose elements would be redelivered with other keys; enable batches again, with MaxCount 1 for single elements", o.name)
		}
		delivered, ends := o.deliveryProgress(&b), b.Ends
		for i, end := 0, 0; i < len(b.Elements); i = end {
			if end = i + 1; len(ends) > 0 {
				end, ends = ends[0], ends[1:]
			}
			d := delivery{&b, i, end, &delivered[i]}
			lane, err := o.deliveryLaneOf(ctx, c.Shard, d)
			if err != nil {
				return fmt.Errorf("outbox: %s: %w", o.name, err)
			}
			if lane != noLane {
				lanes[lane] = append(lanes[lane], d)
			}
		}
		tokens, shards = append(tokens, b.Token), max(shards, c.Shard.Of)
	}
	// A failure in one delivery queue (lane) does not cancel delivery in the other queues.
	var delivering sync.WaitGroup
	errs := make([]error, len(lanes))
	for i, lane := range slices.Sorted(maps.Keys(lanes)) {
		delivering.Go(func() { errs[i] = o.deliverAll(ctx, lanes[lane], shards) })
	}
	delivering.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, token := range tokens {
		delete(o.deliveredByBatch, token)
	}
	return nil
}

// A delivery refers to the encoded elements of one call of deliver, and to the flag that marks them as delivered.
type delivery struct {
	from       *commitbuffer.Batch
	start, end int
	delivered  *atomic.Int64
}

// keyOf returns the idempotency key of a delivery.
func (o *committer) keyOf(d delivery) string {
	return fmt.Sprintf("%s-%s-%d", o.name, d.from.Token, d.start)
}

// noLane is the lane of a quarantined element.
const noLane = -1

// deliveryLaneOf returns the index of the ordered delivery queue (lane) for a delivery. The index is derived from the
// hash of its element's key or, without a key function, from its shard. If the key function panics, the element is
// rejected.
func (o *committer) deliveryLaneOf(ctx context.Context, shard sink.Shard, d delivery) (lane int, err error) {
	if o.orderingKey == nil {
		return shard.Index, nil
	}
	q := rejection.QuarantineOf(ctx)
	if !q.IsEmpty() && q.Holds(o.keyOf(d)) {
		return noLane, nil
	}

	v := o.newElement()
	if err := o.codec.Decode(d.from.Elements[d.start], v); err != nil {
		return 0, err
	}
	err = commitbuffer.CallWithRecover("the key function", func() error {
		lane = int(crc32.ChecksumIEEE([]byte(o.orderingKey(v))) % uint32(o.concurrency))
		return nil
	})
	if err == nil {
		return lane, nil
	}

	row := rejection.Row{ID: o.keyOf(d), Reason: fmt.Errorf("computing its ordering key: %w", err), Effect: rejection.Missing}
	row.SetElement(reflect.ValueOf(v).Elem().Interface())
	return noLane, q.Add(row)
}

func (o *committer) deliverAll(ctx context.Context, deliveries []delivery, shards int) error {
	lane := &commitbuffer.Lane{Shards: shards, Len: len(deliveries)}
	ctx = commitbuffer.WithLane(ctx, lane)
	batch := o.newBatch()
	for i, d := range deliveries {
		if flag := d.delivered.Load(); flag > 0 {
			lane.Cost = flag - 1
			continue
		}
		lane.Index = i
		key := o.keyOf(d)
		err := batch.load(d.from.Elements[d.start:d.end])
		if err == nil {
			err = o.deliverAccepted(ctx, key, batch, d.end-d.start)
		}
		if err != nil {
			return fmt.Errorf("outbox: delivering %s, after %d of the %s of its batch: %w", key, d.start, plural.Format(len(d.from.Elements), "element"), err)
		}
		d.delivered.Store(1 + lane.Cost)
		stalls.ReportProgress(ctx)
	}
	return nil
}

// deliveryProgress returns the flags that mark which of a batch's elements were delivered.
func (o *committer) deliveryProgress(b *commitbuffer.Batch) []atomic.Int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.deliveredByBatch[b.Token] == nil {
		o.deliveredByBatch[b.Token] = make([]atomic.Int64, len(b.Elements))
	}
	return o.deliveredByBatch[b.Token]
}
