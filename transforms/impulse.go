package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Impulse makes a collection of one empty element: -> PCollection[struct{}]. It is in the
// global window, and has the earliest timestamp. Use it for a transform that does something
// once.
func Impulse(p *model.Pipeline, opts ...model.Option) model.PCollection[struct{}] {
	return model.Add1[struct{}](p, model.Definition{
		Kind:    "Impulse",
		Class:   model.Source,
		Spec:    engine.NewReadSpec(&created[struct{}]{{}}),
		Options: opts,
	})
}

// PeriodicImpulse makes an element at each of some instants of processing time, for work
// that has to be done again and again: source.Periodic -> PCollection[model.Timestamp]. The
// element and its timestamp are the instant, and the watermark is the next instant. The
// collection is in the global window. To give each instant a window of its own, use [Window]
// with a windowing.Fixed of the same length.
//
// If the run was down or behind, the missed instants come one after another, as fast as they
// can. The collection is unbounded unless it has an End.
func PeriodicImpulse(p *model.Pipeline, instants source.Periodic, opts ...model.Option) model.PCollection[model.Timestamp] {
	return read[model.Timestamp](p, "PeriodicImpulse", instants, opts)
}
