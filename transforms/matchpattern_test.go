package transforms_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A thief tests a stolen card with a small amount first, whereas the real owner confirms unusual payments.
func ExampleMatchPattern() {
	type payment struct {
		Cents     int
		Confirmed bool
	}
	var p model.Pipeline
	pay := func(card string, cents int) model.KV[string, payment] { return model.KVOf(card, payment{Cents: cents}) }
	payments := streamtest.NewStream[model.KV[string, payment]](&p).
		Add(0*minute, pay("ann's", 50), pay("bob's", 50), pay("cid's", 50)).
		Add(8*minute, pay("ann's", 90_000), pay("bob's", 90_000)).
		Add(5*minute, pay("ann's", 2_000), model.KVOf("bob's", payment{50, true})).
		Add(30*minute, pay("cid's", 90_000)).
		End()

	type match = transforms.Match[payment]
	tried := transforms.Pattern[payment]{
		Within: 10 * time.Minute,
		Steps: []transforms.Step[payment]{
			{Name: "small", Where: func(p payment, _ match) bool { return p.Cents < 100 && !p.Confirmed }},
			{Name: "confirmed", Where: func(p payment, _ match) bool { return p.Confirmed }, Not: true},
			{Name: "large", Where: func(p payment, sofar match) bool { return p.Cents > 1000*sofar.Last("small").Cents }},
		},
	}
	printAll(transforms.MatchPattern(payments, tried, func(card string, m match) string {
		return fmt.Sprintf("%s card: %d cents, and %d after %v", card, m.Last("small").Cents, m.Last("large").Cents, m.End().Sub(m.Start()))
	}))
	// Output:
	// ann's card: 50 cents, and 90000 after 8m0s
}

// A price falls at least twice in a row, and then rises again. The pattern's conditions can read the lowest price
// matched so far.
func ExamplePattern() {
	var p model.Pipeline
	prices := streamtest.NewStream[model.KV[string, int]](&p)
	for i, price := range []int{12, 17, 15, 11, 14, 16, 13, 15} {
		prices.Add(model.Timestamp(i)*minute, model.KVOf("tea", price))
	}

	type match = transforms.Match[int]
	dip := transforms.Pattern[int]{
		Within: time.Hour,
		Steps: []transforms.Step[int]{
			{Name: "top"},
			{Name: "down", Next: true, Min: 2, Max: transforms.Unlimited, Where: func(price int, sofar match) bool {
				if sofar.Len("down") == 0 {
					return price < sofar.Last("top")
				}
				return price < sofar.Last("down")
			}},
			{Name: "up", Next: true, Min: 1, Max: transforms.Unlimited, Where: func(price int, sofar match) bool {
				return price > max(sofar.Last("down"), sofar.Last("up"))
			}},
		},
	}
	printAll(transforms.MatchPattern(prices.End(), dip, func(what string, m match) string {
		return fmt.Sprintf("%s: from %d down to %d, and up to %d", what, m.Last("top"), m.Last("down"), m.Last("up"))
	}))
	// Output:
	// tea: from 17 down to 11, and up to 16
}

// This example finds orders that are not paid within an hour.
func ExampleStep() {
	var p model.Pipeline
	events := streamtest.NewStream[model.KV[string, string]](&p).
		Add(0*minute, model.KVOf("order 1", "ordered"), model.KVOf("order 2", "ordered")).
		Add(50*minute, model.KVOf("order 1", "paid")).
		Add(70*minute, model.KVOf("order 2", "paid")).
		End()

	type match = transforms.Match[string]
	unpaid := transforms.Pattern[string]{
		Within: time.Hour,
		Steps: []transforms.Step[string]{
			{Name: "ordered", Where: func(event string, _ match) bool { return event == "ordered" }},
			{Name: "paid", Where: func(event string, _ match) bool { return event == "paid" }, Not: true},
		},
	}
	printAll(transforms.MatchPattern(events, unpaid, func(order string, m match) string {
		return fmt.Sprintf("%s is not paid at %s", order, m.Timestamp.Time().Format("15:04"))
	}))
	// Output:
	// order 2 is not paid at 01:00
}

