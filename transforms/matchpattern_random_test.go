package transforms_test

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A plainStep is a step of a random pattern. It matches the numbers marked in fits. If rises is set, a number must also
// exceed the last number matched by the first step.
type plainStep struct {
	fits      [4]bool
	rises     bool
	next, not bool
	min, max  int
}

// A plainPattern finds matches by exhaustive search. Its values field holds the values of one key, in order.
type plainPattern struct {
	steps       []plainStep
	within      int
	overlapping bool
	values      []plainValue
}

type plainValue struct{ at, v int }

// A matchedValue is a matched value and the step that matched it.
type matchedValue struct{ value, step int }

// matches returns all matches, each as a list of values and their steps.
func (p *plainPattern) matches() (found [][]matchedValue) {
	for i := 0; i < len(p.values); i++ {
		var best []matchedValue
		p.each(i, nil, func(m []matchedValue) {
			if p.valid(m) && (best == nil || slices.CompareFunc(m, best, func(a, b matchedValue) int { return cmp.Compare(a.step, b.step) }) < 0) {
				best = slices.Clone(m)
			}
		})
		if best == nil {
			continue
		}
		found = append(found, best)
		if !p.overlapping {
			i = best[len(best)-1].value
		}
	}
	return found
}

// each calls try with every candidate match that extends m with values from index i onward, assigned to steps in
// non-decreasing order.
func (p *plainPattern) each(i int, m []matchedValue, try func([]matchedValue)) {
	if len(m) > 0 {
		try(m)
	}
	for ; i < len(p.values); i++ {
		from := 0
		if len(m) > 0 {
			from = m[len(m)-1].step
		}
		for step := from; step < len(p.steps); step++ {
			if !p.steps[step].not {
				p.each(i+1, append(m[:len(m):len(m)], matchedValue{i, step}), try)
			}
		}
		if len(m) == 0 { // a match must begin at the initial value of i
			return
		}
	}
}

// valid reports whether m is a match: each value may follow the previous ones, and no eligible value is skipped.
func (p *plainPattern) valid(m []matchedValue) bool {
	for i, taken := range m {
		if !p.follows(m[:i], taken.value, taken.step) {
			return false
		}
		end := len(p.values)
		if i+1 < len(m) {
			end = m[i+1].value
		}
		for value := taken.value + 1; value < end; value++ {
			for step := range p.steps {
				if p.follows(m[:i+1], value, step) {
					return false
				}
			}
		}
	}
	return p.reaches(m, len(p.steps), len(p.values))
}

// follows reports whether the step can match the value after the partial match m, if all values in between are skipped.
func (p *plainPattern) follows(m []matchedValue, value, step int) bool {
	s := p.steps[step]
	if s.not || !p.fits(m, value, step) {
		return false
	}
	if len(m) > 0 {
		if p.values[value].at > p.values[m[0].value].at+p.within || s.next && value != m[len(m)-1].value+1 {
			return false
		}
	}
	return p.reaches(m, step, value)
}

// reaches reports whether the step, or the end of the pattern, can follow the partial match m if all values before the
// given one are skipped.
func (p *plainPattern) reaches(m []matchedValue, step, value int) bool {
	last, count := -1, 0
	if len(m) > 0 {
		last = m[len(m)-1].step
	}
	for _, t := range m {
		if t.step == last {
			count++
		}
	}
	switch {
	case step < last:
		return false
	case step == last:
		return count < p.steps[last].max
	case last >= 0 && count < p.steps[last].min:
		return false
	}
	for between := last + 1; between < step; between++ {
		s := p.steps[between]
		if s.not && len(m) == 0 {
			continue
		}
		if !s.not {
			if s.min > 0 {
				return false
			}
			continue
		}
		for skipped := m[len(m)-1].value + 1; skipped < value; skipped++ {
			if p.values[skipped].at <= p.values[m[0].value].at+p.within && p.fits(m, skipped, between) {
				return false
			}
		}
	}
	return true
}

func (p *plainPattern) fits(m []matchedValue, value, step int) bool {
	s, v := p.steps[step], p.values[value].v
	first := 0
	for _, t := range m {
		if t.step == 0 {
			first = p.values[t.value].v
		}
	}
	return s.fits[v] && (!s.rises || v > first)
}

// pattern converts p to a Pattern for MatchPattern. Each step is named by its index.
func (p *plainPattern) pattern(ties func(a, b int) int) transforms.Pattern[int] {
	pattern := transforms.Pattern[int]{Within: time.Duration(p.within) * time.Second, Overlapping: p.overlapping, Ties: ties}
	for i, s := range p.steps {
		step := transforms.Step[int]{Name: fmt.Sprint(i), Next: s.next, Not: s.not, Where: func(v int, sofar transforms.Match[int]) bool {
			return s.fits[v] && (!s.rises || v > sofar.Last("0"))
		}}
		if !s.not {
			step.Min, step.Max = s.min, s.max
		}
		pattern.Steps = append(pattern.Steps, step)
	}
	return pattern
}

