package transforms

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/intervaljoin"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// Within is the interval of an interval join. A left element with timestamp t matches a right element whose timestamp
// is in [t-Before, t+After]. The zero value requires equal timestamps. One bound may be negative: {Before:
// -time.Minute, After: time.Hour} requires the right element to be at least a minute after the left element.
type Within struct {
	Before, After time.Duration
}

func (w Within) check() error {
	if w.After < -w.Before {
		return fmt.Errorf("empty join interval, Before: %v and After: %v; their sum must not be negative", w.Before, w.After)
	}
	return nil
}

// JoinWithin is an interval join: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. Fn is called for each
// pair of values that have the same key and whose timestamps satisfy the given [Within] interval, and returns the
// result.
//
// A pair is emitted as soon as both elements have arrived, with the later of their timestamps. Elements may arrive
// out of order. Late elements are dropped and counted.
//
// Both collections must be in the global window. Apply windows downstream.
//
// State: each left element until the watermark passes its timestamp plus After, and each right element until the
// watermark passes its timestamp plus Before. Cleanup may lag by (Before+After)/2 or one second, whichever is longer,
// and by more if the watermark was lagging. With a state directory, the state may exceed memory.
func JoinWithin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], within Within, fn func(K, A, B) R, opts ...model.Option) model.PCollection[R] {
	hash, err := hashOf[K]()
	d := timeJoinDefinition[K, A, B](a, b, "JoinWithin", errors.Join(checkFunctionNotNil(fn == nil), within.check(), err), opts)
	spec := intervaljoin.NewIntervalJoin(&intervaljoin.IntervalJoinSpec[K, A, B, R]{Hash: hash, Before: within.Before, After: within.After, Pair: fn})
	d.Spec, spec.Late = spec, engine.DropsBehindWatermark
	return model.Add1[R](a.Pipeline(), d)
}

// LeftJoinWithin is the left outer form of [JoinWithin]: PCollection[KV[K, A]], PCollection[KV[K, B]] ->
// PCollection[R].
//
// For an unmatched left element, fn is called with its found argument set to false once the watermark passes the end of
// the element's interval. The result's timestamp is the end of that interval, or the element's timestamp if that is
// later.
//
// State: each left element until the watermark passes its timestamp plus After, and each right element until the
// watermark passes its timestamp plus Before. With a state directory, idle keys may spill to disk.
func LeftJoinWithin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], within Within, fn func(k K, a A, b B, found bool) R, opts ...model.Option) model.PCollection[R] {
	return joinByTime(a, b, "LeftJoinWithin", errors.Join(checkFunctionNotNil(fn == nil), within.check()), newJoinWithin[A, B](within, false),
		func(k K, a A, b B, _, found bool) R { return fn(k, a, b, found) }, opts)
}

// FullJoinWithin is the full outer form of [JoinWithin]: PCollection[KV[K, A]], PCollection[KV[K, B]] ->
// PCollection[R]. The inA and inB arguments of fn report which values are present.
//
// An unmatched element is emitted once the watermark passes the end of its interval, which is its timestamp plus After
// for a left element, and its timestamp plus Before for a right element. The result's timestamp is the end of that
// interval, or the element's timestamp if that is later.
//
// State: each left element until the watermark passes its timestamp plus After, and each right element until the
// watermark passes its timestamp plus Before.
func FullJoinWithin[K comparable, A, B, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], within Within, fn func(k K, a A, b B, inA, inB bool) R, opts ...model.Option) model.PCollection[R] {
	return joinByTime(a, b, "FullJoinWithin", errors.Join(checkFunctionNotNil(fn == nil), within.check()), newJoinWithin[A, B](within, true), fn, opts)
}

// joinWithin is the timeJoin of LeftJoinWithin and FullJoinWithin. JoinWithin needs no timers, so it has
// an operator of its own ([intervaljoin.IntervalJoinSpec]).
type joinWithin[A, B any] struct {
	Within
	lefts  intervalJoinSide[A]
	rights intervalJoinSide[B]
}

func newJoinWithin[A, B any](w Within, full bool) *joinWithin[A, B] {
	return &joinWithin[A, B]{w, newIntervalJoinSide[A]("left", w.After, true), newIntervalJoinSide[B]("right", w.Before, full)}
}

func (j *joinWithin[A, B]) Cells() []state.Cell {
	return append(j.lefts.cells(), j.rights.cells()...)
}

func (j *joinWithin[A, B]) processLeft(s state.Scope, at, watermark model.Timestamp, a A, emit emitJoined[A, B]) bool {
	if at < watermark {
		return false
	}
	from, to := at.Add(-j.Before), at.Add(j.After)+1
	j.rights.markMatched(s, from, to)
	matched := false
	for t, b := range j.rights.elements.Range(s, from, to) {
		matched = true
		emit(max(at, t), a, b, true, true)
	}
	j.lefts.add(s, at, a, matched)
	return true
}

func (j *joinWithin[A, B]) processRight(s state.Scope, at, watermark model.Timestamp, b B, _ bool, emit emitJoined[A, B]) bool {
	if at < watermark {
		return false
	}
	from, to := at.Add(-j.After), at.Add(j.Before)+1
	j.lefts.markMatched(s, from, to)
	matched := false
	for t, a := range j.lefts.elements.Range(s, from, to) {
		matched = true
		emit(max(at, t), a, b, true, true)
	}
	j.rights.add(s, at, b, matched)
	return true
}

func (j *joinWithin[A, B]) onTimer(s state.Scope, timer string, at, _ model.Timestamp, emit emitJoined[A, B]) {
	switch {
	case state.Expiry(s) < model.EndOfGlobalWindow: // the input has ended: nothing more can match
		j.onInputEnd(s, at, emit)
	case timer == j.lefts.cleanupTimer.Name():
		j.releaseLeftElements(s, at.Add(-j.After), at, emit)
		j.lefts.resetTimer(s)
	default:
		j.releaseRightElements(s, at.Add(-j.Before), at, emit)
		j.rights.resetTimer(s)
	}
}

// releaseLeftElements removes the left elements that are older than the first timestamp argument, and emits any of them
// that are unmatched. The second timestamp argument is the time of the timer that fired.
func (j *joinWithin[A, B]) releaseLeftElements(s state.Scope, before, now model.Timestamp, emit emitJoined[A, B]) {
	var zero B
	for at, a := range j.lefts.unmatched.Range(s, model.MinTimestamp, before) {
		emit(j.lefts.unmatchedOutputTimestamp(at, now), a, zero, true, false)
	}
	j.lefts.removeBefore(s, before)
}

// releaseRightElements is releaseLeftElements for the right elements.
func (j *joinWithin[A, B]) releaseRightElements(s state.Scope, before, now model.Timestamp, emit emitJoined[A, B]) {
	if j.rights.outer {
		var zero A
		for at, b := range j.rights.unmatched.Range(s, model.MinTimestamp, before) {
			emit(j.rights.unmatchedOutputTimestamp(at, now), zero, b, false, true)
		}
	}
	j.rights.removeBefore(s, before)
}

func (j *joinWithin[A, B]) onInputEnd(s state.Scope, at model.Timestamp, emit emitJoined[A, B]) {
	const all = model.MaxTimestamp + 1 // timestamps may exceed the end of the global window
	j.releaseLeftElements(s, all, at, emit)
	j.releaseRightElements(s, all, at, emit)
	j.lefts.cleanupTimer.Clear(s)
	j.rights.cleanupTimer.Clear(s)
}
