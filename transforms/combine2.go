package transforms

import (
	"errors"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// Field adapts a [model.Combiner] of V to elements of type T by extracting a value from each:
//
//	slowest := transforms.CombinePerKey(requests, transforms.Field(Request.Millis, transforms.Max[int]))
//
// The returned combiner is a [model.Inverter] if the wrapped combiner is one. On an input with retractions, a combiner
// that is not an Inverter must store all elements. This also applies to a floating-point [Sum] or [Mean] wrapped in
// Field or [Combine2].
func Field[T, V, A, O any](value func(T) V, newCombiner func() model.Combiner[V, A, O]) func() model.Combiner[T, A, O] {
	return func() model.Combiner[T, A, O] {
		o := field[T, V, A, O]{value: value}
		if newCombiner != nil {
			o.combiner = newCombiner()
		}
		if inverse, ok := o.combiner.(model.Inverter[V, A]); ok {
			return invertibleField[T, V, A, O]{o, inverse}
		}
		return o
	}
}

type field[T, V, A, O any] struct {
	value    func(T) V
	combiner model.Combiner[V, A, O]
}

// Validate reports a nil function or an invalid combiner.
func (o field[T, V, A, O]) Validate() error {
	return errors.Join(checkFunctionNotNil(o.value == nil), validateCombiner(o.combiner == nil, o.combiner))
}

func (o field[T, V, A, O]) New() A         { return o.combiner.New() }
func (o field[T, V, A, O]) Add(a A, v T) A { return o.combiner.Add(a, o.value(v)) }
func (o field[T, V, A, O]) Merge(a, b A) A { return o.combiner.Merge(a, b) }
func (o field[T, V, A, O]) Result(a A) O   { return o.combiner.Result(a) }

// MergesCheaply implements [model.CheapMerger].
func (o field[T, V, A, O]) MergesCheaply() bool { return aggregation.MergesCheaply(o.combiner) }

// NewTally implements [tables.Tallier].
func (o field[T, V, A, O]) NewTally() (acc any, change func(v any, n int)) {
	tallier, ok := o.combiner.(tables.Tallier)
	if !ok {
		return nil, nil
	}
	acc, changeValue := tallier.NewTally()
	if acc == nil {
		return nil, nil
	}
	var value V
	return acc, func(v any, n int) {
		value = o.value(*v.(*T))
		changeValue(&value, n)
	}
}

type invertibleField[T, V, A, O any] struct {
	field[T, V, A, O]
	inverse model.Inverter[V, A]
}

// Subtract implements [model.Inverter].
func (o invertibleField[T, V, A, O]) Subtract(a A, v T) A { return o.inverse.Subtract(a, o.value(v)) }

// Combine2 composes two combiners into one [model.Combiner], so that a single aggregation computes both. The result
// function merges their outputs:
//
//	stats := transforms.CombinePerKey(millis, transforms.Combine2(
//		transforms.Mean[int], transforms.Max[int],
//		func(mean float64, slowest int) Stats { return Stats{mean, slowest} }))
//
// Nest Combine2 for three or more. Use [Field] if the combiners read different fields.
func Combine2[V, A1, O1, A2, O2, R any](first func() model.Combiner[V, A1, O1], second func() model.Combiner[V, A2, O2], result func(O1, O2) R) func() model.Combiner[V, Pair[A1, A2], R] {
	return func() model.Combiner[V, Pair[A1, A2], R] {
		c := combine2[V, A1, O1, A2, O2, R]{result: result}
		if first != nil && second != nil {
			c.first, c.second = first(), second()
		}
		inverse1, ok1 := c.first.(model.Inverter[V, A1])
		inverse2, ok2 := c.second.(model.Inverter[V, A2])
		if ok1 && ok2 {
			return invertible2[V, A1, O1, A2, O2, R]{c, inverse1, inverse2}
		}
		return c
	}
}

type combine2[V, A1, O1, A2, O2, R any] struct {
	first  model.Combiner[V, A1, O1]
	second model.Combiner[V, A2, O2]
	result func(O1, O2) R
}

// Validate reports a nil function or an invalid combiner.
func (c combine2[V, A1, O1, A2, O2, R]) Validate() error {
	return errors.Join(checkFunctionNotNil(c.result == nil), validateCombiner(c.first == nil, c.first), validateCombiner(c.second == nil, c.second))
}

func (c combine2[V, A1, O1, A2, O2, R]) New() Pair[A1, A2] {
	return Pair[A1, A2]{c.first.New(), c.second.New()}
}

func (c combine2[V, A1, O1, A2, O2, R]) Add(a Pair[A1, A2], v V) Pair[A1, A2] {
	return Pair[A1, A2]{c.first.Add(a.A, v), c.second.Add(a.B, v)}
}

func (c combine2[V, A1, O1, A2, O2, R]) Merge(a, b Pair[A1, A2]) Pair[A1, A2] {
	return Pair[A1, A2]{c.first.Merge(a.A, b.A), c.second.Merge(a.B, b.B)}
}

func (c combine2[V, A1, O1, A2, O2, R]) Result(a Pair[A1, A2]) R {
	return c.result(c.first.Result(a.A), c.second.Result(a.B))
}

// MergesCheaply implements [model.CheapMerger].
func (c combine2[V, A1, O1, A2, O2, R]) MergesCheaply() bool {
	return aggregation.MergesCheaply(c.first) && aggregation.MergesCheaply(c.second)
}

type invertible2[V, A1, O1, A2, O2, R any] struct {
	combine2[V, A1, O1, A2, O2, R]
	inverse1 model.Inverter[V, A1]
	inverse2 model.Inverter[V, A2]
}

// Subtract implements [model.Inverter].
func (c invertible2[V, A1, O1, A2, O2, R]) Subtract(a Pair[A1, A2], v V) Pair[A1, A2] {
	return Pair[A1, A2]{c.inverse1.Subtract(a.A, v), c.inverse2.Subtract(a.B, v)}
}
