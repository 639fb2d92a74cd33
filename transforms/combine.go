package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// CombinePerKey aggregates the values of each key and window into one result, such as their sum: PCollection[KV[K,
// V]] -> PCollection[KV[K, O]].
//
//	totals := transforms.CombinePerKey(amounts, transforms.Sum)
//
// Pass the combiner's constructor, transforms.Sum rather than transforms.Sum(), so that the compiler infers the
// value type from the collection.
//
// The built-in combiners are [Sum], [Mean], [Min], [Max], [Counting] and [Top]. For a binary function use [Reduce],
// and for a random sample [SamplePerKey]. Otherwise implement [model.Combiner] and pass a function that returns it.
//
// The result is emitted when the window's trigger fires, by default at the end of the window (docs/guide/triggers.md). It
// has the window's maximum timestamp, unless Timestamps in the [model.WindowingStrategy] overrides that. An
// unbounded input needs an upstream [Window].
//
// State: one accumulator per key and window, until the window expires. Sliding windows are divided into non-overlapping
// time slices, and share one accumulator per slice. With the default trigger and non-merging windows, each task
// pre-aggregates before the shuffle (combiner lifting), so a hot key costs little more than any other key. The direct
// runner also pre-aggregates repeated keys under a trigger that fires by time, if the combiner is a [model.CheapMerger].
//
// When a sliding window fires, the accumulators of its time slices are merged. Long windows share merged blocks of
// slices, so that their cost grows with the logarithm of Size/Every. A combiner that is a [model.Unmerger], such as
// [Counting] or an integer [Sum], avoids most of the remaining work, unless it is wrapped in [Field] or [Combine2].
func CombinePerKey[K comparable, V, A, O any](c model.PCollection[model.KV[K, V]], newCombiner func() model.Combiner[V, A, O], opts ...model.Option) model.PCollection[model.KV[K, O]] {
	return combine(c, "CombinePerKey", newCombiner, opts)
}

//go:noinline
func combine[K comparable, V, A, O any](c model.PCollection[model.KV[K, V]], kind string, newCombiner func() model.Combiner[V, A, O], opts []model.Option) model.PCollection[model.KV[K, O]] {
	hash, err := hashOf[K]()
	spec := &aggregation.CombineSpec[K, V, A, O]{Hash: hash, CodersHash: true}
	if newCombiner != nil {
		spec.Combiner = newCombiner()
	}
	p, n := addCombine(c, kind, opts, combineConfig{
		spec: aggregation.NewCombine(spec), valueCoder: &spec.Encode, combiner: spec.Combiner, combinerIsNil: newCombiner == nil, keyErr: err,
		value: reflect.TypeFor[V](), accumulator: reflect.TypeFor[A](), out: reflect.TypeFor[model.KV[K, O]](),
	})
	return model.OutputOf[model.KV[K, O]](p, n, 0)
}

// A combineConfig holds the type-dependent arguments of addCombine.
type combineConfig struct {
	spec                    any
	valueCoder              **coder.Untyped // points to the value coder field of spec
	combiner                any
	combinerIsNil           bool // the combiner constructor is nil
	keyErr                  error
	value, accumulator, out reflect.Type
}

//go:noinline
func addCombine(c model.Input, kind string, opts []model.Option, config combineConfig) (*model.Pipeline, *model.Node) {
	err := errors.Join(validateCombiner(config.combinerIsNil, config.combiner), config.keyErr, checkEncodable(config.accumulator, "accumulator"), checkGroupable(c))
	if col := c.Collection(); col != nil && !engine.UsesCombinerLifting(col.Windowing) { // values are shuffled instead of accumulators
		var errV error
		*config.valueCoder, errV = coderForType(config.value, "value")
		err = errors.Join(err, errV)
	}
	p, n := addSingleOutput(c.Pipeline(), config.out, model.Definition{
		Kind:      kind,
		Class:     model.Exchange,
		TakesLate: true,
		Detail:    describeAggregation(c, true),
		Spec:      config.spec,
		Inputs:    inputList(c),
		Windowing: windowingAfterGrouping(c),
		Traits:    model.Traits{KeepsAll: true, KeepsKeys: true, OneRow: true, AwaitsWindows: true},
		Functions: []any{config.combiner},
		Err:       err,
		Options:   opts,
	})
	if n != nil && len(n.Outputs) > 1 { // LateData needs the original elements, which rules out combiner lifting
		n.Detail = describeAggregation(c, false)
	}
	return p, n
}

