package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// An inputOrder is the part of an upstream [OrderByTime]'s order that remains in a collection. Larger values are stronger.
type inputOrder uint8

const (
	// Some elements do not come from OrderByTime, or have since passed a stateful transform or received unrelated timestamps.
	neverSorted inputOrder = iota
	// Stateless transforms may have mixed sorted sequences, for example by changing their keys.
	formerlySorted
	// Each key and window is still sorted.
	stillSorted
)

// timeOrderFor returns the order in which a stateful function with the input c receives its elements and timers.
//
//go:noinline
func timeOrderFor(c model.Input, traits model.Traits, layout *binding.Layout, value reflect.Type) (dofn.TimeOrder, error) {
	if isBuiltIn := traits != (model.Traits{}); isBuiltIn || c.Collection() == nil {
		return dofn.TimeOrder{}, nil
	}

	// A waiting element would extend its session early. There are no timers to order either.
	if requireNonMerging(c) != nil {
		return dofn.TimeOrder{}, nil
	}

	order := orderOf(c.Collection(), map[*model.Collection]inputOrder{})
	if order != formerlySorted {
		return dofn.TimeOrder{Enabled: order == stillSorted}, nil
	}
	cell, err := dofn.NewSortingCell(layout, value)
	return dofn.TimeOrder{Enabled: true, Sorting: cell}, err
}

// isInTimeOrder reports whether a stateful function with the valid input c would receive its elements in time order.
func isInTimeOrder(c model.Input) bool {
	return requireNonMerging(c) == nil && orderOf(c.Collection(), map[*model.Collection]inputOrder{}) != neverSorted
}

// orderOf returns the order of c. The map caches results, because branches may rejoin many times.
func orderOf(c *model.Collection, known map[*model.Collection]inputOrder) inputOrder {
	if order, ok := known[c]; ok {
		return order
	}
	n := c.Producer
	switch {
	case c.Late:
		return neverSorted
	case n.Kind == orderByTimeKind:
		return stillSorted
	}

	order, inputs := orderKeptBy(n)
	for _, in := range inputs {
		order = min(order, orderOf(in, known))
	}
	known[c] = order
	return order
}

// orderKeptBy returns the strongest order that can pass through n, and the inputs from which it passes.
func orderKeptBy(n *model.Node) (inputOrder, []*model.Collection) {
	switch {
	case n.Class == model.Exchange && (engine.IsRedistributionOnly(n) || engine.IsSideInputLookupOnly(n)):
		return formerlySorted, n.Inputs[:1]
	case n.Class != model.Fused, n.Traits.Retimes, len(n.Inputs) == 0:
		return neverSorted, nil
	}

	mixesWindows := n.Traits.Rewindows && !engine.IsGlobalWindowFn(n.Inputs[0].Windowing.Strategy.Windows)
	if mixesWindows || len(n.Inputs) > 1 || !n.Traits.KeepsKeys || n.Traits.Reorders || n.Traits.ExposesMeta {
		return formerlySorted, n.Inputs
	}
	return stillSorted, n.Inputs
}
