package transforms

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/async"
	"github.com/millrace/millrace/model"
)

// Calls configures the concurrency, timeout and retries of [Async] and [AsyncBatches].
type Calls struct {
	// AtOnce is the maximum number of concurrent calls across all tasks. The limit is divided equally among the tasks,
	// with a minimum of one call each, so a single busy task cannot use the whole limit. On the Kafka runner, it is
	// divided among the workers instead.
	AtOnce int
	// Timeout is the context timeout of each attempt; 0 means none.
	Timeout time.Duration
	// Attempts is the maximum number of attempts per call; 0 means 1. A [Permanent] error is not retried. Pause is
	// the initial backoff, which doubles after each retry, up to a minute; 0 means 100 ms. Random jitter shortens
	// each pause by up to half, so that calls that fail together do not retry together.
	Attempts int
	Pause    time.Duration
	// Unordered emits each result as soon as it is available. Otherwise results keep the input order, and one slow
	// call delays all later results.
	Unordered bool
}

func (c Calls) validate() error {
	var errs []error
	if c.AtOnce < 1 {
		errs = append(errs, fmt.Errorf("Calls.AtOnce is %d; set it to the maximum number of concurrent calls, such as 50", c.AtOnce))
	}
	if c.Timeout < 0 || c.Pause < 0 || c.Attempts < 0 {
		errs = append(errs, fmt.Errorf("Timeout, Pause and Attempts must not be negative: Calls is %+v", c))
	}
	return errors.Join(errs...)
}

// Async calls fn concurrently for many elements: PCollection[T] -> PCollection[U]. Use it when fn waits for an
// external service, such as a database; otherwise [TryMap] is faster.
//
//	prices := transforms.Async(orders, transforms.Calls{AtOnce: 50, Timeout: time.Second, Attempts: 3}, askPrice)
//
// If the last attempt fails, the job fails with its error, unless the transform has a [DeadLetters]. Fn must be safe
// for concurrent use. While AtOnce calls are in progress, up to AtOnce more elements are queued; beyond that, the task
// applies backpressure.
//
// If the service accepts batches, use [AsyncBatches]. If many elements make the same request, use a cache in fn; see
// docs/guide/services.md.
//
// A result has the timestamp, window and pane of its element. Pending elements hold the watermark, so a slow call
// never makes a result late.
//
// Checkpoints store pending elements instead of waiting for their calls, so sinks keep committing while the service is
// unresponsive. After a restart, fn is called again for the stored elements and for the elements read since the
// checkpoint; each element still yields one result. A graceful stop waits for running calls, so that it repeats none.
// Unless Unordered is set, each task emits results in input order.
// Across a restart, order is preserved only among elements that an upstream aggregation or table emitted for the same
// key.
//
// An input with retractions is a construction error, because a second call might return a different result. With a
// state directory, T must have a coder (package model/coder), or the job does not start.
//
// State: pending elements, until their results are emitted: up to twice AtOnce, plus the elements in flight to the
// task when a checkpoint begins. An upstream aggregation can exceed this: if one watermark advance fires a million
// results, all are queued at once. Pending elements stay in memory and do not count toward
// millrace.Options.StateMemory. Every checkpoint writes all of them, and the task pauses while it does.
func Async[T, U any](c model.PCollection[T], calls Calls, fn func(context.Context, T) (U, error), opts ...model.Option) model.PCollection[U] {
	return addAsync(c, "Async", calls, 1, fn == nil, async.SingleElementFunc(fn), opts)
}

