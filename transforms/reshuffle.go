package transforms

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Reshuffle redistributes elements evenly across all tasks: PCollection[T] -> PCollection[T]. Use it before
// expensive per-element work if the source cannot be split or the keys are skewed.
//
// Timestamps, windows and panes are preserved, but panes may be reordered. If the input has retractions, elements that
// were produced for the same upstream key and window go to the same task, so a retraction never overtakes the element
// that it retracts.
//
// State: none.
func Reshuffle[T any](c model.PCollection[T], opts ...model.Option) model.PCollection[T] {
	return reshuffle(c, 0, opts)
}

//go:noinline
func reshuffle[T any](c model.PCollection[T], tasks int, opts []model.Option) model.PCollection[T] {
	p, n := addReshuffle(c, engine.NewReshuffleSpec[T](), reflect.TypeFor[T](), tasks, opts)
	return model.OutputOf[T](p, n, 0)
}

//go:noinline
func addReshuffle(c model.Input, spec *engine.ReshuffleSpec, t reflect.Type, tasks int, opts []model.Option) (*model.Pipeline, *model.Node) {
	spec.Tasks = tasks
	detail := ""
	if tasks > 0 {
		detail = fmt.Sprintf("to %d tasks", tasks)
	}
	return addSingleOutput(c.Pipeline(), t, model.Definition{
		Kind:    "Reshuffle",
		Class:   model.Exchange,
		Detail:  detail,
		Spec:    spec,
		Inputs:  inputList(c),
		Traits:  model.Traits{KeepsAll: true, KeepsKeys: true, Reorders: true},
		Options: opts,
	})
}
