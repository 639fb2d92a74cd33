package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
)

// CoGroup groups the values of two collections by key and window, and calls fn to emit results: PCollection[KV[K,
// A]], PCollection[KV[K, B]] -> PCollection[R]. The slices a and b are valid only during the call. One is empty if
// only the other collection has the key.
//
// Both collections must have the same windowing strategy. Fn is called for each pane. As in [GroupByKey], a
// Discarding pane contains only the values since the previous pane, so if fn pairs values, use Accumulating or
// Retracting panes, or a [Join].
//
// State: every value of both inputs, until the window expires.
func CoGroup[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(k K, a []A, b []B, emit func(R)), opts ...model.Option) model.PCollection[R] {
	return coGroup(a, b, "CoGroup", checkFunctionNotNil(fn == nil), &aggregation.CoGroupSpec[K, A, B, R]{Fire: fn}, model.Traits{}, opts)
}

// coGroup adds a CoGroup or join. It completes the spec, which must have either Fire or Join.
func coGroup[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], kind string, err error, spec *aggregation.CoGroupSpec[K, A, B, R], traits model.Traits, opts []model.Option) model.PCollection[R] {
	var outer [2]bool
	if spec.Join != nil {
		outer = spec.Join.JoinKind.Unmatched
	}
	var errK, errA, errB error
	spec.Hash, errK = hashOf[K]()
	spec.EncodeA, errA = coderForType(reflect.TypeFor[A](), "left value")
	spec.EncodeB, errB = coderForType(reflect.TypeFor[B](), "right value")
	err = errors.Join(err, errK, errA, errB, addTableStreamHint(a, b, requireSameWindows(a, b)), rejectSeparatelyMerged(a, b), checkGroupable(a, b),
		checkTransformsAfterSpread(*new(K), a, outer[1]), checkTransformsAfterSpread(*new(K), b, outer[0]))
	if err == nil {
		a, b = alignExpiry(a, b, kind, opts)
	}
	w := commonWindowing(a, b)
	inputs := inputList(conformWindowing(a, w), conformWindowing(b, w))
	traits.AwaitsWindows = true
	return model.Add1[R](a.Pipeline(), model.Definition{
		Kind:      kind,
		Class:     model.Exchange,
		TakesLate: true,
		Detail:    describeAggregation(inputs[0], false),
		Spec:      aggregation.NewCoGroup(spec),
		Inputs:    inputs,
		Windowing: windowingAfterGrouping(inputs[0]),
		Traits:    traits,
		Err:       err,
		Options:   opts,
	})
}

// addJoin adds a join. The result function receives nil for an absent value.
func addJoin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], name string, kind aggregation.JoinKind, fnIsNil bool, result func(K, *A, *B) R, opts []model.Option) model.PCollection[R] {
	join := &aggregation.JoinSpec[K, A, B, R]{JoinKind: kind, Result: result}
	opts, err := takeJoinPredicate(&join.Match, kind, isSaltedKey(*new(K)), opts)
	traits := model.Traits{Pairs: true, KeepsAll: kind.Pairs && kind.Unmatched[0], KeepsKeys: !kind.Pairs}
	return coGroup(a, b, name, errors.Join(checkJoin(a, fnIsNil), checkAntiJoinPanes(a, kind), err), &aggregation.CoGroupSpec[K, A, B, R]{Join: join}, traits, opts)
}

// addTableStreamHint adds a suggestion to an error from requireSameWindows if exactly one input is a table.
func addTableStreamHint(a, b model.Input, err error) error {
	if err == nil || isTable(windowingOf(a).Strategy) == isTable(windowingOf(b).Strategy) {
		return err
	}
	return fmt.Errorf("%w; or, to look up a table row for each element, use transforms.JoinAsOf with the table's input stream, or a side input", err)
}

// Join is a windowed inner join: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. Fn is called for
// each pair of values with the same key and window, and returns the result.
//
// Both collections must have the same windowing strategy. Pairs are emitted when the window has ended in both. For
// lookups in a small table without waiting, use [MapWith].
//
// With a Trigger or Lateness, a window may fire several panes. The panes must then be Accumulating, so that each pane
// repeats all pairs, or Retracting. Discarding panes are a construction error, because a pair whose values arrive in
// different panes would be lost. A trigger that may finish before the window ends is a construction error too.
//
// With Retracting panes, as for tables, a change retracts and emits only the results of the changed value. The other
// results keep their timestamps. An on-time or last pane, and any pane of a merging window, replaces all results.
//
// To pair only some values of a key, pass [On]. See docs/guide/joins.md for choosing a join and for the handling of late
// data.
//
// State: every value of both inputs, until the window expires, and with Retracting panes every result. A retracted
// value is released, so a join of two tables stores only their current rows and results.
func Join[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(K, A, B) R, opts ...model.Option) model.PCollection[R] {
	return addJoin(a, b, "Join", aggregation.JoinKind{Pairs: true}, fn == nil, func(k K, a *A, b *B) R { return fn(k, *a, *b) }, opts)
}

// checkJoin returns an error if a join would lose pairs or its function is nil.
func checkJoin(c model.Input, missing bool) error {
	return errors.Join(checkFunctionNotNil(missing), rejectDiscarding(c, "lose pairs whose values arrive in different panes"), rejectFinishingTrigger(c))
}

// rejectFinishingTrigger returns an error if the trigger of c's windows may finish before the window ends, because a
// pair whose second value arrives afterwards would be lost. A trigger that finishes at the end of the window is
// allowed: it loses only late values, which are counted as dropped.
func rejectFinishingTrigger(c model.Input) error {
	w := windowingOf(c)
	if w == nil || !w.Strategy.MayFinish || w.Strategy.Trigger == nil || !w.Strategy.Trigger.Finishes(0) {
		return nil
	}
	return fmt.Errorf("the trigger may finish before the window ends (%v, set at %v), which would lose pairs with a later value; wrap the trigger in triggers.Repeatedly", w.Strategy, w.Site)
}

// LeftJoin is the left outer form of [Join]: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. For an
// unmatched left value, fn is called with its found argument set to false. That result is emitted when the window ends,
// never in an early pane. If a matching right value arrives late, the late pane contains the pair instead. In the
// global window, as for a [Table], each pane reflects the values received so far.
//
// State: every value of both inputs, until the window expires.
func LeftJoin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(k K, a A, b B, found bool) R, opts ...model.Option) model.PCollection[R] {
	return addJoin(a, b, "LeftJoin", aggregation.JoinKind{Pairs: true, Unmatched: [2]bool{true, false}}, fn == nil, func(k K, a *A, b *B) R {
		if b == nil {
			return fn(k, *a, *new(B), false)
		}
		return fn(k, *a, *b, true)
	}, opts)
}

// Composite builds a composite transform by calling build(in). Its name, numbered if already in use, prefixes the
// names of the transforms inside. With [model.FormerName], those transforms restore the state saved under the former
// name.
func Composite[I model.Input, O any](name string, in I, build func(I) O, opts ...model.Option) (out O) {
	p := in.Pipeline()
	if name == "" {
		name = "Composite"
		p.Fail(model.UserSite(), name, errors.New("the name is empty; provide one to prefix the names of the transforms inside"))
	}
	p.InScope(p.ScopeName(name, opts), func() { out = build(in) })
	return out
}