const minute = 60 * second

type (
	step    = transforms.Step[string]
	letters = transforms.Match[string]
)

// letter returns a step that matches the values that start with its name.
func letter(name string) step {
	return step{Name: name, Where: func(v string, _ letters) bool { return strings.HasPrefix(v, name) }}
}

func immediatelyNext(s step) step        { s.Next = true; return s }
func not(s step) step                    { s.Not = true; return s }
func times(s step, least, most int) step { s.Min, s.Max = least, most; return s }
func renamed(s step, name string) step   { s.Name = name; return s }

// matchValuesFormatter returns a function that formats the values of a match.
func matchValuesFormatter(steps []step) func(string, letters) string {
	return func(_ string, m letters) string {
		var out []string
		for _, s := range steps {
			for _, v := range m.All(s.Name) {
				out = append(out, v)
			}
		}
		return strings.Join(out, " ")
	}
}

// One value arrives per second. Each result has the form "second: values".
func TestWhatMatches(t *testing.T) {
	a, b, c := letter("a"), letter("b"), letter("c")
	steps := func(s ...step) []step { return s }
	for _, tt := range []struct {
		what        string
		steps       []step
		overlapping bool
		values      string
		want        []string
	}{
		{"relaxed contiguity", steps(a, b), false, "a x b", []string{"3: a b"}},
		{"strict contiguity", steps(a, immediatelyNext(b)), false, "a x b a b", []string{"5: a b"}},
		{"the first matching element is used", steps(a, b), false, "a b1 b2", []string{"2: a b1"}},
		{"non-overlapping matches", steps(a, b), false, "a1 a2 b", []string{"3: a1 b"}},
		{"overlapping matches", steps(a, b), true, "a1 a2 b", []string{"3: a1 b", "3: a2 b"}},
		{"negated middle step", steps(a, not(c), b), false, "a1 c b a2 b", []string{"5: a2 b"}},
		{"negated last step", steps(a, not(c)), false, "a1 c a2 x", []string{"13: a2"}},
		{"optional step", steps(a, times(b, 0, 1), c), false, "a b c a c", []string{"3: a b c", "5: a c"}},
		{"one or more", steps(a, times(b, 1, transforms.Unlimited), c), false, "a c b1 x b2 c", []string{"6: a b1 b2 c"}},
		{"two to three", steps(times(a, 2, 3), b), false, "a1 b a2 a3 a4 b", []string{"6: a1 a2 a3 b"}},
		{"exactly two", steps(times(a, 2, 0)), false, "a1 a2 a3 a4 a5", []string{"2: a1 a2", "4: a3 a4"}},
		{"exactly two, overlapping", steps(times(a, 2, 0)), true, "a1 a2 a3", []string{"2: a1 a2", "3: a2 a3"}},
		{"greedy last step", steps(a, times(b, 1, transforms.Unlimited)), false, "a b1 x b2", []string{"11: a b1 b2"}},
		{"repetition with strict contiguity", steps(a, immediatelyNext(times(b, 1, transforms.Unlimited))), false, "a b1 b2 x b3", []string{"4: a b1 b2"}},
		{"match after a failed partial match", steps(a, immediatelyNext(renamed(a, "b")), immediatelyNext(renamed(b, "c"))), false, "a1 a2 a3 b", []string{"4: a2 a3 b"}},
		{"too late", steps(a, b), false, "a x x x x x x x x x x b", nil},
		{"just in time", steps(a, b), false, "a x x x x x x x x x b", []string{"11: a b"}},
	} {
		t.Run(tt.what, func(t *testing.T) {
			var p model.Pipeline
			s := streamtest.NewStream[model.KV[string, string]](&p)
			for i, v := range strings.Fields(tt.values) {
				s.Add(model.Timestamp(i+1)*second, model.KVOf("key", v))
			}
			pattern := transforms.Pattern[string]{Steps: tt.steps, Within: 10 * time.Second, Overlapping: tt.overlapping}
			found := streamtest.Capture(transforms.MatchPattern(s.End(), pattern, matchValuesFormatter(tt.steps)))
			streamtest.Run(t, &p)
			var got []string
			for _, e := range found.Elements() {
				got = append(got, fmt.Sprintf("%d: %s", e.Timestamp/second, e.Value))
			}
			if strings.Join(got, ", ") != strings.Join(tt.want, ", ") {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// A match is emitted only once the watermark guarantees that it is final.
func TestMatchesAreEmittedOnceCertain(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		s := streamtest.NewStream[model.KV[string, string]](p).
			Add(10*second, model.KVOf("k", "a1"), model.KVOf("l", "a2")).
			Watermark(15*second).
			Add(20*second, model.KVOf("k", "c")). // exactly at the Within limit
			Watermark(20*second).                 // an element with timestamp 20 s may still arrive
			Watermark(20*second+1).
			Add(70*second, model.KVOf("k", "a3")).
			End()
		pattern := transforms.Pattern[string]{Steps: []step{letter("a"), not(letter("c"))}, Within: 10 * time.Second}
		return transforms.MatchPattern(s, pattern, func(_ string, m letters) string { return m.Last("a") })
	},
		unfired(5, everything, "a2").Stamped(20*second),
		unfired(7, everything, "a3").Stamped(80*second))
}

func TestMatchPatternDropsLateElements(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	s := orderScript(&p).Add(10*second, buy("a", 1)).Watermark(12*second).Add(11*second, buy("a", 2)).Add(12*second, buy("a", 3)).End()
	pattern := transforms.Pattern[int]{Within: time.Minute, Steps: []transforms.Step[int]{{Name: "two", Min: 2}}}
	found := streamtest.Capture(transforms.MatchPattern(s, pattern, func(k string, m transforms.Match[int]) order { return buy(k, m.Last("two")) }, late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Replay(t, &p, func(t testing.TB) {
		found.Want(t, buy("a", 3))
		dropped.WantDropped(t, streamtest.TooLate(buy("a", 2)))
	})
}

func TestAPatternNeedsEventTime(t *testing.T) {
	var p model.Pipeline
	pattern := transforms.Pattern[int]{Within: time.Minute, Steps: []transforms.Step[int]{{}}}
	streamtest.Capture(transforms.MatchPattern(transforms.Create(&p, buy("a", 1)), pattern, func(string, transforms.Match[int]) int { return 0 }))
	streamtest.WantError(t, &p, "element has no event time, which a pattern requires")
}

// An unknown step name is an error, rather than a step with no values.
func TestAMatchKnowsItsSteps(t *testing.T) {
	var p model.Pipeline
	pattern := transforms.Pattern[int]{Within: time.Minute, Steps: []transforms.Step[int]{{Name: "first"}, {Name: "second"}}}
	s := orderScript(&p).Add(10*second, buy("a", 1), buy("a", 2)).End()
	streamtest.Capture(transforms.MatchPattern(s, pattern, func(_ string, m transforms.Match[int]) int { return m.Last("last") }))
	streamtest.WantError(t, &p, `the pattern has no step "last"; its steps are "first", "second"`)
}

// The results of an aggregation in the global window have the maximum timestamp.
func TestMatchPatternAtTheEndOfTime(t *testing.T) {
	var p model.Pipeline
	sums := transforms.CombinePerKey(transforms.Create(&p, buy("tea", 1), buy("tea", 2), buy("salt", 4)), transforms.Sum)
	pattern := transforms.Pattern[int]{Within: time.Hour, Steps: []transforms.Step[int]{{Name: "sum"}, {Name: "other", Not: true}}}
	streamtest.Collect(t, transforms.MatchPattern(sums, pattern, func(k string, m transforms.Match[int]) order { return buy(k, m.Last("sum")) })).Want(t,
		buy("tea", 3), buy("salt", 4))
}
