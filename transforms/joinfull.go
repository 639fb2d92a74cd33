package transforms

import (
	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
)

// FullJoin is the full outer form of [Join]: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. The inA
// and inB arguments of fn report which values are present. As in [LeftJoin], unmatched results are emitted when the
// window ends, never in an early pane.
//
// State: every value of both inputs, until the window expires.
func FullJoin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(k K, a A, b B, inA, inB bool) R, opts ...model.Option) model.PCollection[R] {
	return addJoin(a, b, "FullJoin", aggregation.JoinKind{Pairs: true, Unmatched: [2]bool{true, true}}, fn == nil, func(k K, a *A, b *B) R {
		switch {
		case a == nil:
			return fn(k, *new(A), *b, false, true)
		case b == nil:
			return fn(k, *a, *new(B), true, false)
		}
		return fn(k, *a, *b, true, true)
	}, opts)
}
