package transforms

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// SamplePerKey selects n random values for each key and window: PCollection[KV[K, V]] -> PCollection[KV[K, []V]].
//
//	some := transforms.SamplePerKey(requests, 10)
//
// Sampling is uniform and without replacement. If there are at most n values, all are returned. They are in random
// order, so the first m form a sample of size m.
//
// Each element gets a pseudorandom rank, and the n elements with the highest ranks are kept. The rank is a hash of the
// element and of all elements that the same task processed earlier, so the same input and parallelism give the same
// samples. Checkpointed values keep their ranks after a restart.
//
// If the input has retractions, the rank depends only on the element, so a sample of a [Table] changes as little as
// possible when the table is updated. Equal elements with equal timestamps then have the same rank, and are selected
// together.
//
// Results are emitted and timestamped as for [CombinePerKey].
//
// State: n values per key and window, until the window expires; all values if the input has retractions.
func SamplePerKey[K comparable, V any](c model.PCollection[model.KV[K, V]], n int, opts ...model.Option) (out model.PCollection[model.KV[K, []V]]) {
	encode, err := checkSample[K, V](n)
	if err != nil {
		return model.Add1[model.KV[K, []V]](c.Pipeline(), model.Definition{Kind: "SamplePerKey", Inputs: inputList(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "SamplePerKey", opts, func() {
		var dropped model.LateData[model.KV[K, ranked[V]]]
		out = combine(attachRandomRanks(c, encode), "CombinePerKey", newSampleCombiner[V](n, c), lateDataOptions(&dropped, late))
		if !forwardLateElements(c, &dropped, late, func(kv model.KV[K, ranked[V]]) model.KV[K, V] {
			return model.KV[K, V]{Key: kv.Key, Value: kv.Value.Value}
		}) {
			out = model.OutputOf[model.KV[K, []V]](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// Sample selects n random elements per window: PCollection[T] -> PCollection[[]T]. It is [SamplePerKey] without
// keys. An empty window produces no result.
//
// State: n elements per window, until the window expires; all elements if the input has retractions.
func Sample[T any](c model.PCollection[T], n int, opts ...model.Option) (out model.PCollection[[]T]) {
	encode, err := checkSample[struct{}, T](n)
	if err != nil {
		return model.Add1[[]T](c.Pipeline(), model.Definition{Kind: "Sample", Inputs: inputList(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "Sample", opts, func() {
		keyed := addMap(c, "WithVoidKey", func(v T) model.KV[struct{}, T] { return model.KV[struct{}, T]{Value: v} }, nil)
		var dropped model.LateData[model.KV[struct{}, ranked[T]]]
		out = Values(combine(attachRandomRanks(keyed, encode), "CombinePerKey", newSampleCombiner[T](n, keyed), lateDataOptions(&dropped, late)))
		if !forwardLateElements(c, &dropped, late, func(kv model.KV[struct{}, ranked[T]]) T { return kv.Value.Value }) {
			out = model.OutputOf[[]T](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// checkSample validates the arguments of a sample and returns the coder of its elements.
func checkSample[K comparable, V any](n int) (*coder.Untyped, error) {
	var err error
	if n < 1 {
		err = fmt.Errorf("sample size is %d; it must be at least 1", n)
	}
	_, errK := hashOf[K]()
	err = errors.Join(err, errK, checkEncodable(reflect.TypeFor[V](), "value"))
	if err != nil {
		return nil, err
	}
	return coderForType(reflect.TypeFor[model.KV[K, V]](), "element")
}

// A ranked is a value with its random rank. If the input has retractions, the Rank field holds the element's timestamp
// instead, and the rank is computed on demand from the timestamp and the value. A stored rank would not match a later
// retraction, because a schema change alters the value's hash.
type ranked[V any] struct {
	Rank  uint64
	Value V
}

// attachRandomRanks assigns each value a rank. The rank normally depends on earlier input too, so that equal elements
// are sampled independently. If the input has retractions, the rank depends only on the element, because a retraction
// must get the same rank as the element that it retracts.
func attachRandomRanks[K comparable, V any](c model.PCollection[model.KV[K, V]], encode *coder.Untyped) model.PCollection[model.KV[K, ranked[V]]] {
	w := windowingOf(c)
	return addElementwise(c, "Rank", model.Traits{Implements: "Sample", KeepsAll: true, KeepsKeys: true}, false, func(op *engine.Op, next engine.Emit[model.KV[K, ranked[V]]]) engine.Emit[model.KV[K, V]] {
		hash := newElementHasher(encode)
		index, _ := op.TaskIndexAndCount()
		last := mix64(uint64(index))
		var out model.KV[K, ranked[V]]
		return func(m *model.Meta, kv *model.KV[K, V]) {
			rank := uint64(m.Timestamp)
			if !w.Retractions {
				h, err := hash(m.Timestamp, kv)
				if err != nil {
					op.Fail(m, *kv, err)
					return
				}
				last = mix64(last ^ h)
				rank = last
			}
			out.Key, out.Value = kv.Key, ranked[V]{rank, kv.Value}
			next(m, &out)
		}
	}, nil)
}

// newElementHasher returns a function that hashes an element's timestamp and encoding. The function takes a pointer,
// to avoid generic instantiation, and is safe for concurrent use.
func newElementHasher(encode *coder.Untyped) func(at model.Timestamp, v any) (uint64, error) {
	buffers := sync.Pool{New: func() any { return new([]byte) }}
	return func(at model.Timestamp, v any) (uint64, error) {
		buf := buffers.Get().(*[]byte)
		defer buffers.Put(buf)
		b, err := encode.Append((*buf)[:0], v)
		if err != nil {
			return 0, fmt.Errorf("hashing the element: %w", err)
		}
		*buf = b
		h := mix64(uint64(at)) + uint64(len(b))
		for ; len(b) >= 8; b = b[8:] {
			h = mix64(h ^ binary.LittleEndian.Uint64(b))
		}
		var rest [8]byte
		copy(rest[:], b)
		return mix64(h ^ binary.LittleEndian.Uint64(rest[:])), nil
	}
}

// mix64 is one step of SplitMix64 (Steele, Lea and Flood, OOPSLA 2014), a bijection with pseudorandom output.
func mix64(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// newSampleCombiner returns a constructor for the combiner that keeps the n values with the highest ranks.
func newSampleCombiner[V any, K comparable](n int, c model.PCollection[model.KV[K, V]]) func() model.Combiner[ranked[V], []ranked[V], []V] {
	w := windowingOf(c) // nil if an upstream transform is invalid
	retractions := w != nil && w.Retractions
	encode, _ := coderForType(reflect.TypeFor[V](), "value") // checkSample has reported any error
	return func() model.Combiner[ranked[V], []ranked[V], []V] {
		s := sample[V]{best: top[ranked[V]]{n, func(a, b ranked[V]) int { return cmp.Compare(a.Rank, b.Rank) }}}
		if retractions {
			s.hash = newElementHasher(encode)
		}
		return s
	}
}

type sample[V any] struct {
	best top[ranked[V]]
	hash func(model.Timestamp, any) (uint64, error) // nil if values are already ranked
}

func (sample[V]) New() []ranked[V] { return nil }
func (s sample[V]) Add(a []ranked[V], v ranked[V]) []ranked[V] {
	if s.hash != nil {
		v.Rank, _ = s.hash(model.Timestamp(v.Rank), &v.Value) // an encoding error is reported at the next checkpoint
	}
	return s.best.Add(a, v)
}
func (s sample[V]) Merge(a, b []ranked[V]) []ranked[V] { return s.best.Merge(a, b) }

func (s sample[V]) Result(a []ranked[V]) []V {
	best := s.best.Result(a)
	out := make([]V, len(best))
	for i := range best {
		out[i] = best[i].Value
	}
	return out
}
