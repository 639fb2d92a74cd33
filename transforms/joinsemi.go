package transforms

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
)

// SemiJoin keeps the elements of a that have a match in b, like EXISTS in SQL: PCollection[KV[K, A]], PCollection[KV[K,
// B]] -> PCollection[KV[K, A]].
//
//	buyers := transforms.SemiJoin(customers, ordersByCustomer)
//
// An element is emitted once, however many matches it has. Windows, panes and [On] are as for [Join].
//
// State: as for Join.
func SemiJoin[K comparable, A, B any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], opts ...model.Option) model.PCollection[model.KV[K, A]] {
	return addJoin(a, b, "SemiJoin", aggregation.JoinKind{Matched: true}, false, leftElement[K, A, B], opts)
}

// AntiJoin keeps the elements of a that have no match in b, like NOT EXISTS in SQL: PCollection[KV[K, A]],
// PCollection[KV[K, B]] -> PCollection[KV[K, A]].
//
//	unpaid := transforms.AntiJoin(orders, payments)
//
// The elements are emitted when [LeftJoin] would emit them as unmatched. It accepts [On]. If a window may fire
// several panes, they must be Retracting, because a late match withdraws an element.
//
// State: as for [Join].
func AntiJoin[K comparable, A, B any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], opts ...model.Option) model.PCollection[model.KV[K, A]] {
	return addJoin(a, b, "AntiJoin", aggregation.JoinKind{Unmatched: [2]bool{true, false}}, false, leftElement[K, A, B], opts)
}

func leftElement[K comparable, A, B any](k K, a *A, _ *B) model.KV[K, A] {
	return model.KV[K, A]{Key: k, Value: *a}
}

func checkAntiJoinPanes(c model.Input, kind aggregation.JoinKind) error {
	w := windowingOf(c)
	if w == nil || kind.Pairs || !kind.Unmatched[0] || w.Strategy.Panes != model.Accumulating || !mayHaveMultiplePanes(w.Strategy) {
		return nil
	}
	return fmt.Errorf("windows may have several Accumulating panes (%v, set at %v), which cannot withdraw an element when its match arrives; set Panes to model.Retracting there", w.Strategy, w.Site)
}
