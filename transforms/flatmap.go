package transforms

import (
	"iter"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// FlatMap replaces each element with the zero or more values that fn yields: PCollection[T] -> PCollection[U].
// Timestamps and windows are preserved.
//
// Fn returns an iterator, so an element's outputs need not all be in memory. Wrap a function that returns a slice in
// slices.Values:
//
//	words := transforms.FlatMap(lines, strings.FieldsSeq)
//	words := transforms.FlatMap(lines, func(l string) iter.Seq[string] { return slices.Values(strings.Fields(l)) })
//
// State: none.
func FlatMap[T, U any](c model.PCollection[T], fn func(T) iter.Seq[U], opts ...model.Option) model.PCollection[U] {
	return addElementwise(c, "FlatMap", model.Traits{}, fn == nil, func(op *engine.Op, next engine.Emit[U]) engine.Emit[T] {
		var u U
		next = engine.CollectOutput(op, next)
		return engine.AcceptBatches(op, func(m *model.Meta, v *T) {
			op.Enter(m, v)
			for u = range fn(*v) {
				next(m, &u)
				if op.Failed() {
					return
				}
				op.Enter(m, v)
			}
		})
	}, withRecordedFunction(fn, opts))
}
