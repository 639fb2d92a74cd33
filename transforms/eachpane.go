package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// EachPane lets the next grouping count each pane as a result of its own: PCollection[T] ->
// PCollection[T].
//
// A window with a Trigger or Lateness may have several panes. A second grouping would count
// the same result again with each of them. So that is a build mistake, unless the panes are
// Retracting, or EachPane is in between. Use EachPane if panes are Discarding and add up, as
// in a sum of sums, or if you want to count the panes themselves.
//
// It changes no element, and costs nothing.
//
// State: none.
func EachPane[T any](c model.PCollection[T], opts ...model.Option) model.PCollection[T] {
	return model.Add1[T](c.Pipeline(), model.Definition{
		Kind:  "EachPane",
		Class: model.Fused,
		Spec: fuse[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
			op.PassRuns()
			return next
		}),
		Inputs:   in(c),
		EachPane: true,
		Traits:   model.Traits{KeepsAll: true, KeepsKeys: true},
		Options:  opts,
	})
}
