package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Flatten merges several collections into one: PCollection[T]... -> PCollection[T]. They must have the same
// windowing strategy. With no arguments, Flatten returns the zero PCollection, which belongs to no pipeline.
//
// State: none.
func Flatten[T any](cs ...model.PCollection[T]) model.PCollection[T] {
	if len(cs) == 0 {
		return model.PCollection[T]{}
	}
	inputs := make([]model.Input, len(cs))
	for i, c := range cs {
		inputs[i] = c
	}
	err := requireSameWindows(inputs...)
	w := commonWindowing(inputs...)
	for i, c := range cs {
		inputs[i] = conformWindowing(c, w)
	}
	return model.Add1[T](cs[0].Pipeline(), model.Definition{
		Kind:  "Flatten",
		Class: model.Fused,
		Spec: singleOutputFusedSpec[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
			op.ForwardBatches()
			return next
		}),
		Inputs: inputs,
		Traits: model.Traits{KeepsAll: true, KeepsKeys: true},
		Err:    err,
	})
}
