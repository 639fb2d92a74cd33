package aggregation

import (
	"iter"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A CombineSpec describes a combine per key.
type CombineSpec[K comparable, V, A, O any] struct {
	Combiner model.Combiner[V, A, O]
	Hash     func(*K) uint64
	Encode   *coder.Untyped // coder for V; set if values rather than accumulators are shuffled
	// CodersHash is set if Hash comes from package coder, which allows hashing batches of integer keys inline.
	CodersHash bool
}

// NewCombine returns the exchange that s describes.
//
//go:noinline
func NewCombine[K comparable, V, A, O any](s *CombineSpec[K, V, A, O]) *engine.Exchange {
	x := &engine.Exchange{
		NewSender:   func(op *engine.Op, port int) any { return newCombineSender(s, op, port) },
		NewReceiver: func(op *engine.Op, outs [][]any) engine.Receiver { return newCombineReceiver(s, op, outs) },
		Batches:     [2]any{(*engine.Records[engine.Record[K, V]])(nil)},
		LiftedBatch: (*engine.Records[engine.Record[K, A]])(nil),
		Hash:        s.Hash,
		Aggregates:  true,
		Accumulator: (*A)(nil),
	}
	if _, invertible := s.Combiner.(model.Inverter[V, A]); invertible {
		x.AccumulateRow = func(acc, row any) { *acc.(*A) = s.Combiner.Add(s.Combiner.New(), row.(*model.KV[K, V]).Value) }
	}
	return x
}

func newCombineReceiver[K comparable, V, A, O any](s *CombineSpec[K, V, A, O], op *engine.Op, outs [][]any) engine.Receiver {
	c := s.Combiner
	next := engine.Tee[model.KV[K, O]](outs[0])
	inverse, invertible := c.(model.Inverter[V, A])
	fold := &backend.AccumulatorOps[A]{
		Init:  func(into *A) { *into = c.New() },
		Merge: func(into, from *A) { *into = c.Merge(*into, *from) },
	}
	add := func(into *A, part *V) { *into = c.Add(*into, *part) }
	if c, ok := c.(InPlaceCombiner[V, A]); ok {
		add, fold.Merge = c.InPlace()
	}
	if engine.WindowingOf(op.Node).Retractions && !invertible {
		return newRecomputingReceiver(s, op, outs, next, backend.NewSlab(fold))
	}
	acc := newAggregator[K](fold, singleResultEmitter(next, func(acc *A) O { return c.Result(*acc) }))
	var panes []model.KV[K, O]
	acc.out.fireBatch = func(out *engine.Elements, f *firingKey, accs backend.AccumulatorSlab, entries []backend.Entry) {
		if panes == nil {
			panes = make([]model.KV[K, O], engine.MaxBatchLen)
			out.Values = panes
		}
		keys, slab, panes := f.keys.(*backend.Index[K]), accs.(*backend.Slab[A]), panes[:len(entries)]
		for i, k := range entries {
			f.k = k
			panes[i].Key, panes[i].Value = *keys.At(k), c.Result(*slab.At(k))
		}
		op.EmitAcceptedBatch(out)
		clear(panes) // release the memory that the results reference
	}
	acc.tables = tableOpsFor[K](fold)
	if u, ok := c.(model.Unmerger[A]); ok {
		acc.tables.unmerge = func(into backend.AccumulatorSlab, j backend.Entry, from backend.AccumulatorSlab, i backend.Entry) {
			a := into.(*backend.Slab[A]).At(j)
			*a = u.Unmerge(*a, *from.(*backend.Slab[A]).At(i))
		}
	}
	if u, ok := c.(CheckedUnmerger); ok {
		acc.tables.checkedUnmerger = u
		if !u.Unmerges() {
			acc.tables.unmerge = nil
		}
	}
	if engine.IsLifted(op.Node) {
		return newAggregationReceiver(op, acc, portHandler{feedAlignedWindowOp: alignedWindowBatchHandler[K](fold.Merge, nil)})
	}
	remove := func(into *A, part *V) { *into = inverse.Subtract(*into, *part) }
	drop := engine.NewDroppedEmitter[K, V](op, outs)
	r := newAggregationReceiver(op, acc, newPortHandler[K](add, remove, drop, alignedWindowBatchHandler[K](add, drop)))
	attachRecordCombiner(r, recordCombiner{
		findOrInsert: func(keys backend.Keys, record any) (backend.Entry, bool) {
			if r, ok := record.(*engine.Record[K, V]); ok {
				return keys.(*backend.Index[K]).FindOrInsert(r.Hash, &r.Key)
			}
			r := record.(*engine.Record[K, A])
			return keys.(*backend.Index[K]).FindOrInsert(r.Hash, &r.Key)
		},
		add: func(acc, record any, isAccumulator bool) {
			if isAccumulator {
				fold.Merge(acc.(*A), &record.(*engine.Record[K, A]).Part)
			} else {
				add(acc.(*A), &record.(*engine.Record[K, V]).Part)
			}
		},
	}, drop)
	return r
}

// newRecomputingReceiver returns a Receiver that handles retractions for a combiner that cannot subtract a value. The
// Receiver retains all input values and recomputes the result without the retracted ones, from a [tables.Tree] if there
// are many. If the combiner implements Retractor, fewer values are retained.
func newRecomputingReceiver[K comparable, V, A, O any](s *CombineSpec[K, V, A, O], op *engine.Op, outs [][]any, next engine.Emit[model.KV[K, O]], partials backend.AccumulatorSlab) engine.Receiver {
	c := s.Combiner
	fold, add, remove := listAccumulatorOps[V](), appendToListAccumulator[V], valueRemover[V](op, s.Encode, false)
	trees := &tables.TreeCombiner{ListType: op.ListType(s.Encode, tables.ElementAt[V]), Partials: partials}
	trees.Tallier, _ = c.(tables.Tallier)
	trees.AddRange = func(into, list any, index *tables.ValueIndex, from, to int) {
		acc, values := *into.(*A), *list.(*[]V)
		for i := from; i < to; i++ {
			if !index.IsHole(i) {
				acc = c.Add(acc, values[i])
			}
		}
		*into.(*A) = acc
	}
	read := func(values *[]V) O {
		if all, ok := trees.FiringAccumulator(values).(*A); ok {
			return c.Result(*all)
		}
		acc := c.New()
		for _, v := range *values {
			acc = c.Add(acc, v)
		}
		return c.Result(acc)
	}
	r, subtracts := c.(Retractor[V, O])
	if subtracts {
		retractor := r.Retracting()
		fold.Merge, add, remove, read = retractor.Join, retractor.Put, retractor.Take, retractor.Read
	}
	acc := newAggregator[K](fold, singleResultEmitter(next, read))
	if !subtracts {
		acc.trees = trees
	}
	return newAggregationReceiver(op, acc, newPortHandler[K](add, remove, engine.NewDroppedEmitter[K, V](op, outs), nil))
}

// A Retractor is a [model.Combiner] with an alternative accumulator for inputs that have retractions.
type Retractor[V, O any] interface{ Retracting() Retracting[V, O] }

// A Retracting holds the operations of an accumulator that supports retractions. The accumulator is a short list of
// values, and is nil when empty. Read returns the result for the values that have not been retracted. The operations
// are function fields because generic methods would be instantiated for every transform.
type Retracting[V, O any] struct {
	Put  func(into *[]V, v *V)
	Take func(into *[]V, v *V) // retracts a value; may be called before the matching Put
	Join func(into, from *[]V) // must not retain from
	Read func(acc *[]V) O
}

// listAccumulatorOps returns the operations of an accumulator that keeps every value in a list.
//
//go:noinline
func listAccumulatorOps[V any]() *backend.AccumulatorOps[[]V] {
	return &backend.AccumulatorOps[[]V]{
		Init:  func(into *[]V) { *into = nil },
		Merge: func(into, from *[]V) { *into = append(*into, *from...) },
	}
}

func appendToListAccumulator[V any](into *[]V, part *V) { *into = append(*into, *part) }

// valueRemover returns a function that removes a retracted value from a list, comparing values by their encoding. The
// function searches linearly from the end, because recently changed values are the most likely to change again. The
// aliased argument is true if emitted panes may still alias the list; the function then copies the list before
// changing it.
//
//go:noinline
func valueRemover[V any](op *engine.Op, encode *coder.Untyped, aliased bool) func(into *[]V, part *V) {
	t := new(op.ListType(encode, nil))
	return func(into *[]V, part *V) {
		values := *into
		i := len(values) - 1
		for i >= 0 && !t.Equal(part, &values[i]) {
			i--
		}
		if i < 0 {
			countUnmatchedValue(op)
			return
		}
		last := len(values) - 1
		if aliased {
			values = append([]V(nil), values...)
		}
		copy(values[i:], values[i+1:])
		clear(values[last:])
		*into = values[:last]
	}
}

// isReferenceFree reports whether t contains no references, so that == compares its values by content.
func isReferenceFree(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return isReferenceFree(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !isReferenceFree(f.Type) {
				return false
			}
		}
		return true
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return false
	}
	return true
}

