package backend

// Values stores an operator's values, indexed by entry number.
type Values interface {
	// New allocates an empty value for an entry.
	New(i Entry)
	// Free releases the value of an entry.
	Free(i Entry)
	// Clear removes all values, retaining their memory if keep is set.
	Clear(keep bool)
}

// A Slab is a growable array of A, indexed by entry number or by an operator's own numbering. It implements
// [Values].
type Slab[A any] struct {
	accumulators []A // must be the first field; see PrefetchSlab
	ops          *AccumulatorOps[A]
}

// An AccumulatorOps defines how an aggregation initializes and merges accumulators. Its functions may call user code.
type AccumulatorOps[A any] struct {
	// Init resets *into to an empty accumulator.
	Init func(into *A)
	// Merge adds the accumulator *from to *into without modifying *from. A combiner may modify its first argument, so an
	// accumulator that must be preserved can only be passed as the second argument.
	Merge func(into, from *A)
	// Reuses is set if Init may reuse the memory of an old accumulator. Nothing else may refer to that memory once the
	// slab is cleared. If Reuses is set, Clear does not zero the accumulators, so the caller must reset them first
	// ([Table.ClearForReuse]).
	Reuses bool
}

// AccumulatorSlab is the type-erased interface of a [Slab] of accumulators.
type AccumulatorSlab interface {
	Values
	// Like returns an empty slab for accumulators of the same type.
	Like() AccumulatorSlab
	// Value returns a pointer to accumulator i.
	Value(i Entry) any
	// Start resets accumulator i to empty.
	Start(i Entry)
	// Merge adds an accumulator of another slab to an accumulator of this slab. The from argument is the index in the
	// other slab, and the into argument is the index in this slab.
	Merge(into Entry, other AccumulatorSlab, from Entry)
}

// NewSlab returns an empty slab. f may be nil if Start and Merge are never called.
func NewSlab[A any](f *AccumulatorOps[A]) *Slab[A] { return &Slab[A]{ops: f} }

// At returns a pointer to value i. It is valid until the next New.
func (s *Slab[A]) At(i Entry) *A { return &s.accumulators[i] }

// New allocates an empty value for an entry. It implements [Values].
func (s *Slab[A]) New(i Entry) {
	var zero A
	if int(i) < len(s.accumulators) {
		s.accumulators[i] = zero
		return
	}
	if n := len(s.accumulators); n < cap(s.accumulators) { // Clear has already zeroed the spare capacity
		s.accumulators = s.accumulators[:n+1]
		return
	}
	s.accumulators = append(s.accumulators, zero)
}

// Free implements [Values].
func (s *Slab[A]) Free(i Entry) {
	var zero A
	s.accumulators[i] = zero
}

// Like returns an empty slab for the same accumulator type. It implements [AccumulatorSlab].
//
//go:noinline
func (s *Slab[A]) Like() AccumulatorSlab { return &Slab[A]{ops: s.ops} }

// Value returns a pointer to an accumulator. It implements [AccumulatorSlab].
func (s *Slab[A]) Value(i Entry) any { return &s.accumulators[i] }

// Start resets an accumulator to empty. It implements [AccumulatorSlab].
func (s *Slab[A]) Start(i Entry) { s.ops.Init(&s.accumulators[i]) }

// Merge merges an accumulator of another slab into one of this slab. It implements [AccumulatorSlab].
func (s *Slab[A]) Merge(into Entry, other AccumulatorSlab, from Entry) {
	s.ops.Merge(&s.accumulators[into], &other.(*Slab[A]).accumulators[from])
}

// Clear implements [Values].
//
//go:noinline
func (s *Slab[A]) Clear(keep bool) {
	if !keep {
		s.accumulators = nil
	} else if s.ops == nil || !s.ops.Reuses {
		clear(s.accumulators)
	}
	s.accumulators = s.accumulators[:0]
}
