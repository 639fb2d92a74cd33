package simulate_test

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// keyedTransformPipelines are the pipelines for the remaining transforms that keep per-key state.
var keyedTransformPipelines = []pipeline{
	{name: "patterns", build: func(p *model.Pipeline) {
		all := readSightings(p, inPairs(80, 1))
		simulate.Output(transforms.MatchPattern(all, risingRemainderPattern, matchFormatter("first", "more", "last")))
		simulate.Output(transforms.MatchPattern(all, unansweredPattern, matchFormatter("first")))
	}},
	{name: "FillGaps and TimeWeightedMean", build: func(p *model.Pipeline) {
		grid := transforms.Grid{Every: 2 * time.Second, MaxGap: 7 * time.Second}
		all := numbered(readSightings(p, inPairs(60, 2)))
		outputText(transforms.FillGaps(all, grid, nil))
		outputText(transforms.FillGaps(all, grid, transforms.Linear))
		outputText(transforms.TimeWeightedMean(all, grid))
	}},
	{name: "DetectSilence", build: func(p *model.Pipeline) {
		// Only silences that end are compared, because an alert for a key's last element depends on the last watermark.
		silences := transforms.DetectSilence(numbered(readSightings(p, inPairs(60, 2))), time.Second)
		outputText(transforms.Filter(silences, func(s model.KV[string, transforms.Silence]) bool { return s.Value.Resumed }))
	}},
	{name: "CombineOver", build: func(p *model.Pipeline) {
		all := numbered(readSightings(p, sightings(80, 8)))
		outputText(transforms.CombineOver(all, transforms.Preceding{Time: 9 * time.Second}, transforms.Sum))
		outputText(transforms.CombineOver(all, transforms.Preceding{Time: 9 * time.Second}, transforms.Max))
		outputText(transforms.CombineOver(all, transforms.Preceding{Window: windowing.Fixed{Size: 20 * time.Second}}, transforms.Max))
	}},
	{name: "CombineOver with late elements", build: func(p *model.Pipeline) {
		all := numbered(readLateSightings(p, sightings(60, 9)))
		outputText(transforms.CombineOver(all, transforms.Preceding{Time: 9 * time.Second, Lateness: time.Hour}, transforms.Sum))
		outputText(transforms.CombineOver(all, transforms.Preceding{Window: windowing.Fixed{Size: 20 * time.Second}, Lateness: time.Hour}, transforms.Max))
	}},
	{name: "late data output of MatchPattern and FillGaps", build: func(p *model.Pipeline) {
		var unmatched, unfilled model.LateData[model.KV[string, sighting]]
		all := stragglers(p, 80, 3)
		simulate.Output(transforms.MatchPattern(all, risingRemainderPattern, matchFormatter("first", "more", "last"), unmatched.To()))
		simulate.Output(transforms.FillGaps(all, transforms.Grid{Every: 3 * time.Second, MaxGap: 6 * time.Second}, nil, unfilled.To()))
		outputDropped(unmatched.Collection())
		outputDropped(unfilled.Collection())
	}},
	{name: "Deduplicate", build: func(p *model.Pipeline) {
		all := transforms.Values(readSightings(p, inOneSplit(80, 4)))
		outputText(transforms.Deduplicate(all, wordSeen, 15*time.Second))
	}},
	{name: "five inputs", build: func(p *model.Pipeline) {
		side := func(n int, seed uint64) model.PCollection[model.KV[string, sighting]] {
			return transforms.Window(readSightings(p, sightings(n, seed)), in(fixed))
		}
		simulate.Output(transforms.CoGroup5(side(40, 11), side(30, 12), side(15, 13), side(10, 14), side(5, 15), func(word string, a, b, c, d, e []sighting, emit func(string)) {
			emit(fmt.Sprint(word, len(a), len(b), len(c), len(d), len(e)))
		}))
	}},
	{name: "batches", build: func(p *model.Pipeline) {
		halfMinutes := transforms.Window(readSightings(p, inOneSplit(80, 5)), in(windowing.Fixed{Size: 30 * time.Second}))
		simulate.Output(transforms.GroupIntoBatches(halfMinutes, transforms.Batches{Values: 3}))
		simulate.Output(transforms.GroupIntoBatches(halfMinutes, transforms.Batches{Bytes: 12}))
	}},
	{name: "batches by processing time, with late elements", build: func(p *model.Pipeline) {
		batches := transforms.GroupIntoBatches(transforms.Window(readLateSightings(p, sightings(60, 6)), longLatenessWindows), transforms.Batches{Values: 2, Wait: time.Millisecond})
		simulate.Output(batches, simulate.Reduce(batchMembershipLines))
	}},
	{name: "timeouts after OrderByTime", build: timeoutsInTimeOrder},
	{name: "CoParDoKeyed", build: twoInputsInTimeOrder},
	{name: "OrderByTime", build: func(p *model.Pipeline) {
		inOrder := transforms.OrderByTime(transforms.Window(readSightings(p, inPairs(60, 7)), in(fixed)), nil)
		last := state.NewValue[int]("last")
		simulate.Output(transforms.DoKeyed(inOrder, []state.Cell{last}, func(_ context.Context, e *transforms.Keyed[string, sighting], out transforms.Output[string]) error {
			out.Emit(fmt.Sprintf("%s: %d after %d", e.Key, e.Value.N, last.Get(e)))
			last.Set(e, e.Value.N)
			return nil
		}))
	}},
}

