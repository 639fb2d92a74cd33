package transforms

import (
	"errors"
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/transforms/deepcopy"
	"github.com/millrace/millrace/model"
)

// Reduce aggregates the values of each key and window with a binary function: PCollection[KV[K, V]] ->
// PCollection[KV[K, V]].
//
//	highest := transforms.Reduce(bids, func(a, b int) int { return max(a, b) })
//
// Fn must be associative and commutative, because values arrive in any order and partial results are reduced again.
// If the result type differs from the value type, as for an average, use [CombinePerKey], which also documents when
// results are emitted.
//
// Fn may return either argument, or modify and return the first. It must not modify the second. It may assign a field or a map
// entry of the second to the same place in the first. Any other slice or pointer that it takes from the second, such as an
// element of a list or a field behind a pointer, must not be modified later. Reduce copies a value that has references when it
// keeps or emits the value.
//
// State: one value per key and window, until the window expires.
func Reduce[K comparable, V any](c model.PCollection[model.KV[K, V]], fn func(V, V) V, opts ...model.Option) model.PCollection[model.KV[K, V]] {
	if err := errors.Join(checkFunctionNotNil(fn == nil), checkEncodable(reflect.TypeFor[V](), "value")); err != nil {
		return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{Kind: "Reduce", Inputs: inputList(c), Err: err, Options: opts})
	}
	copier := deepcopy.For(reflect.TypeFor[V]())
	r := &reducer[V]{fn, copier, copier.NestedMaps()}
	return combine(c, "Reduce", func() model.Combiner[V, reduced[V], V] { return r }, withRecordedFunction(fn, opts))
}

type reduced[V any] struct {
	Some  bool
	Value V
}

// A reducer is the combiner of Reduce. Its accumulator shares no memory with an element, a result or another accumulator,
// because fn may modify it while the engine still uses those for other windows and for retractions.
type reducer[V any] struct {
	fn     func(V, V) V
	copier deepcopy.Copier
	// nestedMaps copies the parts of the second argument whose entries fn may adopt.
	nestedMaps deepcopy.Copier
}

func (r *reducer[V]) New() reduced[V] { return reduced[V]{} }

func (r *reducer[V]) Add(a reduced[V], v V) reduced[V] {
	if a.Some && r.nestedMaps != nil {
		detached := v
		r.nestedMaps.Detach(unsafe.Pointer(&detached))
		v = detached
	}

	result := v
	if a.Some {
		result = r.fn(a.Value, v)
	}
	if r.copier != nil && r.copier.Shares(unsafe.Pointer(&result), unsafe.Pointer(&v)) {
		detached := result // only this variable moves to the heap
		r.copier.DetachFrom(unsafe.Pointer(&detached), unsafe.Pointer(&v))
		result = detached
	}
	return reduced[V]{true, result}
}

func (r *reducer[V]) Merge(a, b reduced[V]) reduced[V] {
	if !b.Some {
		return a
	}
	return r.Add(a, b.Value)
}

// InPlace implements aggregation.InPlaceCombiner.
func (r *reducer[V]) InPlace() (add func(*reduced[V], *V), merge func(into, from *reduced[V])) {
	add = func(into *reduced[V], v *V) {
		if r.nestedMaps != nil {
			*into = r.Add(*into, *v)
			return
		}
		if into.Some {
			into.Value = r.fn(into.Value, *v)
		} else {
			into.Some, into.Value = true, *v
		}
		if r.copier != nil {
			r.copier.DetachFrom(unsafe.Pointer(&into.Value), unsafe.Pointer(v))
		}
	}
	return add, func(into, from *reduced[V]) {
		if from.Some {
			add(into, &from.Value)
		}
	}
}

func (r *reducer[V]) Result(a reduced[V]) V {
	if r.copier == nil {
		return a.Value
	}
	result := a.Value
	r.copier.Detach(unsafe.Pointer(&result))
	return result
}