// AsyncBatches is like [Async], but passes up to n elements to each call: PCollection[T] -> PCollection[U].
//
//	prices := transforms.AsyncBatches(orders, transforms.Calls{AtOnce: 4, Timeout: time.Second}, 100, askPrices)
//
// Fn must return one result per element, in the same order; any other number of results fails the job. Fn owns the
// slice that it receives.
//
// Batching adds no latency. While fewer than AtOnce calls are in progress, a call starts as soon as no more input is
// available. Otherwise elements accumulate for the next call, so batches grow with the load.
//
// Timeout, Attempts and Pause apply to a whole call. Ordering, timestamps, watermarks and checkpoints are as for
// [Async]. To batch by key, or to wait for fuller batches, use [GroupIntoBatches].
//
// With a [DeadLetters], the elements of a failed batch are retried individually, each with the full number of
// attempts, and only those that fail alone become dead letters. If the service itself is down, return a
// [NoDeadLetter] error; otherwise there is one call per element until it recovers.
//
// State: as for [Async], with up to n elements per call.
func AsyncBatches[T, U any](c model.PCollection[T], calls Calls, n int, fn func(context.Context, []T) ([]U, error), opts ...model.Option) model.PCollection[U] {
	return addAsync(c, "AsyncBatches", calls, n, fn == nil, async.RequireOneResultEach(fn), opts)
}

func addAsync[T, U any](c model.PCollection[T], kind string, calls Calls, n int, missing bool, fn func(context.Context, []T) ([]U, error), opts []model.Option) model.PCollection[U] {
	requests, opts := model.PartRequests[deadLetterRequest](opts)
	d := asyncDefinition(c, kind, calls, n, missing, opts)
	d.Spec = asyncSpec[T, U]{calls, n, fn}
	d.Outputs = []reflect.Type{reflect.TypeFor[U]()}
	if len(requests) > 0 {
		d.Kind, d.Label = kind+"WithDeadLetters", kind // checkpoints store the kind, so it must not change
		d.Traits.KeepsAll = false                      // dead letters go to the second output
		d.Outputs = append(d.Outputs, reflect.TypeFor[DeadLetter[T]]())
		if requests[0].attempts != 1 {
			d.Err = errors.Join(d.Err, errors.New("DeadLetters.AfterAttempts is for TryMap; set Calls.Attempts here, and use DeadLetters.To"))
		}
	}
	p := c.Pipeline()
	return model.OutputOf[U](p, addWithDeadLetters(p, d, reflect.TypeFor[T](), requests), 0)
}

func asyncDefinition(c model.Input, kind string, calls Calls, n int, missing bool, opts []model.Option) model.Definition {
	err := errors.Join(checkFunctionNotNil(missing), calls.validate())
	if n < 1 {
		err = errors.Join(err, fmt.Errorf("batch size is %d; it must be at least 1, such as 100", n))
	}
	if w := windowingOf(c); w != nil && w.TakenBack != nil {
		from := w.TakenBack
		err = errors.Join(err, fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), and a second call might return a different result; move %s upstream of that aggregation, or insert transforms.Changes", from.Strategy, from.Site, kind))
	}
	if w := windowingOf(c); w != nil && w.Several != nil && w.Several.Strategy.Panes == model.Accumulating && calls.Unordered {
		from := w.Several
		err = errors.Join(err, fmt.Errorf("input may have several panes per result (%v, set at %v), and with Calls.Unordered a stale pane could overwrite a newer one; remove Unordered, or insert transforms.EachPane if the panes are independent", from.Strategy, from.Site))
	}
	return model.Definition{Kind: kind, Class: model.Fused, Inputs: inputList(c), Err: err, Traits: model.Traits{KeepsAll: true, Reorders: calls.Unordered, CallsService: true}, Options: opts}
}

// mayReorderResults reports whether results may be emitted out of input order.
func (c Calls) mayReorderResults() bool { return c.Unordered }

// asyncSpec is the FusedSpec of Async and AsyncBatches. Its second output, if any, takes dead letters.
type asyncSpec[T, U any] struct {
	Calls
	batchSize int
	fn        func(context.Context, []T) ([]U, error)
}

// Fuse creates a task's async operator and returns its input function. It implements engine.FusedSpec.
func (a asyncSpec[T, U]) Fuse(op *engine.Op, outs [][]any) any {
	impl := async.Function[T, U]{Op: op, Call: a.fn, Next: engine.Tee[U](outs[0])}
	if len(outs) > 1 {
		emit := engine.Tee[DeadLetter[T]](outs[1])
		impl.DeadLetters = func(m *model.Meta, element *T, cause string, attempts int) {
			emit(m, &DeadLetter[T]{*element, cause, attempts})
		}
	}
	return async.New(op, async.Config(a.Calls), a.batchSize, impl)
}
