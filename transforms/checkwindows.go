package transforms

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// All inputs of a transform must have the same windowing strategy. They must also agree on whether windows have been
// assigned and merged.

// requireSameWindows returns an error if cs have different windows.
func requireSameWindows(cs ...model.Input) error {
	var first *model.Windowing
	for _, c := range cs {
		if c.Collection() == nil {
			return nil
		}
		w := c.Collection().Windowing
		if first == nil {
			first = w
			continue
		}
		if !reflect.DeepEqual(normalizeStrategy(first.Strategy), normalizeStrategy(w.Strategy)) {
			return fmt.Errorf("inputs have different windows: %v (set at %v) and %v (set at %v); give both the same windows with transforms.Window",
				first.Strategy, first.Site, w.Strategy, w.Site)
		}
	}
	return nil
}

// rejectSeparatelyMerged returns an error if the windows of the first input and of another input were merged
// separately, by aggregations with no common upstream transform. The same key would have different windows in the two
// inputs, so the key's elements would never be joined.
func rejectSeparatelyMerged(cs ...model.Input) error {
	var first map[*model.Node]bool // transforms upstream of the first input
	for _, c := range cs {
		w := windowingOf(c)
		if w == nil {
			return nil
		}
		if _, merging := w.Strategy.Windows.(model.MergingWindowFn); !merging || !w.Grouped {
			return nil
		}
		all := map[*model.Node]bool{}
		collectUpstream(c.Collection().Producer, all)
		if first == nil {
			first = all
			continue
		}
		shared := false
		for n := range all {
			shared = shared || first[n]
		}
		if !shared {
			return fmt.Errorf("inputs come from different aggregations in merging windows (%v, set at %v), so the windows of a key would not match; join the elements first with transforms.CoGroup in these windows, and combine them there", w.Strategy.Windows, w.Site)
		}
	}
	return nil
}

// collectUpstream adds n and all transforms upstream of it to seen.
func collectUpstream(n *model.Node, seen map[*model.Node]bool) {
	if seen[n] {
		return
	}
	seen[n] = true
	for _, c := range n.Inputs {
		collectUpstream(c.Producer, seen)
	}
}

// normalizeStrategy returns s with explicit defaults replaced by zero values.
func normalizeStrategy(s model.WindowingStrategy) model.WindowingStrategy {
	if s.Windows == (windowing.Global{}) {
		s.Windows = nil
	}
	if s.Trigger == (triggers.Default{}) {
		s.Trigger = nil
	}
	if s.Panes == model.Discarding {
		s.Panes = 0
	}
	return s
}

// commonWindowing returns a windowing to which all the given collections can be converted. The result is marked as
// assigned if any collection's windows have been assigned, and as merged only if every collection's windows have been
// merged.
func commonWindowing(cs ...model.Input) *model.Windowing {
	var w *model.Windowing
	for _, c := range cs {
		col := c.Collection()
		switch {
		case col == nil:
			return nil
		case w == nil:
			first := *col.Windowing
			w = &first
		default:
			w.Assigned = w.Assigned || col.Windowing.Assigned
			w.Grouped = w.Grouped && col.Windowing.Grouped
		}
	}
	return w
}

// conformWindowing adds a transform, if needed, so that c agrees with w on whether windows are assigned and merged.
//
//go:noinline
func conformWindowing[T any](c model.PCollection[T], w *model.Windowing) model.PCollection[T] {
	col := c.Collection()
	if col == nil || w == nil {
		return c
	}
	_, merging := col.Windowing.Strategy.Windows.(model.MergingWindowFn)
	if col.Windowing.Assigned == w.Assigned && (col.Windowing.Grouped == w.Grouped || !merging) {
		return c
	}
	to := *col.Windowing
	to.Assigned, to.Grouped = w.Assigned, w.Grouped
	return model.Add1[T](c.Pipeline(), model.Definition{
		Kind:      "AssignWindows",
		Class:     model.Fused,
		Windowing: &to,
		Inputs:    inputList(c),
		Traits:    model.Traits{KeepsAll: true, KeepsKeys: true},
		Spec: singleOutputFusedSpec[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
			return engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, next)
		}),
	})
}
