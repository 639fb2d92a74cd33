package transforms

import (
	"errors"
	"iter"
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/transforms/patterns"
	"github.com/millrace/millrace/model"
)

// A Pattern describes the sequences of values that [MatchPattern] detects.
type Pattern[V any] struct {
	// Steps are the conditions that the values of a match must satisfy, in time order.
	Steps []Step[V]
	// Within is the longest time from the first value of a match to its last one.
	Within time.Duration
	// Overlapping starts a match at every value that satisfies the first step. Otherwise, the next match starts
	// after the last value of the previous one.
	Overlapping bool
	// Ties orders values with equal timestamps, as for [slices.SortFunc]. If it is nil or returns 0, they keep their
	// arrival order.
	Ties func(a, b V) int
}

// A Step is one condition in the sequence of a [Pattern]. It matches one value, unless Min or Max is set.
type Step[V any] struct {
	// Name identifies the step in the methods of [Match].
	Name string
	// Where reports whether v satisfies the step. The sofar argument holds the values matched by this and earlier
	// steps. A nil Where accepts every value. The result must depend only on the arguments. If Where rejects a value
	// without calling a method of sofar, the result may be reused for other partial matches, so test v first.
	Where func(v V, sofar Match[V]) bool
	// Next requires strict contiguity: each value of the step must directly follow the previously matched value.
	// Otherwise, non-matching values are skipped.
	Next bool
	// Min and Max bound the number of values that the step matches, greedily. If Max is 0, it matches exactly Min.
	// {Max: 1} is an optional step, and {Min: 1, Max: Unlimited} matches one or more.
	Min, Max int
	// Not negates the step: the match fails if a value that satisfies this step occurs between the values matched by the
	// surrounding steps. If no later step matches a value, the restriction lasts until the pattern's Within duration has
	// elapsed.
	Not bool
}

// Unlimited is the Max of a [Step] that matches any number of values.
const Unlimited = math.MaxInt

// A Match holds the values matched by the steps of a [Pattern]. It is valid only during the call that receives it.
//
// Its methods panic on an unknown step name.
type Match[V any] struct {
	// Timestamp is the timestamp of the value passed to Where, or of the result.
	Timestamp model.Timestamp
	values    *patterns.Values[V]
	path      *patterns.Path
}

// All iterates in order over the timestamps and values that a step matched.
func (m Match[V]) All(step string) iter.Seq2[model.Timestamp, V] {
	m.values.MatchRead = true
	i := m.values.Steps.IndexOf(step)
	return func(yield func(model.Timestamp, V) bool) {
		for _, r := range m.path.Taken {
			for n := r.From; r.Step == i && n < r.To; n++ {
				if !yield(m.values.State.TimestampOfValue(n), m.values.At(n)) {
					return
				}
			}
		}
	}
}

// Last returns the last value that a step matched, or the zero V if there is none.
func (m Match[V]) Last(step string) (v V) {
	m.values.MatchRead = true
	if n, ok := m.path.LastValueOfStep(m.values.Steps.IndexOf(step)); ok {
		return m.values.At(n)
	}
	return v
}

// Len returns the number of values that a step matched.
func (m Match[V]) Len(step string) int {
	m.values.MatchRead = true
	return m.path.ValueCountOfStep(m.values.Steps.IndexOf(step))
}

// Start returns the timestamp of the first value. If there is none yet, it returns m.Timestamp.
func (m Match[V]) Start() model.Timestamp {
	m.values.MatchRead = true
	if taken := m.path.Taken; len(taken) > 0 {
		return m.values.State.TimestampOfValue(taken[0].From)
	}
	return m.Timestamp
}

// End returns the timestamp of the last value. If there is none yet, it returns m.Timestamp.
func (m Match[V]) End() model.Timestamp {
	m.values.MatchRead = true
	if taken := m.path.Taken; len(taken) > 0 {
		return m.values.State.TimestampOfValue(taken[len(taken)-1].To - 1)
	}
	return m.Timestamp
}

// MatchPattern detects patterns in the values of each key, in event-time order (complex event processing):
// PCollection[KV[K, V]] -> PCollection[R]. Fn is called for each match and returns the result.
//
//	pattern := transforms.Pattern[Payment]{
//		Within: 10 * time.Minute,
//		Steps: []transforms.Step[Payment]{
//			{Name: "small", Where: func(p Payment, _ transforms.Match[Payment]) bool { return p.Cents < 100 }},
//			{Name: "confirmed", Not: true, Where: func(p Payment, _ transforms.Match[Payment]) bool { return p.Confirmed }},
//			{Name: "large", Where: func(p Payment, _ transforms.Match[Payment]) bool { return p.Cents > 50_000 }},
//		},
//	}
//	tried := transforms.MatchPattern(payments, pattern, func(card string, m transforms.Match[Payment]) Alert {
//		return Alert{card, m.Last("large")}
//	})
//
// A match starts at a value that satisfies the pattern's first step. Each later value is added to the match if it
// repeats the current step or satisfies the next step, and is skipped otherwise. A value that satisfies several steps
// is assigned to the earliest of those steps that still allows the pattern to complete. See docs/guide/sequences.md for
// diagrams.
//
// A result is emitted as soon as it is final, with the event time at which it became final. If the pattern accepts no
// further values, that time is the timestamp of the match's last value. If the pattern ends in a negated or repeated
// step, the match is final when the watermark passes the timestamp of its first value plus Within.
//
// Values may arrive out of order, because each waits for the watermark. A late value is dropped and counted, or sent
// to a [model.LateData].
//
// The input must be in the global window, without retractions. Apply windows downstream.
//
// State: per key, the values ahead of the watermark, and all values since the start of the oldest partial match, for
// at most Within. If adjacent steps accept the same values, a match may have many alternatives, each of which uses
// memory.
func MatchPattern[K comparable, V, R any](c model.PCollection[model.KV[K, V]], pattern Pattern[V], fn func(K, Match[V]) R, opts ...model.Option) model.PCollection[R] {
	_, err := coderForType(reflect.TypeFor[V](), "value")
	steps := patterns.NewSteps(pattern.Within, pattern.Overlapping)
	var predicates []func(V, Match[V]) bool
	impl := &patterns.Operator[K, V, R]{Steps: steps, Ties: pattern.Ties}
	impl.Satisfies = func(step int, v *V, at model.Timestamp, values *patterns.Values[V], path *patterns.Path) bool {
		return predicates[step] == nil || predicates[step](*v, Match[V]{at, values, path})
	}
	impl.Result = func(k *K, at model.Timestamp, values *patterns.Values[V], path *patterns.Path) R {
		return fn(*k, Match[V]{at, values, path})
	}
	for _, s := range pattern.Steps {
		steps.Add(s.Name, s.Min, s.Max, s.Next, s.Not)
		predicates = append(predicates, s.Where)
	}
	return addKeyed(c, impl, model.Definition{
		Kind:      "MatchPattern",
		Windowing: preservedWindowing(c),
		Traits:    model.Traits{AwaitsTime: true},
		Err:       errors.Join(checkFunctionNotNil(fn == nil), checkDuration("Within", pattern.Within), steps.Check(), err, requireUnwindowed(c, "a match")),
		Options:   opts,
	})
}
