package aggregation

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
)

// A JoinKind specifies which results a join emits.
type JoinKind = tables.JoinKind

// A JoinSpec describes a join of the values that have the same key and window.
type JoinSpec[K comparable, A, B, O any] struct {
	// JoinKind is not embedded, because its methods would be compiled for each join.
	JoinKind JoinKind
	// Match reports whether two values form a pair. If it is nil, all do.
	Match func(k K, a A, b B) bool
	// Result returns the result of a pair or, if a or b is nil, of the other value alone.
	Result func(k K, a *A, b *B) O
	// failed is the function of [plan.FailedPairs], or nil.
	failed func(a A, b B) O
}

// judgePair applies the predicate of j.
func judgePair[K comparable, A, B, O any](j *JoinSpec[K, A, B, O], k K, a A, b B) (verdict tables.Verdict) {
	if j.failed != nil {
		defer recoverPairFailure(&verdict)
	}
	if j.Match(k, a, b) {
		return tables.PairMatches
	}
	return tables.PairDiffers
}

func recoverPairFailure(verdict *tables.Verdict) {
	switch recovered := recover().(type) {
	case nil:
	case usercode.Failure:
		*verdict = tables.PairFails
	default:
		panic(recovered)
	}
}

// withFailedPairs returns j with the function of the node's [plan.FailedPairs], if it has one.
func withFailedPairs[K comparable, A, B, O any](j *JoinSpec[K, A, B, O], n *model.Node) *JoinSpec[K, A, B, O] {
	annotated := *j
	annotated.failed, _ = plan.FailedPairsOf(n).(func(A, B) O)
	return &annotated
}

// fireJoin emits the results of a key that the given kind selects. It is a function, because a generic method would be
// compiled twice.
func fireJoin[K comparable, A, B, O any](j *JoinSpec[K, A, B, O], kind JoinKind, k K, as []A, bs []B, emit func(O)) {
	var matchedRight []bool // nil if all right values match alike
	if j.Match != nil && kind.Unmatched[1] {
		matchedRight = make([]bool, len(bs))
	}
	for i := range as {
		matched := j.Match == nil && len(bs) > 0
		for n := 0; n < len(bs) && (kind.Pairs || !matched || j.failed != nil); n++ {
			verdict := tables.PairMatches
			if j.Match != nil {
				verdict = judgePair(j, k, as[i], bs[n])
			}
			if verdict == tables.PairDiffers {
				continue
			}
			matched = matched || verdict == tables.PairMatches || !kind.Matched
			if matchedRight != nil {
				matchedRight[n] = true
			}
			if verdict == tables.PairFails {
				emit(j.failed(as[i], bs[n]))
			} else if kind.Pairs {
				emit(j.Result(k, &as[i], &bs[n]))
			}
		}
		if kind.EmitsAlone(0, matched) {
			emit(j.Result(k, &as[i], nil))
		}
	}
	for n := 0; n < len(bs) && kind.Unmatched[1] && (len(as) == 0 || matchedRight != nil); n++ {
		if matchedRight == nil || !matchedRight[n] {
			emit(j.Result(k, nil, &bs[n]))
		}
	}
}

// newJoiner returns the type-erased form of a join.
//
//go:noinline
func newJoiner[K comparable, A, B, O any](op *engine.Op, s *CoGroupSpec[K, A, B, O], j *JoinSpec[K, A, B, O], next engine.Emit[O]) *tables.Joiner {
	x := &tables.Joiner{
		JoinKind:   j.JoinKind,
		Sides:      [2]tables.ListType{op.ListType(s.EncodeA, tables.ElementAt[A]), op.ListType(s.EncodeB, tables.ElementAt[B])},
		Results:    op.ListType(nil, tables.ElementAt[O]),
		ResultList: reflect.TypeFor[[]O](),
		Emit:       engine.UntypedEmit(next),
		Lists: func(acc any) [2]any {
			both := acc.(*Both[A, B])
			return [2]any{&both.A, &both.B}
		},
		Compute: func(result, k any, values [2]any) {
			a, _ := values[0].(*A)
			b, _ := values[1].(*B)
			*result.(*O) = j.Result(*k.(*K), a, b)
		},
	}
	if j.Match != nil {
		x.Match = func(k any, values [2]any) tables.Verdict {
			return judgePair(j, *k.(*K), *values[0].(*A), *values[1].(*B))
		}
	}
	if j.failed != nil {
		x.ComputeFailed = func(result any, values [2]any) { *result.(*O) = j.failed(*values[0].(*A), *values[1].(*B)) }
	}
	return x
}

// mayDeferUnmatched reports whether the next pane of o must not contain values without a match, because the match may
// still arrive. It is false for the global window, whose panes represent the current rows of a table.
func (g *triggerOp) mayDeferUnmatched(o *openWindow) bool {
	return g.join != nil && g.join.Unmatched != [2]bool{} && o.window.End > g.watermark && o.window != model.GlobalWindow
}

// hasUnmatchedJoinValues reports whether an early pane of window o would contain outer join values that have no match
// yet. Such values are deferred.
func (g *triggerOp) hasUnmatchedJoinValues(k backend.Entry, o *openWindow) bool {
	if !o.hasAccumulator || !g.mayDeferUnmatched(o) {
		return false
	}
	g.enterWindow(k, o, o.window.MaxTimestamp())
	return g.join.HasUnmatched(g.groupOf(k, o))
}

// deferUnmatched fires an early pane of a window that has unmatched values. Without a predicate, such a window has no
// pairs, and emits nothing.
func (g *triggerOp) deferUnmatched(k backend.Entry, o *openWindow) {
	j := g.join
	if j.Match == nil || !j.Pairs {
		g.retractWithoutReplacement(k, o)
		return
	}
	outer, onTime := j.Unmatched, o.hasOnTimeElement
	j.Unmatched = [2]bool{}
	g.emitPane(k, o, false)
	j.Unmatched, o.newElements, o.hasOnTimeElement = outer, 1, onTime // the unmatched values are still pending
}

// retractWithoutReplacement retracts the panes that window o has emitted, without emitting a new pane.
func (g *triggerOp) retractWithoutReplacement(k backend.Entry, o *openWindow) {
	if len(o.panesToRetract) == 0 {
		return
	}
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	g.beginUpdate(model.MinTimestamp)
	g.retractPanes(o)
	g.endUpdate()
}
