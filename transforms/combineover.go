package transforms

import (
	"errors"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/over"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// CombineOver computes a running aggregate for each element, over the preceding elements of its key and the element
// itself: PCollection[KV[K, V]] -> PCollection[KV[K, Pair[V, O]]]. Field A is the element, and B the aggregate.
//
//	spent := transforms.CombineOver(payments, transforms.Preceding{Time: time.Hour}, transforms.Sum)
//
// This corresponds to SQL's OVER (PARTITION BY key ORDER BY time RANGE BETWEEN INTERVAL '1' HOUR PRECEDING AND
// CURRENT ROW). As in SQL, the frame includes elements with the same timestamp and those exactly an hour older.
//
// With a Window instead of a Time, the aggregate resets in each window, such as at midnight in New York:
//
//	today := transforms.CombineOver(payments, transforms.Preceding{Window: windowing.Days{Zone: newYork}}, transforms.Sum)
//
// The combiners are those of [CombinePerKey]. To aggregate one field of the element, use [Field].
//
// A result is emitted when the watermark passes its element, with the element's timestamp. Elements may therefore
// arrive out of order, and the results of a key are in timestamp order.
//
// A late element is dropped and counted, or sent to a [model.LateData]. However, an element that is late by no more
// than Lateness gets its own result, and the results of later elements are corrected atomically. With a Lateness, the
// output therefore has retractions, like a [Table], and downstream windows need at least the same Lateness.
//
// The input must be in the global window, without retractions. Apply windows downstream.
//
// State: per key, the elements that the watermark has not reached, and the elements that are at most Time plus Lateness
// behind it. If Window is set and Lateness is not, one accumulator replaces the elements that the watermark has passed.
// If Lateness is set, each element is stored with its result. Extending the frame in an upgrade does not recover
// discarded elements.
//
// A [model.Inverter], or any [Sum] or [Mean], is incremental: it adds and subtracts each element once. With other
// combiners, such as [Max], the cost of an element is logarithmic in the size of its frame. They keep about one
// accumulator in memory for every 20 elements. A late element also costs one step for each later element whose frame
// includes it.
func CombineOver[K comparable, V, A, O any](c model.PCollection[model.KV[K, V]], frame Preceding, newCombiner func() model.Combiner[V, A, O], opts ...model.Option) (out model.PCollection[model.KV[K, Pair[V, O]]]) {
	var combiner model.Combiner[V, A, O]
	if newCombiner != nil {
		combiner = newCombiner()
	}
	encode, err := coderForType(reflect.TypeFor[O](), "result")
	err = errors.Join(validateCombiner(newCombiner == nil, combiner), frame.validate(), err, checkEncodable(reflect.TypeFor[A](), "accumulator"), requireUnwindowed(c, "an element's frame"))
	if err != nil {
		return model.Add1[model.KV[K, Pair[V, O]]](c.Pipeline(), model.Definition{Kind: "CombineOver", Inputs: inputList(c), Err: err, Options: opts})
	}
	impl := &combineOver[K, V, A, O]{
		Frame:          over.Frame(frame),
		ResultComparer: stateful.NewComparer(encode),
		Combiner:       combiner,
		State:          state.NewValue[*over.Key[V, A, O]]("elements"),
		Timer:          state.NewEventTimer("due"),
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "CombineOver", opts, func() {
		d := model.Definition{Kind: "Results", Windowing: preservedWindowing(c), Traits: model.Traits{KeepsAll: true, KeepsKeys: true, AwaitsTime: true}, Options: late}
		if frame.Lateness > 0 {
			c = Window(c, tableWindowing)
			d.Windowing = windowingAfterGrouping(c)
		}
		out = addKeyed(c, impl, d)
	})
	return out
}

// combineOver is the keyedTransform of CombineOver.
type combineOver[K comparable, V, A, O any] over.Operator[V, A, O]

func (o *combineOver[K, V, A, O]) Cells() []state.Cell { return []state.Cell{o.State, o.Timer} }

func (o *combineOver[K, V, A, O]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, Pair[V, O]]], drop func(model.Timestamp, model.KV[K, V])) dofn.KeyedCalls[K, V] {
	var out model.KV[K, Pair[V, O]]
	return over.Callbacks((*over.Operator[V, A, O])(o), op, s, func(m *model.Meta, k *K, element *V, result *O) {
		out.Key = *k
		out.Value = Pair[V, O]{*element, *result}
		next(m, &out)
	}, drop)
}