// A GroupSpec describes a GroupByKey.
type GroupSpec[K comparable, V any] struct {
	Hash   func(*K) uint64
	Encode *coder.Untyped // coder for V
}

// NewGroupByKey returns the exchange that s describes.
//
//go:noinline
func NewGroupByKey[K comparable, V any](s *GroupSpec[K, V]) *engine.Exchange {
	return &engine.Exchange{
		NewSender:    func(op *engine.Op, port int) any { return engine.NewUnliftedSender[K, V](op, port, s.Hash) },
		NewReceiver:  func(op *engine.Op, outs [][]any) engine.Receiver { return newGroupByKeyReceiver(s, op, outs) },
		Batches:      [2]any{(*engine.Records[engine.Record[K, V]])(nil)},
		Hash:         s.Hash,
		Aggregates:   true,
		IsGroupByKey: true,
	}
}

func newGroupByKeyReceiver[K comparable, V any](s *GroupSpec[K, V], op *engine.Op, outs [][]any) engine.Receiver {
	next := engine.Tee[model.KV[K, iter.Seq[V]]](outs[0])
	out := singleResultEmitter(next, func(values *[]V) iter.Seq[V] {
		// Clip the slice, so that values appended later do not appear in a sequence that user code retained.
		return slices.Values(slices.Clip(*values))
	})
	fold := listAccumulatorOps[V]()
	acc := newAggregator[K](fold, out)
	acc.tables, acc.retainsAllValues = tableOpsFor[K](fold), true
	// An emitted pane holds an iter.Seq, which is checkpointed as a slice of its values.
	acc.paneCodec = paneCodec{
		typ: reflect.TypeFor[model.KV[K, []V]](),
		unpack: func(saved any) any {
			kv := saved.(*model.KV[K, []V])
			return &model.KV[K, iter.Seq[V]]{Key: kv.Key, Value: slices.Values(kv.Value)}
		},
		pack: func(pane any) any {
			kv := pane.(*model.KV[K, iter.Seq[V]])
			return &model.KV[K, []V]{Key: kv.Key, Value: slices.Collect(kv.Value)}
		},
	}
	drop := engine.NewDroppedEmitter[K, V](op, outs)
	return newAggregationReceiver(op, acc, newPortHandler[K](appendToListAccumulator[V], valueRemover[V](op, s.Encode, true), drop, alignedWindowBatchHandler[K](appendToListAccumulator[V], drop)))
}

