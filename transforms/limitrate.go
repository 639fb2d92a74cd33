package transforms

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// LimitRate passes on at most n elements in each per, evenly spaced: PCollection[T] ->
// PCollection[T]. Use it in front of a service that allows only so many requests.
//
//	slowly := transforms.LimitRate(orders, 100, time.Second)
//	prices := transforms.Async(slowly, transforms.Calls{AtOnce: 10}, askPrice)
//
// The limit is for all tasks of a process together, and in real time. Nothing is dropped: while elements
// wait, the task takes no more of them, and a source in front of it reads more slowly. Put it right in front of
// the verb that is to be spared, since a [Reshuffle] or a grouping in between gathers elements.
//
// Timestamps, windows and panes stay. The watermark waits for the elements, so none becomes late.
//
// An input with retractions is a build mistake. With a state directory, T must have a coder (package
// model/coder), or the run does not start.
//
// State: the elements that wait, until they are passed on. Those are the elements of two tenths of a second, and
// what is on its way to the task when a checkpoint begins. Behind a grouping, they are also all results of the windows
// that end together, as for [Async].
func LimitRate[T any](c model.PCollection[T], n int, per time.Duration, opts ...model.Option) model.PCollection[T] {
	d := model.Definition{Kind: "LimitRate", Class: model.Fused, Inputs: in(c), Traits: model.Traits{KeepsAll: true, KeepsKeys: true}, Options: opts}
	if n < 1 || per <= 0 {
		d.Err = fmt.Errorf("its rate is %d elements per %v; both must be more than 0, such as 100 per second", n, per)
		return model.Add1[T](c.Pipeline(), d)
	}
	if w := windowingOf(c); w != nil && w.TakenBack != nil {
		from := w.TakenBack
		d.Err = fmt.Errorf("its input has retractions (its Panes are model.Retracting: %v, set at %v), and it would part them from the elements that replace what they take back; put LimitRate in front of that grouping, or transforms.Changes in between", from.Strategy, from.Site)
	}
	d.Detail = fmt.Sprintf("%d per %v", n, per)
	turns := &turnstile{every: max(1, per/time.Duration(n))}
	calls := Calls{AtOnce: int(max(1, min(time.Second/10/turns.every, 1000)))}
	d.Spec = fuse[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
		return newAsync(op, calls, 1, asyncVerb[T, T]{op: op, paced: true, fn: func(ctx context.Context, in []T) ([]T, error) { return in, turns.wait(ctx) }, next: next})
	})
	return model.Add1[T](c.Pipeline(), d)
}

// A turnstile lets callers pass one at a time. All tasks share it.
type turnstile struct {
	every time.Duration
	mu    sync.Mutex
	next  time.Time // when the next caller may pass
}

// wait returns when it is the caller's turn, or an error if the run ends before.
func (t *turnstile) wait(ctx context.Context) error {
	t.mu.Lock()
	now := time.Now()
	at := t.next
	if at.Before(now) {
		at = now
	}
	t.next = at.Add(t.every)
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
		t.next = t.next.Add(-t.every) // the turn is free again, for the next attempt of the run
		t.mu.Unlock()
		return errors.Join(errors.New("the run has ended while an element waited for its turn"), context.Cause(ctx))
	}
}
