package sketches

import (
	"github.com/axiomhq/hyperloglog"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// CountDistinct returns a [model.Combiner] that estimates the number of distinct values. The standard error is about
// 0.8 %, and small counts are nearly exact:
//
//	visitors := transforms.CombinePerKey(visits, sketches.CountDistinct)
//
// The accumulator takes at most 16 KB, and less for few values. On an input with retractions, all values are stored.
// For an exact count, apply [transforms.Distinct] and count its output.
//
// It uses HyperLogLog (Flajolet, Fusy, Gandouet and Meunier, AofA 2007).
func CountDistinct[T comparable]() model.Combiner[T, Registers, int64] {
	hash, err := coder.HashOf[T]()
	return distinct[T]{hash, err}
}

// Registers is the accumulator of [CountDistinct]. The zero Registers is empty.
type Registers struct {
	s     *hyperloglog.Sketch
	tally *registerTally // replaces s in the accumulator that NewTally returns
}

type distinct[T comparable] struct {
	hash func(*T) uint64
	err  error
}

// Validate returns an error if T cannot be hashed.
func (d distinct[T]) Validate() error { return d.err }

func (distinct[T]) New() Registers { return Registers{} }

func (d distinct[T]) Add(r Registers, v T) Registers {
	if r.s == nil {
		r.s = hyperloglog.New()
	}
	r.s.InsertHash(finalizeHash(d.hash(&v)))
	return r
}

// finalizeHash applies a finalizer to h, because the sketch needs well-distributed bits.
func finalizeHash(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

func (distinct[T]) Merge(a, b Registers) Registers {
	switch {
	case b.s == nil:
		return a
	case a.s == nil:
		return Registers{s: b.s.Clone()}
	}
	if err := a.s.Merge(b.s); err != nil {
		panic(err) // unreachable: both sketches have the same precision
	}
	return a
}

func (distinct[T]) Result(r Registers) int64 {
	if r.tally != nil {
		return r.tally.estimate()
	}
	if r.s == nil {
		return 0
	}
	return int64(r.s.Clone().Estimate()) // Estimate modifies the sketch
}

// NewTally returns an accumulator from which values can be removed, for a large group of a table.
func (d distinct[T]) NewTally() (acc any, change func(v any, n int)) {
	t := newRegisterTally()
	return &Registers{tally: t}, func(v any, n int) { t.change(finalizeHash(d.hash(v.(*T))), n) }
}

// AppendBinary implements encoding.BinaryAppender.
func (r *Registers) AppendBinary(b []byte) ([]byte, error) {
	if r.s == nil {
		return b, nil
	}
	return r.s.Clone().AppendBinary(b)
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (r *Registers) UnmarshalBinary(b []byte) error {
	r.s = nil
	if len(b) == 0 {
		return nil
	}
	r.s = new(hyperloglog.Sketch)
	return r.s.UnmarshalBinary(b)
}