// A CoGroupSpec describes two collections grouped by a common key.
type CoGroupSpec[K comparable, A, B, O any] struct {
	Hash    func(*K) uint64
	EncodeA *coder.Untyped
	EncodeB *coder.Untyped
	// Fire emits the results for a key's pane, given the values of both sides. The slices are
	// valid only during the call. It is unused if Join is set.
	Fire func(k K, a []A, b []B, emit func(O))
	Join *JoinSpec[K, A, B, O]
}

// Both holds the values of a key on the two sides of a CoGroup.
type Both[A, B any] struct {
	A []A
	B []B
}

// maxReusedJoinValues is the largest per-side capacity that is reused for a key in the next window. Most join keys have few
// values.
const maxReusedJoinValues = 4

// NewCoGroup returns the exchange that s describes.
func NewCoGroup[K comparable, A, B, O any](s *CoGroupSpec[K, A, B, O]) *engine.Exchange {
	x := engine.NewTwoInputExchange[K, A, B](s.Hash, func(op *engine.Op, outs [][]any) engine.Receiver { return newCoGroupReceiver(s, op, outs) })
	x.Aggregates, x.NeedsWholeKeys = true, s.Join != nil && s.Join.JoinKind.NeedsWholeKeys(s.Join.Match != nil)
	return x
}

func newCoGroupReceiver[K comparable, A, B, O any](s *CoGroupSpec[K, A, B, O], op *engine.Op, outs [][]any) engine.Receiver {
	// The slices can be reused because a join function never sees them and a single-pane window does not retain
	// them.
	reuses := op.Node.Traits.Pairs && engine.EmitsSinglePane(engine.WindowingOf(op.Node))
	fold := &backend.AccumulatorOps[Both[A, B]]{
		Reuses: reuses,
		Init: func(into *Both[A, B]) {
			if !reuses || max(cap(into.A), cap(into.B)) > maxReusedJoinValues {
				*into = Both[A, B]{}
			}
			clear(into.A)
			clear(into.B)
			into.A, into.B = into.A[:0], into.B[:0]
		},
		Merge: func(into, from *Both[A, B]) {
			into.A = append(into.A, from.A...)
			into.B = append(into.B, from.B...)
		},
	}
	next := engine.Tee[O](outs[0])
	var join *tables.Joiner
	var joinSpec *JoinSpec[K, A, B, O]
	if s.Join != nil {
		joinSpec = withFailedPairs(s.Join, op.Node)
		join = newJoiner(op, s, joinSpec, next)
	}
	out := multiResultEmitter(op, next, func(k K, acc *Both[A, B], emit func(O)) {
		if join != nil {
			fireJoin(joinSpec, join.JoinKind, k, acc.A, acc.B, emit)
		} else {
			s.Fire(k, acc.A, acc.B, emit)
		}
	})
	acc := newAggregator[K](fold, out)
	acc.tables, acc.retainsAllValues = tableOpsFor[K](fold), true
	acc.join = join
	removeA, removeB := valueRemover[A](op, s.EncodeA, false), valueRemover[B](op, s.EncodeB, false)
	addA := func(into *Both[A, B], part *A) { into.A = append(into.A, *part) }
	addB := func(into *Both[A, B], part *B) { into.B = append(into.B, *part) }
	dropA, dropB := engine.NewDroppedEmitter[K, A](op, outs), engine.NewDroppedEmitter[K, B](op, outs)
	return newAggregationReceiver(op, acc,
		newPortHandler[K](addA, func(into *Both[A, B], part *A) { removeA(&into.A, part) }, dropA, alignedWindowBatchHandler[K](addA, dropA)),
		newPortHandler[K](addB, func(into *Both[A, B], part *B) { removeB(&into.B, part) }, dropB, alignedWindowBatchHandler[K](addB, dropB)),
	)
}
