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

// SamplePerKey draws n values of each key in each window at random: PCollection[KV[K, V]] ->
// PCollection[KV[K, []V]].
//
//	some := transforms.SamplePerKey(requests, 10)
//
// The draw is even: any n values are as likely as any others, and none comes twice. If there are n or
// fewer, all of them come. They are in random order, so the first m are a sample of m.
//
// Each element gets a random number, and the n highest win. The number is a hash of the element, and of
// all that its task has read before. So a run that is repeated with the same input and number of tasks
// has the same samples. What a checkpoint has keeps its numbers after a restart.
//
// If the input has retractions, the number is a hash of the element alone. So a sample of a [Table]
// changes only as far as it must. Elements that are equal, and have the same timestamp, are then drawn
// together.
//
// It is a [CombinePerKey], whose doc says when results come and which timestamp they have.
//
// State: n values for each key and window, until the window has ended and its allowed lateness is over.
// If the input has retractions, all values.
func SamplePerKey[K comparable, V any](c model.PCollection[model.KV[K, V]], n int, opts ...model.Option) (out model.PCollection[model.KV[K, []V]]) {
	encode, err := sampled[K, V](n)
	if err != nil {
		return model.Add1[model.KV[K, []V]](c.Pipeline(), model.Definition{Kind: "SamplePerKey", Inputs: in(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inScope(c, "SamplePerKey", opts, func() {
		var dropped model.LateData[model.KV[K, ranked[V]]]
		out = combine(drawing(c, encode), "CombinePerKey", sampling[V](n, c), droppedTo(&dropped, late))
		if !giveLate(c, &dropped, late, func(kv model.KV[K, ranked[V]]) model.KV[K, V] {
			return model.KV[K, V]{Key: kv.Key, Value: kv.Value.Value}
		}) {
			out = model.OutputOf[model.KV[K, []V]](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// Sample draws n elements of each window at random: PCollection[T] -> PCollection[[]T]. It is
// [SamplePerKey] without keys. A window without elements has no result.
//
// State: n elements for each window, until the window has ended and its allowed lateness is over. If the
// input has retractions, all elements.
func Sample[T any](c model.PCollection[T], n int, opts ...model.Option) (out model.PCollection[[]T]) {
	encode, err := sampled[struct{}, T](n)
	if err != nil {
		return model.Add1[[]T](c.Pipeline(), model.Definition{Kind: "Sample", Inputs: in(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inScope(c, "Sample", opts, func() {
		keyed := mapKind(c, "WithVoidKey", func(v T) model.KV[struct{}, T] { return model.KV[struct{}, T]{Value: v} }, nil)
		var dropped model.LateData[model.KV[struct{}, ranked[T]]]
		out = Values(combine(drawing(keyed, encode), "CombinePerKey", sampling[T](n, keyed), droppedTo(&dropped, late)))
		if !giveLate(c, &dropped, late, func(kv model.KV[struct{}, ranked[T]]) T { return kv.Value.Value }) {
			out = model.OutputOf[[]T](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// sampled returns the encoding of the elements to draw from, or what is wrong with the arguments.
func sampled[K comparable, V any](n int) (*coder.Untyped, error) {
	var err error
	if n < 1 {
		err = fmt.Errorf("it would draw %d elements; the number must be at least 1", n)
	}
	_, errK := hashOf[K]()
	err = errors.Join(err, errK, canEncode(reflect.TypeFor[V](), "value"))
	if err != nil {
		return nil, err
	}
	return encodeOf(reflect.TypeFor[model.KV[K, V]](), "element")
}

// A ranked is a value with its random number. If the input has retractions, it has the timestamp instead, and the
// number is computed when it is needed: state may be older than the type of the value, whose hash is another one then.
type ranked[V any] struct {
	Rank  uint64
	Value V
}

// drawing gives each value its rank. If that were always a hash of the element alone, equal elements
// would be drawn together or not at all. But a retraction needs the rank of what it takes back.
func drawing[K comparable, V any](c model.PCollection[model.KV[K, V]], encode *coder.Untyped) model.PCollection[model.KV[K, ranked[V]]] {
	w := windowingOf(c)
	return fused(c, "Rank", model.Traits{KeepsAll: true, KeepsKeys: true}, false, func(op *engine.Op, next engine.Emit[model.KV[K, ranked[V]]]) engine.Emit[model.KV[K, V]] {
		hash := hashing(encode)
		index, _ := op.Instance()
		last := spread(uint64(index))
		var out model.KV[K, ranked[V]]
		return func(m *model.Meta, kv *model.KV[K, V]) {
			rank := uint64(m.Timestamp)
			if !w.Retractions {
				h, err := hash(m.Timestamp, kv)
				if err != nil {
					op.Fail(m, *kv, err)
					return
				}
				last = spread(last ^ h)
				rank = last
			}
			out.Key, out.Value = kv.Key, ranked[V]{rank, kv.Value}
			next(m, &out)
		}
	}, nil)
}

// hashing returns a function that hashes the timestamp and the encoding of an element. It gets a pointer
// to the element, so it is compiled once for all types. Several goroutines may call it.
func hashing(encode *coder.Untyped) func(at model.Timestamp, v any) (uint64, error) {
	buffers := sync.Pool{New: func() any { return new([]byte) }}
	return func(at model.Timestamp, v any) (uint64, error) {
		buf := buffers.Get().(*[]byte)
		defer buffers.Put(buf)
		b, err := encode.Append((*buf)[:0], v)
		if err != nil {
			return 0, fmt.Errorf("hashing it: %w", err)
		}
		*buf = b
		h := spread(uint64(at)) + uint64(len(b))
		for ; len(b) >= 8; b = b[8:] {
			h = spread(h ^ binary.LittleEndian.Uint64(b))
		}
		var rest [8]byte
		copy(rest[:], b)
		return spread(h ^ binary.LittleEndian.Uint64(rest[:])), nil
	}
}

// spread is a step of SplitMix64 (Steele, Lea and Flood, OOPSLA 2014): each input has an output of its
// own, and outputs look random.
func spread(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// sampling makes the combiner that keeps the n values with the highest ranks.
func sampling[V any, K comparable](n int, c model.PCollection[model.KV[K, V]]) func() model.Combiner[ranked[V], []ranked[V], []V] {
	retractions := windowingOf(c).Retractions
	encode, _ := encodeOf(reflect.TypeFor[V](), "value") // sampled has returned the error
	return func() model.Combiner[ranked[V], []ranked[V], []V] {
		s := sample[V]{best: top[ranked[V]]{n, func(a, b ranked[V]) int { return cmp.Compare(a.Rank, b.Rank) }}}
		if retractions {
			s.hash = hashing(encode)
		}
		return s
	}
}

type sample[V any] struct {
	best top[ranked[V]]
	hash func(model.Timestamp, any) (uint64, error) // nil if values come with their rank
}

func (sample[V]) New() []ranked[V] { return nil }
func (s sample[V]) Add(a []ranked[V], v ranked[V]) []ranked[V] {
	if s.hash != nil {
		v.Rank, _ = s.hash(model.Timestamp(v.Rank), &v.Value) // what has no encoding fails when it is saved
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
