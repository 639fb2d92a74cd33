package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// FilterMap combines [Filter] and [Map] without copying elements: PCollection[T] -> PCollection[U]. Fn reads *v, writes
// its result to *out, and reports whether to keep the result. Use FilterMap for large structs, because Filter and Map
// copy each element when they call their function, and Map also copies the result.
//
// When fn is called, *out is not zeroed: it may hold the result of any earlier call. Fn must not change *v, and must
// not retain either pointer after the call.
//
// State: none.
func FilterMap[T, U any](c model.PCollection[T], fn func(v *T, out *U) (keep bool), opts ...model.Option) model.PCollection[U] {
	return addElementwise(c, "FilterMap", model.Traits{}, fn == nil, func(op *engine.Op, next engine.Emit[U]) engine.Emit[T] {
		fn := fn
		if op.WithholdsFailures() {
			mayFail := fn
			fn = func(v *T, out *U) bool {
				defer op.WithholdFailure()
				return mayFail(v, out)
			}
		}

		var results []U
		var from [engine.MaxBatchLen]uint8 // the index of the element that each result comes from
		var batch engine.Elements
		mapper := plan.NewBatchMapper(op.Node)
		op.OnBatch(func(in *engine.Elements) {
			if results == nil {
				results = make([]U, engine.MaxBatchLen)
				batch.Values, batch.Times = results, make([]model.Timestamp, engine.MaxBatchLen)
			}
			vs, n := in.Values.([]T)[:len(in.Times)], 0 // use few variables: Go reloads each after a call to fn
			batch.Times = batch.Times[:engine.MaxBatchLen]
			op.EnterBatch(in)
			if mapper != nil {
				if kept, done := mapBatch(mapper, in, &batch, from[:]); done {
					vs, n = nil, kept
				}
			}
			for i := range vs {
				if in.At = i; fn(&vs[i], &results[n]) {
					batch.Times[n], from[n] = in.Times[i], uint8(i)
					n++
				}
			}
			if batch.Meta, batch.Times = in.Meta, batch.Times[:n]; n > 0 && !op.EmitBatch(&batch) {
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

// mapBatch applies a mapper to a batch, and gives each result in out the timestamp of its element.
//
//go:noinline
func mapBatch(mapper plan.BatchMapper, in, out *engine.Elements, from []uint8) (kept int, done bool) {
	kept, done = mapper(in.Values, len(in.Times), out.Values, from)
	for i := range kept {
		out.Times[i] = in.Times[from[i]]
	}
	return kept, done
}
