package engine

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A JoinKind specifies which results a join emits.
type JoinKind struct {
	// Pairs is set if each pair of matching values has a result.
	Pairs bool
	// Matched is set if each left value that has a match has one result, as in a semi join.
	Matched bool
	// Unmatched specifies, for each side, whether a value without a match has a result. Such results are delayed until
	// the end of the window.
	Unmatched [2]bool
}

// emitsAlone reports whether a value of the given side has a result without a partner.
func (k JoinKind) emitsAlone(side int, matched bool) bool {
	if matched {
		return k.Matched && side == 0
	}
	return k.Unmatched[side]
}

// NeedsWholeKeys reports whether the join would give wrong results if the values of a key were divided among tasks.
func (k JoinKind) NeedsWholeKeys(hasPredicate bool) bool {
	return k.Matched || hasPredicate && k.Unmatched != [2]bool{}
}

// CanSpreadKeys reports whether n is a join whose hot keys can be divided among tasks.
func CanSpreadKeys(n *model.Node) bool { return n.Traits.Pairs && !exchangeOf(n).needsWholeKeys }

// A JoinSpec describes a join of the values that have the same key and window.
type JoinSpec[K comparable, A, B, O any] struct {
	JoinKind
	// Match reports whether two values form a pair. If it is nil, all do.
	Match func(k K, a A, b B) bool
	// Result returns the result of a pair or, if a or b is nil, of the other value alone.
	Result func(k K, a *A, b *B) O
	// failed is the function of [plan.FailedPairs], or nil.
	failed func(a A, b B) O
}

// A pairVerdict is the outcome of a join's predicate for two values.
type pairVerdict uint8

const (
	pairDiffers pairVerdict = iota
	pairMatches
	// A pair that fails has a result of its own. Neither value is unmatched, but a semi join needs another match.
	pairFails
)

// judgePair applies the predicate of j.
func judgePair[K comparable, A, B, O any](j *JoinSpec[K, A, B, O], k K, a A, b B) (verdict pairVerdict) {
	if j.failed != nil {
		defer recoverPairFailure(&verdict)
	}
	if j.Match(k, a, b) {
		return pairMatches
	}
	return pairDiffers
}

func recoverPairFailure(verdict *pairVerdict) {
	switch recovered := recover().(type) {
	case nil:
	case usercode.Failure:
		*verdict = pairFails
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
			verdict := pairMatches
			if j.Match != nil {
				verdict = judgePair(j, k, as[i], bs[n])
			}
			if verdict == pairDiffers {
				continue
			}
			matched = matched || verdict == pairMatches || !kind.Matched
			if matchedRight != nil {
				matchedRight[n] = true
			}
			if verdict == pairFails {
				emit(j.failed(as[i], bs[n]))
			} else if kind.Pairs {
				emit(j.Result(k, &as[i], &bs[n]))
			}
		}
		if kind.emitsAlone(0, matched) {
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
func newJoiner[K comparable, A, B, O any](j *JoinSpec[K, A, B, O], next Emit[O]) *joiner {
	x := &joiner{
		JoinKind: j.JoinKind,
		sides:    [2]listType{{at: elementAt[A]}, {at: elementAt[B]}},
		results:  listType{at: elementAt[O]},
		emit:     untypedEmit(next),
		lists: func(acc any) [2]any {
			both := acc.(*Both[A, B])
			return [2]any{&both.A, &both.B}
		},
		compute: func(result, k any, values [2]any) {
			a, _ := values[0].(*A)
			b, _ := values[1].(*B)
			*result.(*O) = j.Result(*k.(*K), a, b)
		},
	}
	if j.Match != nil {
		x.match = func(k any, values [2]any) pairVerdict { return judgePair(j, *k.(*K), *values[0].(*A), *values[1].(*B)) }
	}
	if j.failed != nil {
		x.computeFailed = func(result any, values [2]any) { *result.(*O) = j.failed(*values[0].(*A), *values[1].(*B)) }
	}
	return x
}

// A joiner gives triggerOp access to the values and functions of a join. Values, keys and results are pointers.
type joiner struct {
	JoinKind
	g       *triggerOp
	sides   [2]listType
	results listType
	lists   func(acc any) [2]any
	match   func(k any, values [2]any) pairVerdict // nil if all pairs match
	compute func(result, k any, values [2]any)
	emit    probe

	computeFailed func(result any, values [2]any) // nil if an error of match fails the task

	// The scratch space of joinIndex.
	stale, fresh []int32 // the cells to retract and to emit
}

// attach connects j to r, the Receiver of its join.
//
//go:noinline
func (j *joiner) attach(r Receiver, left, right *coder.Untyped) {
	g, ok := r.(*triggerOp)
	if !ok {
		return
	}
	j.g, g.join = g, j
	j.sides[0].op, j.sides[1].op, j.results.op = g.op, g.op, g.op
	j.sides[0].coder, j.sides[1].coder = left, right
	if g.paneCoder != nil && g.windows.mergingFn == nil {
		j.results.coder, _ = coder.ForType(g.paneCoder.Type().Elem()) // cannot fail, because the list has a coder
		g.newIndex = j.newIndex
	}
}

// mayDeferUnmatched reports whether the next pane of o must not contain values without a match, because the match may
// still arrive. It is false for the global window, whose panes represent the current rows of a table.
func (j *joiner) mayDeferUnmatched(o *openWindow) bool {
	return j.Unmatched != [2]bool{} && o.window.End > j.g.watermark && o.window != model.GlobalWindow
}

// hasUnmatchedJoinValues reports whether an early pane of window o would contain outer join values that have no match
// yet. Such values are deferred.
func (g *triggerOp) hasUnmatchedJoinValues(k backend.Entry, o *openWindow) bool {
	j := g.join
	if j == nil || !o.hasAccumulator || !j.mayDeferUnmatched(o) {
		return false
	}
	g.currentFiringKey, g.meta = firingKey{g.keys.Keys, k}, model.Meta{Timestamp: o.window.MaxTimestamp(), Window: o.window}
	g.op.Enter(&g.meta, &g.currentFiringKey)
	lists, key := j.lists(g.accs.Value(o.acc)), g.keys.Keys.Key(k)
	var pair [2]any
	for side, isOuter := range j.Unmatched {
		other := 1 - side
		for i := 0; isOuter && j.sides[side].at(lists[side], i) != nil; i++ {
			pair[side] = j.sides[side].at(lists[side], i)
			for n := 0; ; n++ {
				if pair[other] = j.sides[other].at(lists[other], n); pair[other] == nil {
					return true
				}
				if j.match == nil || j.match(key, pair) != pairDiffers {
					break
				}
			}
			isOuter = j.match != nil // without a predicate, one value stands for all
		}
	}
	return false
}

// deferUnmatched fires an early pane of a window that has unmatched values. Without a predicate, such a window has no
// pairs, and emits nothing.
func (g *triggerOp) deferUnmatched(k backend.Entry, o *openWindow) {
	j := g.join
	if j.match == nil || !j.Pairs {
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
	if !g.windowsShareAtomicUpdate {
		g.op.task.beginUpdate(model.MinTimestamp)
	}
	g.retractPanes(o)
	if !g.windowsShareAtomicUpdate {
		g.op.task.endUpdate()
	}
}
