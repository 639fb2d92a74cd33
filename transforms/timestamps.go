package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
)

// WithTimestamps sets each element's event time to the result of fn: PCollection[T] -> PCollection[T].
// [model.TimestampOf] converts a [time.Time]. Apply it upstream of [Window], because elements that are already
// windowed keep their windows.
//
// The watermark is still the source's, so an element is late if its new timestamp is before it. For a watermark
// derived from the elements, use source.WithEventTime.
//
// State: none.
func WithTimestamps[T any](c model.PCollection[T], fn func(T) model.Timestamp, opts ...model.Option) model.PCollection[T] {
	units := new(timestats.UnitChecker)
	d := model.Definition{
		Kind:    "WithTimestamps",
		Class:   model.Fused,
		Inputs:  inputList(c),
		Err:     checkFunctionNotNil(fn == nil),
		Traits:  model.Traits{KeepsAll: true, KeepsKeys: true, Retimes: true},
		Options: withRecordedFunction(fn, opts),
		Spec: singleOutputFusedSpec[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
			var out model.Meta
			check := newTimeUnitChecker(op, units)
			var batch engine.Elements
			op.OnBatch(func(in *engine.Elements) {
				vs := in.Values.([]T)[:len(in.Times)]
				batch.Meta, batch.Values, batch.Times = in.Meta, in.Values, batch.Times[:0]
				op.EnterBatch(in)
				for in.At = range vs {
					t := fn(vs[in.At])
					if !timestats.IsPlausible(t) {
						check(t)
					}
					op.ObserveTimestamp(t)
					batch.Times = append(batch.Times, t)
				}
				if !op.EmitBatch(&batch) {
					for i := range vs {
						next(op.EnterAt(&batch, i), &vs[i])
					}
				}
			})
			return func(m *model.Meta, v *T) {
				op.Enter(m, v)
				t := fn(*v)
				if !timestats.IsPlausible(t) {
					check(t)
				}
				op.ObserveTimestamp(t)
				out = *m
				out.Timestamp = t
				next(&out, v)
			}
		}),
	}
	if col := c.Collection(); col != nil && normalizeStrategy(col.Windowing.Strategy).Windows != nil {
		d.Inputs = inputList(conformWindowing(c, col.Windowing.Carried())) // assign windows by the old timestamps first
	}
	return model.Add1[T](c.Pipeline(), d)
}

// newTimeUnitChecker returns a function to be called with implausible event times. The function logs a warning if those
// times appear to have been computed in the wrong unit, such as seconds instead of milliseconds.
//
//go:noinline
func newTimeUnitChecker(op *engine.Op, units *timestats.UnitChecker) func(model.Timestamp) {
	seen := timestats.EmptyRange()
	return func(t model.Timestamp) {
		if t > model.MinTimestamp && t < model.EndOfGlobalWindow {
			seen.Add(t)
			units.Check(op.Context(), seen, "transform", op.Node.Name)
		}
	}
}