// validateCombiner returns an error if a combiner or its constructor is nil. Otherwise it calls the combiner's
// Validate method, if any.
func validateCombiner(missing bool, combiner any) error {
	if missing {
		return errors.New("the combiner constructor is nil")
	}
	if combiner == nil {
		return errors.New("the combiner constructor returned nil")
	}
	if v, ok := combiner.(interface{ Validate() error }); ok {
		return v.Validate()
	}
	return nil
}

// CombineGlobally aggregates all elements of each window into one result: PCollection[T] -> PCollection[O]. It is
// [CombinePerKey] without keys. An empty window produces no result.
//
// State: one accumulator per window, until the window expires.
func CombineGlobally[T, A, O any](c model.PCollection[T], newCombiner func() model.Combiner[T, A, O], opts ...model.Option) model.PCollection[O] {
	return addCombineGlobally(c, "CombineGlobally", newCombiner, opts)
}

func addCombineGlobally[T, A, O any](c model.PCollection[T], kind string, newCombiner func() model.Combiner[T, A, O], opts []model.Option) (out model.PCollection[O]) {
	late, opts := model.PartLate(opts)
	inCompositeScope(c, kind, opts, func() {
		keyed := addMapWithBatchFunc(c, "WithVoidKey", func(v T) model.KV[struct{}, T] { return model.KV[struct{}, T]{Value: v} }, func(vs []T, kvs []model.KV[struct{}, T]) {
			for i := range kvs[:len(vs)] {
				kvs[i].Value = vs[i]
			}
		}, nil)
		var dropped model.LateData[model.KV[struct{}, T]]
		out = Values(combine(keyed, "CombinePerKey", newCombiner, lateDataOptions(&dropped, late)))
		if !forwardLateElements(c, &dropped, late, func(kv model.KV[struct{}, T]) T { return kv.Value }) {
			out = model.OutputOf[O](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// lateDataOptions returns the option that sends dropped elements to l. The late argument holds the user's LateData
// options; if there are none, the result is nil.
//
//go:noinline
func lateDataOptions[T any](l *model.LateData[T], late []model.Option) []model.Option {
	if len(late) == 0 {
		return nil
	}
	return []model.Option{l.To()}
}

// forwardLateElements sends the late elements that an inner transform dropped to the user's LateData outputs, whose
// options are in the late argument. The given function converts each element back to the element type of c. The result
// is false after a construction error.
//
//go:noinline
func forwardLateElements[T, G any](c model.PCollection[T], dropped *model.LateData[G], late []model.Option, value func(G) T) bool {
	if len(late) == 0 {
		return true
	}
	return model.GiveLate(c.Pipeline(), late, func() model.PCollection[model.LateElement[T]] {
		// Do not use Map here. Late elements are rare, and Map's batch-processing code would be instantiated for every
		// caller's types.
		return addElementwise(dropped.Collection(), "Dropped", model.Traits{KeepsAll: true}, false, func(_ *engine.Op, next engine.Emit[model.LateElement[T]]) engine.Emit[model.LateElement[G]] {
			var out model.LateElement[T]
			return func(m *model.Meta, l *model.LateElement[G]) {
				out.Value, out.Timestamp, out.Window = value(l.Value), l.Timestamp, l.Window
				out.Watermark, out.Reason, out.Retraction = l.Watermark, l.Reason, l.Retraction
				next(m, &out)
			}
		}, nil)
	})
}

// inCompositeScope calls the build function to add the parts of a composite transform. The name of each part is
// prefixed with the composite's name.
//
//go:noinline
func inCompositeScope(c model.Input, kind string, opts []model.Option, build func()) {
	p := c.Pipeline()
	p.InScope(p.ScopeName(kind, opts), build)
}

// Count counts the occurrences of each element per window: PCollection[T] -> PCollection[KV[T, int64]].
//
// To count by a field, extract it with [Map] first. To count all elements, use CombineGlobally(c,
// transforms.Counting).
//
// Counts are emitted when the window's trigger fires, by default at the end of the window (docs/guide/triggers.md). The
// global window ends with the input, so an unbounded input needs an upstream [Window].
//
// State: one counter per distinct element and window, until the window expires.
func Count[T comparable](c model.PCollection[T], opts ...model.Option) (out model.PCollection[model.KV[T, int64]]) {
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "Count", opts, func() { out = combineEqualElements(c, Counting[struct{}], late) })
	return out
}

// Distinct removes duplicates: PCollection[T] -> PCollection[T]. Each element is emitted once per window, in the
// first pane that contains it. Merging windows that can fire more than once must use Retracting panes.
//
// State: each distinct element per window, until the window expires.
func Distinct[T comparable](c model.PCollection[T], opts ...model.Option) (out model.PCollection[T]) {
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "Distinct", opts, func() {
		out = keepFirstPanes(Keys(combineEqualElements(c, func() model.Combiner[struct{}, occurrences, struct{}] { return anything{} }, late)))
	})
	return out
}

// keepFirstPanes keeps the first pane of each key and window.
func keepFirstPanes[T any](c model.PCollection[T]) model.PCollection[T] {
	w := windowingOf(c)
	if w == nil || w.Several == nil {
		return c
	}
	var err error
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); merging {
		err = fmt.Errorf("elements would be duplicated, because windows may merge after a pane has fired (%v, set at %v); set Panes to model.Retracting there", w.Strategy, w.Site)
	}
	return model.Add1[T](c.Pipeline(), model.Definition{
		Kind:  "FirstPanes",
		Class: model.Fused,
		Spec: singleOutputFusedSpec[T, T](func(_ *engine.Op, next engine.Emit[T]) engine.Emit[T] {
			return func(m *model.Meta, v *T) {
				if m.Pane.First {
					next(m, v)
				}
			}
		}),
		Inputs:   inputList(c),
		EachPane: true,
		Traits:   model.Traits{KeepsAll: true, KeepsKeys: true},
		Err:      err,
	})
}

// combineEqualElements uses each element as its own key, and aggregates equal elements with the given combiner.
func combineEqualElements[T comparable, A, O any](c model.PCollection[T], newCombiner func() model.Combiner[struct{}, A, O], late []model.Option) model.PCollection[model.KV[T, O]] {
	keyed := addMapWithBatchFunc(c, "Key", func(v T) model.KV[T, struct{}] { return model.KV[T, struct{}]{Key: v} }, func(vs []T, kvs []model.KV[T, struct{}]) {
		for i := range kvs[:len(vs)] {
			kvs[i].Key = vs[i]
		}
	}, nil)
	var dropped model.LateData[model.KV[T, struct{}]]
	out := combine(keyed, "CombinePerKey", newCombiner, lateDataOptions(&dropped, late))
	if !forwardLateElements(c, &dropped, late, func(kv model.KV[T, struct{}]) T { return kv.Key }) {
		return model.OutputOf[model.KV[T, O]](c.Pipeline(), nil, 0)
	}
	return out
}

// The anything type is the combiner of Distinct. It is a [model.Inverter], so equal rows of a table share one counter
// instead of being stored individually.
type anything struct{}

// occurrences counts the duplicates of an element. It is a struct, not an integer, so that it can be restored from
// older checkpoints in which this accumulator was an empty struct.
type occurrences struct{ N int64 }

func (anything) New() occurrences                               { return occurrences{} }
func (anything) Add(a occurrences, _ struct{}) occurrences      { return occurrences{a.N + 1} }
func (anything) Subtract(a occurrences, _ struct{}) occurrences { return occurrences{a.N - 1} }
func (anything) Merge(a, b occurrences) occurrences             { return occurrences{a.N + b.N} }
func (anything) Result(occurrences) struct{}                    { return struct{}{} }

// MergesCheaply implements [model.CheapMerger].
func (anything) MergesCheaply() bool { return true }
