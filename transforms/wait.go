package transforms

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Wait delays the elements of c until the corresponding window of another collection is complete: PCollection[T],
// PCollection[S] -> PCollection[T].
//
//	orders = transforms.Wait(orders, customers) // so that each order finds its customer in the database
//
// Windows are mapped as for a [Side]: if both collections have the same windows, an element waits for its own window to
// be complete in the awaited collection. A window is complete when the awaited collection's watermark reaches the
// window's end, regardless of late data and triggers.
//
// To wait for a write, await the output of the writing transform, such as a [ParDo] or [Async].
//
// State: the waiting elements, in memory; they hold the watermark. The awaited collection is not stored.
func Wait[T, S any](c model.PCollection[T], on model.PCollection[S], opts ...model.Option) (out model.PCollection[T]) {
	if err := checkWaitable(on); err != nil {
		return model.Add1[T](c.Pipeline(), model.Definition{Kind: "Wait", Inputs: inputList(c, on), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "Wait", opts, func() {
		// Wait on a side input that discards all elements of the awaited collection. An empty side input becomes ready
		// exactly when its window ends.
		d := model.Definition{Kind: "Nothing", Class: model.Fused, Inputs: inputList(on)}
		d.Spec = singleOutputFusedSpec[S, struct{}](func(*engine.Op, engine.Emit[struct{}]) engine.Emit[S] { return func(*model.Meta, *S) {} })
		if w := windowingOf(on); w != nil {
			d.Windowing = &model.Windowing{Strategy: model.WindowingStrategy{Windows: w.Strategy.Windows}, Site: w.Site, Assigned: true}
		}
		empty := model.Add1[struct{}](on.Pipeline(), d)
		out = FilterWith(c, AsSingletonOr(empty, struct{}{}), func(T, struct{}) bool { return true }, late...)
	})
	return out
}

// checkWaitable returns an error if the windows of c merge or never complete.
func checkWaitable(c model.Input) error {
	w := windowingOf(c)
	if w == nil {
		return nil
	}
	windows := normalizeStrategy(w.Strategy).Windows
	if _, merging := windows.(model.MergingWindowFn); merging {
		return fmt.Errorf("the awaited collection has merging windows (%v, set at %v), which differ by key; apply non-merging windows to it with transforms.Window", windows, w.Site)
	}
	if windows == nil && c.Collection().Unbounded {
		return errors.New("would wait forever: the awaited collection is unbounded and in the global window; apply other windows to it with transforms.Window")
	}
	return nil
}
