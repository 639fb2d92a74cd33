package transforms

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Filter keeps the elements for which keep returns true: PCollection[T] -> PCollection[T].
//
// Use [Partition] to get the other elements too. For large structs, [FilterMap] is faster.
//
// State: none.
func Filter[T any](c model.PCollection[T], keep func(T) bool, opts ...model.Option) model.PCollection[T] {
	return addElementwise(c, "Filter", model.Traits{KeepsKeys: true}, keep == nil, func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
		var kept []T // copied, because subslices between dropped elements would make short batches
		var batch engine.Elements
		op.OnBatch(func(in *engine.Elements) {
			if kept == nil {
				kept = make([]T, engine.MaxBatchLen)
				batch.Values, batch.Times = kept, make([]model.Timestamp, engine.MaxBatchLen)
			}
			vs, n := in.Values.([]T)[:len(in.Times)], 0
			batch.Times = batch.Times[:engine.MaxBatchLen]
			op.EnterBatch(in)
			for i := range vs {
				if in.At = i; keep(vs[i]) {
					kept[n], batch.Times[n] = vs[i], in.Times[i]
					n++
				}
			}
			if batch.Meta, batch.Times = in.Meta, batch.Times[:n]; n > 0 && !op.EmitBatch(&batch) {
				for i := range n {
					next(op.EnterAt(&batch, i), &kept[i])
				}
			}
			clear(kept[:n]) // release references for the garbage collector
		})
		return func(m *model.Meta, v *T) {
			op.Enter(m, v)
			if keep(*v) {
				next(m, v)
			}
		}
	}, withRecordedFunction(keep, opts))
}
