package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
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
	return coGroup(a, b, joinConfig{kind: "CoGroup"}, checkFunctionNotNil(fn == nil), fn, opts)
}

// A joinConfig describes the transform that calls coGroup.
type joinConfig struct {
	kind   string
	isJoin bool    // the transform is a join, which pairs the two inputs' values by key
	outer  [2]bool // per input, whether unmatched values produce results
}

func coGroup[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], config joinConfig, err error, fn func(k K, a []A, b []B, emit func(R)), opts []model.Option) model.PCollection[R] {
	hash, errK := hashOf[K]()
	encodeA, errA := coderForType(reflect.TypeFor[A](), "left value")
	encodeB, errB := coderForType(reflect.TypeFor[B](), "right value")
	err = errors.Join(err, errK, errA, errB, addTableStreamHint(a, b, requireSameWindows(a, b)), rejectSeparatelyMerged(a, b), checkGroupable(a, b),
		checkTransformsAfterSpread(*new(K), a, config.outer[1]), checkTransformsAfterSpread(*new(K), b, config.outer[0]))
	if err == nil {
		a, b = alignExpiry(a, b, config.kind, opts)
	}
	w := commonWindowing(a, b)
	inputs := inputList(conformWindowing(a, w), conformWindowing(b, w))
	return model.Add1[R](a.Pipeline(), model.Definition{
		Kind:      config.kind,
		Class:     model.Exchange,
		TakesLate: true,
		Detail:    describeAggregation(inputs[0], false),
		Spec:      engine.NewCoGroup(&engine.CoGroupSpec[K, A, B, R]{Hash: hash, EncodeA: encodeA, EncodeB: encodeB, Fire: fn, Outer: config.outer}),
		Inputs:    inputs,
		Windowing: windowingAfterGrouping(inputs[0]),
		Traits:    model.Traits{KeepsAll: config.outer[0], AwaitsWindows: true, Pairs: config.isJoin},
		Err:       err,
		Options:   opts,
	})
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
// See docs/guide/joins.md for choosing a join and for the handling of late data.
//
// State: every value of both inputs, until the window expires. A retracted value is released immediately, so a join
// of two tables stores only their current rows.
func Join[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], fn func(K, A, B) R, opts ...model.Option) model.PCollection[R] {
	return coGroup(a, b, joinConfig{kind: "Join", isJoin: true}, checkJoin(a, fn == nil), func(k K, as []A, bs []B, emit func(R)) {
		for _, x := range as {
			for _, y := range bs {
				emit(fn(k, x, y))
			}
		}
	}, opts)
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
	return coGroup(a, b, joinConfig{kind: "LeftJoin", isJoin: true, outer: [2]bool{true, false}}, checkJoin(a, fn == nil), func(k K, as []A, bs []B, emit func(R)) {
		for _, x := range as {
			for _, y := range bs {
				emit(fn(k, x, y, true))
			}
			if len(bs) == 0 {
				var zero B
				emit(fn(k, x, zero, false))
			}
		}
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
