package transforms

import (
	"errors"
	"fmt"
	"iter"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// Suppress reduces the update rate of a table: PCollection[KV[K, V]] -> PCollection[KV[K, V]].
//
//	board := transforms.Suppress(prices, triggers.AfterProcessingTime{Delay: time.Minute})
//
// Changes to a row are buffered until the trigger fires for the row's key. The latest row then atomically replaces the
// row that was last emitted. Intermediate values are never emitted, and neither is a row that is deleted before the
// trigger first fires for it. The trigger resets after each firing. Buffered changes are emitted at the end of the
// input.
//
// With [triggers.AfterCount], an update counts twice, as a retraction and an insert. Deleting a row that was never
// emitted resets the count.
//
// If a [Map] has given several rows the same key, they are buffered together, and all are emitted again when one
// changes.
//
// The input must be a table. For windowed input, set the window's Trigger instead.
//
// State: the current and the last emitted rows of each key. A key is released when it has no rows, no pending
// deletion and no pending trigger timer.
func Suppress[K comparable, V any](table model.PCollection[model.KV[K, V]], until model.Trigger, opts ...model.Option) (out model.PCollection[model.KV[K, V]]) {
	if err := checkSuppressible(table, until); err != nil {
		return model.Add1[model.KV[K, V]](table.Pipeline(), model.Definition{Kind: "Suppress", Inputs: inputList(table), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(table, "Suppress", opts, func() {
		rows := GroupByKey(Window(table, model.WindowingStrategy{
			Windows:    windowing.Global{},
			Trigger:    triggers.Repeatedly{Trigger: until},
			Panes:      model.Retracting,
			Timestamps: model.Latest,
		}), late...)
		out = FlatMap(rows, func(kv model.KV[K, iter.Seq[V]]) iter.Seq[model.KV[K, V]] {
			return func(yield func(model.KV[K, V]) bool) {
				for v := range kv.Value {
					if !yield(model.KV[K, V]{Key: kv.Key, Value: v}) {
						return
					}
				}
			}
		}, model.Traits{KeepsAll: true, OneRow: hasOneRowPerKey(table)}.With())
	})
	return out
}

func checkSuppressible(table model.Input, until model.Trigger) error {
	if until == nil {
		return errors.New("the trigger is nil; pass one that determines how long changes are buffered, such as triggers.AfterProcessingTime{Delay: time.Minute}")
	}
	switch w := windowingOf(table); {
	case w == nil:
	case normalizeStrategy(w.Strategy).Windows != nil:
		return fmt.Errorf("input is windowed (%v, set at %v); set the Trigger of those windows instead to control when they emit results", w.Strategy, w.Site)
	case w.TakenBack == nil:
		return errors.New("input is not a table, so it has no updates to suppress; add transforms.Table upstream")
	}
	return nil
}
