package transforms

import "github.com/millrace/millrace/model"

// FullJoin is the full outer form of [Join]: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. The inA
// and inB arguments of fn report which values are present. As in [LeftJoin], unmatched results are emitted when the
// window ends, never in an early pane.
//
// State: every value of both inputs, until the window expires.
func FullJoin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(k K, a A, b B, inA, inB bool) R, opts ...model.Option) model.PCollection[R] {
	return coGroup(a, b, joinConfig{kind: "FullJoin", isJoin: true, outer: [2]bool{true, true}}, checkJoin(a, fn == nil), func(k K, as []A, bs []B, emit func(R)) {
		var noA A
		var noB B
		for _, x := range as {
			for _, y := range bs {
				emit(fn(k, x, y, true, true))
			}
			if len(bs) == 0 {
				emit(fn(k, x, noB, true, false))
			}
		}
		if len(as) == 0 {
			for _, y := range bs {
				emit(fn(k, noA, y, false, true))
			}
		}
	}, opts)
}
