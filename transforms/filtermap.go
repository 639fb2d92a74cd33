package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// FilterMap is [Filter] and [Map] in one, without copies: PCollection[T] -> PCollection[U].
// Fn reads *v, writes its result to *out, and reports whether to keep it. Use it for large
// structs: a Filter copies each element into its function, and a Map copies the result, too.
//
// *out holds an earlier result, not always the last one, until fn overwrites it. Fn must not
// change *v, and must not keep v or out after the call.
//
// State: none.
func FilterMap[T, U any](c model.PCollection[T], fn func(v *T, out *U) (keep bool), opts ...model.Option) model.PCollection[U] {
	return addElementwise(c, "FilterMap", model.Traits{}, fn == nil, func(op *engine.Op, next engine.Emit[U]) engine.Emit[T] {
		var results []U
		var from [engine.MaxBatchLen]uint8 // the index of the element that each result comes from
		var run engine.Elements
		op.OnBatch(func(in *engine.Elements) {
			if results == nil {
				results = make([]U, engine.MaxBatchLen)
				run.Values, run.Times = results, make([]model.Timestamp, engine.MaxBatchLen)
			}
			vs, n := in.Values.([]T)[:len(in.Times)], 0 // use few variables: Go reloads each after a call to fn
			run.Times = run.Times[:engine.MaxBatchLen]
			op.EnterBatch(in)
			for i := range vs {
				if in.At = i; fn(&vs[i], &results[n]) {
					run.Times[n], from[n] = in.Times[i], uint8(i)
					n++
				}
			}
			if run.Meta, run.Times = in.Meta, run.Times[:n]; n > 0 && !op.EmitBatch(&run) {
				for i := range n {
					next(op.EnterAt(in, int(from[i])), &results[i])
				}
			}
		})
		out := new(U)
		return func(m *model.Meta, v *T) {
			op.Enter(m, v)
			if fn(v, out) {
				next(m, out)
			}
		}
	}, withRecordedFunction(fn, opts))
}
