package transforms

import (
	"context"
	"errors"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Map replaces each element with the result of fn: PCollection[T] -> PCollection[U]. Timestamps and windows are
// preserved.
//
// Use [TryMap] if the function can fail, [MapElement] if it needs the window or timestamp, and [FlatMap] if it
// returns zero or more values.
//
// State: none.
func Map[T, U any](c model.PCollection[T], fn func(T) U, opts ...model.Option) model.PCollection[U] {
	return addMap(c, "Map", fn, withRecordedFunction(fn, opts))
}

func addMap[T, U any](c model.PCollection[T], kind string, fn func(T) U, opts []model.Option) model.PCollection[U] {
	return addMapWithBatchFunc(c, kind, fn, nil, opts)
}

// addMapWithBatchFunc is like addMap, but also takes an optional batch function. The batch function applies fn to a
// whole batch without a call per element, and must not panic.
//
//go:noinline
func addMapWithBatchFunc[T, U any](c model.PCollection[T], kind string, fn func(T) U, all func([]T, []U), opts []model.Option) model.PCollection[U] {
	spec := func(op *engine.Op, outs [][]any) any {
		next := engine.Tee[U](outs[0])
		var results []U
		var batch engine.Elements
		op.OnBatch(func(in *engine.Elements) {
			if results == nil {
				results = make([]U, engine.MaxBatchLen)
				batch.Values = results
			}
			vs, us := in.Values.([]T)[:len(in.Times)], results[:len(in.Times)]
			op.EnterBatch(in)
			if all != nil {
				all(vs, us)
			} else {
				for i := range vs {
					in.At = i
					us[i] = fn(vs[i])
				}
			}
			if batch.Meta, batch.Times = in.Meta, in.Times; !op.EmitBatch(&batch) {
				for i := range us {
					next(op.EnterAt(in, i), &us[i])
				}
			}
			clear(us) // release references for the garbage collector
		})
		var u U
		return engine.Emit[T](func(m *model.Meta, v *T) {
			op.Enter(m, v)
			u = fn(*v)
			next(m, &u)
		})
	}

	// Most transforms contain a map, and addElementwise would add two functions for each pair of types.
	p, n := addFused(c, kind, model.Traits{KeepsAll: true}, fn == nil, spec, reflect.TypeFor[U](), opts)
	return model.OutputOf[U](p, n, 0)
}

// ErrSkip is the error with which a function of [TryMap] discards an element that carries no data, such as a blank
// line. It may be wrapped. The element is counted as skipped: it does not fail the job, is not retried, and is not a
// dead letter.
var ErrSkip = errors.New("element skipped")

// TryMap is like [Map] for a function that can fail: PCollection[T] -> PCollection[U]. An error fails the job, and
// is reported with the transform and the element's value, key, timestamp and window. To continue without the
// element, pass a [DeadLetters] or return [ErrSkip].
//
// Fn is called again for a retraction. If the transform has a DeadLetters, fn must succeed for a retraction exactly
// when it succeeded for the original element. Otherwise a result is never retracted, or is retracted without having
// been emitted. Using a DeadLetters on an input with retractions is therefore a construction error without the option
// [model.WithRetractions].
//
// State: none.
func TryMap[T, U any](c model.PCollection[T], fn func(context.Context, T) (U, error), opts ...model.Option) model.PCollection[U] {
	if requests, opts := model.PartRequests[deadLetterRequest](opts); len(requests) > 0 {
		return tryMapDeadLetters(c, requests, fn, opts)
	}
	return addElementwise(c, "TryMap", model.Traits{KeepsAll: true}, fn == nil, func(op *engine.Op, next engine.Emit[U]) engine.Emit[T] {
		var u U
		next = engine.CollectOutput(op, next)
		return engine.AcceptBatches(op, func(m *model.Meta, v *T) {
			if op.Failed() {
				return
			}
			op.Enter(m, v)
			var err error
			switch u, err = fn(op.Context(), *v); {
			case err == nil:
				next(m, &u)
			case errors.Is(err, ErrSkip):
				op.Counts.Skipped++
			default:
				op.Fail(m, *v, err)
			}
		})
	}, withRecordedFunction(fn, opts))
}