type match = transforms.Match[sighting]

// risingRemainderPattern matches sightings whose numbers, modulo 3, are 0, then 1, then 2.
var risingRemainderPattern = transforms.Pattern[sighting]{Within: 25 * time.Second, Steps: []transforms.Step[sighting]{
	{Name: "first", Where: hasRemainder(0)},
	{Name: "more", Where: hasRemainder(1), Min: 1, Max: transforms.Unlimited},
	{Name: "last", Where: hasRemainder(2)},
}}

// unansweredPattern matches a number with remainder 0 that is not followed by one with remainder 1. A match is final once the
// time limit has passed.
var unansweredPattern = transforms.Pattern[sighting]{Within: 8 * time.Second, Overlapping: true, Steps: []transforms.Step[sighting]{
	{Name: "first", Where: hasRemainder(0)},
	{Name: "answer", Where: hasRemainder(1), Not: true},
}}

func hasRemainder(rest int) func(sighting, match) bool {
	return func(s sighting, _ match) bool { return s.N%3 == rest }
}

// matchFormatter returns a function that formats the values matched by each of the given pattern steps.
func matchFormatter(steps ...string) func(string, match) string {
	return func(word string, m match) string {
		var b strings.Builder
		b.WriteString(word)
		for _, step := range steps {
			fmt.Fprintf(&b, ", %s", step)
			for _, s := range m.All(step) {
				fmt.Fprintf(&b, " %d", s.N)
			}
		}
		return b.String()
	}
}

// outputDropped adds the dropped elements to the compared output. It ignores their timestamps, which come from the
// watermark and so depend on the schedule.
func outputDropped[V any](late model.PCollection[model.LateElement[model.KV[string, V]]]) {
	dropped := transforms.Map(late, func(l model.LateElement[model.KV[string, V]]) string {
		return fmt.Sprint(l.Value, " ", l.Reason)
	})
	simulate.Output(dropped, simulate.Reduce(numbers))
}

// batchMembershipLines returns one line for each occurrence of a sighting in a batch, with the batch's word and window, and one
// line for each empty or oversized batch.
func batchMembershipLines(results []simulate.Result[model.KV[string, []sighting]]) (lines []string) {
	for _, r := range results {
		for _, s := range r.Value.Value {
			lines = append(lines, fmt.Sprint(r.Value.Key, " in ", r.Window, ": ", s))
		}
		if n := len(r.Value.Value); n < 1 || n > 2 {
			lines = append(lines, fmt.Sprint("a batch of ", n))
		}
	}
	return lines
}
