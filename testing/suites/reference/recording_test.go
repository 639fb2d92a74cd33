package reference_test

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/suites/internal/reference"
	"github.com/millrace/millrace/transforms"
)

// An output is an element that a pipeline emitted.
type output struct {
	step   int
	key    int
	values []int
	meta   model.Meta
}

// A recording collects the output of a pipeline.
type recording struct {
	step    *int // the current input step
	outputs []output
	drops   []reference.Drop
}

// record records the elements of c.
func (r *recording) record(c model.PCollection[lists]) {
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[lists]) error {
		r.outputs = append(r.outputs, output{*r.step, e.Value.Key, slices.Sorted(slices.Values(e.Value.Value)), e.Meta})
		return nil
	}, model.WithRetractions())
}

// recordDrops records the dropped elements.
func (r *recording) recordDrops(late model.LateData[number]) {
	transforms.ForEachElement(late.Collection(), func(_ context.Context, e model.Element[model.LateElement[number]]) error {
		l := e.Value
		r.drops = append(r.drops, reference.Drop{
			Step: *r.step, Key: l.Value.Key, Value: l.Value.Value, At: l.Timestamp,
			Window: l.Window, Watermark: l.Watermark, Reason: l.Reason,
		})
		return nil
	})
}

// panes converts the recorded elements to [reference.Pane] values.
func (r *recording) panes() (panes []reference.Pane) {
	for _, o := range r.outputs {
		panes = append(panes, reference.Pane{Step: o.step, Key: o.key, Window: o.meta.Window, Pane: o.meta.Pane, At: o.meta.Timestamp, Values: o.values})
	}
	return panes
}