func drawPattern(rt *rapid.T) *plainPattern {
	p := &plainPattern{within: rapid.IntRange(1, 12).Draw(rt, "within"), overlapping: rapid.Bool().Draw(rt, "overlapping")}
	for i := range rapid.IntRange(1, 4).Draw(rt, "steps") {
		s := plainStep{min: 1, max: 1}
		for v := range s.fits {
			s.fits[v] = rapid.IntRange(0, 2).Draw(rt, "fits") == 0
		}
		kind := rapid.IntRange(0, 5).Draw(rt, "kind")
		s.rises = i > 0 && rapid.IntRange(0, 3).Draw(rt, "rises") == 0
		if s.not = i > 0 && kind == 0; !s.not {
			s.next = rapid.IntRange(0, 2).Draw(rt, "next") == 0
			if kind < 4 {
				s.min = rapid.IntRange(0, 2).Draw(rt, "min")
				s.max = max(1, s.min) + rapid.IntRange(0, 2).Draw(rt, "more")
			}
		}
		p.steps = append(p.steps, s)
	}
	return p
}

// For any input, MatchPattern finds the same matches as an exhaustive search, and no output is late.
func TestMatchPatternMatchesExhaustiveSearch(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		plain := drawPattern(rt)
		var ties func(a, b int) int
		if rapid.Bool().Draw(rt, "ties") {
			ties = func(a, b int) int { return cmp.Compare(b, a) }
		}
		came := drawValues(rt)
		want := plain.all(came, ties)
		var times [2]map[string]int // the same values are fed twice, in different orders
		for i := range times {
			var p model.Pipeline
			found := transforms.MatchPattern(shuffledStream(rt, &p, came), plain.pattern(ties), func(key string, m transforms.Match[int]) string {
				return key + formatMatch(len(plain.steps), m.All)
			})
			all := streamtest.Capture(found)
			each := transforms.Window(found, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
			counted := streamtest.Capture(transforms.CombineGlobally(each, transforms.Counting[string]))
			streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
			times[i] = map[string]int{}
			var got []string
			for _, e := range all.Elements() {
				got = append(got, e.Value)
				times[i][fmt.Sprint(e.Timestamp/second, e.Value)]++
			}
			wantSameUnordered(rt, fmt.Sprintf("matches of %+v in %v", plain.steps, came), got, want)
			inTime := 0
			for _, e := range counted.Elements() {
				inTime += int(e.Value)
			}
			if inTime != len(got) {
				rt.Fatalf("of %d results, %d were on time", len(got), inTime)
			}
		}
		if fmt.Sprint(times[0]) != fmt.Sprint(times[1]) {
			rt.Fatalf("the same values have results at\n     %v\nand, in another order, at\n     %v", times[0], times[1])
		}
	})
}

// all returns the expected matches for the values of all keys.
func (p *plainPattern) all(came map[string][]plainValue, ties func(a, b int) int) (want []string) {
	if ties == nil {
		ties = func(_, _ int) int { return 0 }
	}
	for key, values := range came {
		p.values = slices.SortedStableFunc(slices.Values(values), func(a, b plainValue) int {
			return cmp.Or(cmp.Compare(a.at, b.at), ties(a.v, b.v))
		})
		for _, m := range p.matches() {
			want = append(want, key+formatReferenceMatch(p, m))
		}
	}
	return want
}

// drawValues draws random values for two keys.
func drawValues(rt *rapid.T) map[string][]plainValue {
	came := map[string][]plainValue{}
	for range rapid.IntRange(1, 14).Draw(rt, "values") {
		key := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key")
		if len(came[key]) < 7 {
			came[key] = append(came[key], plainValue{rapid.IntRange(0, 20).Draw(rt, "at"), rapid.IntRange(0, 3).Draw(rt, "v")})
		}
	}
	return came
}

// shuffledStream returns a stream of the values in random order, with watermarks that make none of them late. Values
// with the same key and timestamp keep their relative order.
func shuffledStream(rt *rapid.T, p *model.Pipeline, came map[string][]plainValue) model.PCollection[order] {
	type timed struct {
		at int
		kv order
	}
	var left []timed
	for _, key := range []string{"a", "b"} {
		for _, v := range came[key] {
			left = append(left, timed{v.at, buy(key, v.v)})
		}
	}
	s := orderScript(p)
	for len(left) > 0 {
		if rapid.IntRange(0, 2).Draw(rt, "watermark") == 0 {
			first := slices.MinFunc(left, func(a, b timed) int { return cmp.Compare(a.at, b.at) })
			s.Watermark(model.Timestamp(first.at) * second)
		}
		next := left[rapid.IntRange(0, len(left)-1).Draw(rt, "next")]
		i := slices.IndexFunc(left, func(v timed) bool { return v.at == next.at && v.kv.Key == next.kv.Key })
		s.Add(model.Timestamp(left[i].at)*second, left[i].kv)
		left = slices.Delete(left, i, i+1)
	}
	if rapid.Bool().Draw(rt, "pause") {
		s.Watermark(model.Timestamp(rapid.IntRange(20, 40).Draw(rt, "last")) * second)
	}
	return s.End()
}

// formatMatch formats the values matched by each step, with their timestamps.
func formatMatch(steps int, all func(step string) iter.Seq2[model.Timestamp, int]) (out string) {
	for step := range steps {
		out += fmt.Sprintf(" %d:", step)
		for at, v := range all(fmt.Sprint(step)) {
			out += fmt.Sprintf(" %d@%d", v, at/second)
		}
	}
	return out
}

func formatReferenceMatch(p *plainPattern, m []matchedValue) string {
	return formatMatch(len(p.steps), func(step string) iter.Seq2[model.Timestamp, int] {
		return func(yield func(model.Timestamp, int) bool) {
			for _, t := range m {
				if v := p.values[t.value]; fmt.Sprint(t.step) == step && !yield(model.Timestamp(v.at)*second, v.v) {
					return
				}
			}
		}
	})
}
