package transforms

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/async"
	"github.com/millrace/millrace/internal/util/quota"
	"github.com/millrace/millrace/model"
)

// LimitRate throttles a collection to at most n evenly spaced elements per period: PCollection[T] -> PCollection[T].
// Use it upstream of a rate-limited service.
//
//	slowly := transforms.LimitRate(orders, 100, time.Second)
//	prices := transforms.Async(slowly, transforms.Calls{AtOnce: 10}, askPrice)
//
// The limit is in wall-clock time and is shared by all tasks of a process; on the Kafka runner, by all workers.
// Nothing is dropped; backpressure slows the source. Place it directly before the transform that calls the service,
// because an intervening [Reshuffle] or aggregation produces bursts.
//
// Timestamps, windows and panes are preserved. Waiting elements hold the watermark, so none becomes late.
//
// An input with retractions is a construction error. With a state directory, T must have a coder (package
// model/coder), or the job does not start.
//
// State: the waiting elements. These are as many as the limit admits in 200 ms, plus the elements in flight to the task
// when a checkpoint begins. Downstream of an aggregation, they include all results of windows that fire together, as
// for [Async].
func LimitRate[T any](c model.PCollection[T], n int, per time.Duration, opts ...model.Option) model.PCollection[T] {
	d := model.Definition{Kind: "LimitRate", Class: model.Fused, Inputs: inputList(c), Traits: model.Traits{KeepsAll: true, KeepsKeys: true}, Options: opts}
	if n < 1 || per <= 0 {
		d.Err = fmt.Errorf("invalid rate of %d elements per %v; both must be positive, such as 100 per second", n, per)
		return model.Add1[T](c.Pipeline(), d)
	}
	if w := windowingOf(c); w != nil && w.TakenBack != nil {
		from := w.TakenBack
		d.Err = fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), which throttling would separate from their replacements; move LimitRate upstream of that aggregation, or insert transforms.Changes", from.Strategy, from.Site)
	}
	d.Detail = fmt.Sprintf("%d per %v", n, per)
	limiter := &rateLimiter{interval: max(1, per/time.Duration(n))}
	calls := async.Config{AtOnce: int(max(1, min(time.Second/10/limiter.interval, 1000)))}
	d.Spec = singleOutputFusedSpec[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
		return async.New(op, calls, 1, async.Function[T, T]{Op: op, RateLimited: true, Call: func(ctx context.Context, in []T) ([]T, error) { return in, limiter.wait(ctx) }, Next: next})
	})
	return model.Add1[T](c.Pipeline(), d)
}

// A rateLimiter admits one caller per interval. All tasks share it.
type rateLimiter struct {
	interval       time.Duration
	mu             sync.Mutex
	nextPermitTime time.Time // when the next caller may pass
}

// wait blocks until the caller is admitted, or returns an error if ctx is done first.
func (t *rateLimiter) wait(ctx context.Context) error {
	every := t.interval
	if share := quota.ShareFromContext(ctx); share != nil {
		every = time.Duration(float64(every) / share.Fraction())
	}
	t.mu.Lock()
	now := time.Now()
	at := t.nextPermitTime
	if at.Before(now) {
		at = now
	}
	t.nextPermitTime = at.Add(every)
	t.mu.Unlock()
	if !at.After(now) {
		return nil
	}
	timer := time.NewTimer(at.Sub(now))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		t.mu.Lock()
		t.nextPermitTime = t.nextPermitTime.Add(-every) // cancel the reservation, so that a restarted job does not wait for it
		t.mu.Unlock()
		return errors.Join(errors.New("job ended while an element was waiting for the rate limit"), context.Cause(ctx))
	}
}
