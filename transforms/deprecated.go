package transforms

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
)

// These names keep older programs compiling.

// Element is another name for [model.Element].
//
// Deprecated: Use model.Element.
type Element[T any] = model.Element[T]

// Combiner is another name for [model.Combiner].
//
// Deprecated: Use model.Combiner.
type Combiner[V, A, O any] = model.Combiner[V, A, O]

// Inverter is another name for [model.Inverter].
//
// Deprecated: Use model.Inverter.
type Inverter[V, A any] = model.Inverter[V, A]

// TryMapWithDeadLetters is [TryMap] that returns its dead letters.
//
// Deprecated: Pass [DeadLetters.To] or [DeadLetters.AfterAttempts] to TryMap. The transform keeps its name and its state.
func TryMapWithDeadLetters[T, U any](c model.PCollection[T], attempts int, fn func(context.Context, T) (U, error), opts ...model.Option) (model.PCollection[U], model.PCollection[DeadLetter[T]]) {
	var letters DeadLetters[T]
	results := TryMap(c, fn, append(slices.Clip(opts), letters.AfterAttempts(attempts))...)
	return results, letters.Collection()
}

// AsyncWithDeadLetters is [Async] that returns its dead letters.
//
// Deprecated: Pass [DeadLetters.To] to Async. The transform keeps its name and its state.
func AsyncWithDeadLetters[T, U any](c model.PCollection[T], calls Calls, fn func(context.Context, T) (U, error), opts ...model.Option) (model.PCollection[U], model.PCollection[DeadLetter[T]]) {
	var letters DeadLetters[T]
	results := Async(c, calls, fn, append(slices.Clip(opts), letters.To())...)
	return results, letters.Collection()
}

// AsyncBatchesWithDeadLetters is [AsyncBatches] that returns its dead letters.
//
// Deprecated: Pass [DeadLetters.To] to AsyncBatches. The transform keeps its name and its state.
func AsyncBatchesWithDeadLetters[T, U any](c model.PCollection[T], calls Calls, n int, fn func(context.Context, []T) ([]U, error), opts ...model.Option) (model.PCollection[U], model.PCollection[DeadLetter[T]]) {
	var letters DeadLetters[T]
	results := AsyncBatches(c, calls, n, fn, append(slices.Clip(opts), letters.To())...)
	return results, letters.Collection()
}
