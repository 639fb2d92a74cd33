package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func paidOrNot(k string, a, b int, found bool) string {
	if !found {
		return fmt.Sprintf("%s %d alone", k, a)
	}
	return fmt.Sprintf("%s %d %d", k, a, b)
}

func TestLeftJoinWithinWaitsForTheLastMatch(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		s, a, b := salesAndPrices(p)
		b.Add(8*second, buy("ann", 1)) // two seconds before
		b.Add(8*second-1, buy("ann", 2))
		a.Add(10*second, buy("ann", 100), buy("bob", 200), buy("cid", 300))
		b.Add(15*second, buy("ann", 3)) // five seconds after
		b.Add(15*second+1, buy("ann", 4), buy("bob", 5))
		s.Watermark(15 * second)
		b.Add(15*second, buy("cid", 6)) // the latest timestamp that can match
		s.Watermark(15*second + 1)
		s.End()
		return transforms.LeftJoinWithin(a.Collection(), b.Collection(), transforms.Within{Before: 2 * time.Second, After: 5 * time.Second}, paidOrNot)
	},
		unfired(3, everything, "ann 100 1").Stamped(10*second),
		unfired(4, everything, "ann 100 3").Stamped(15*second),
		unfired(7, everything, "cid 300 6").Stamped(15*second),
		unfired(8, everything, "bob 200 alone").Stamped(15*second))
}

func TestJoinWithinDropsLateElements(t *testing.T) {
	var p model.Pipeline
	s, a, b := salesAndPrices(&p)
	a.Add(10*second, buy("ann", 1))
	s.Watermark(12 * second)
	b.Add(11*second, buy("ann", 2))
	b.Add(12*second, buy("ann", 3))
	s.End()
	var late model.LateData[order]
	joined := streamtest.Capture(transforms.JoinWithin(a.Collection(), b.Collection(), transforms.Within{After: time.Minute},
		func(k string, a, b int) string { return paidOrNot(k, a, b, true) }, late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Run(t, &p)
	joined.Want(t, "ann 1 3")
	dropped.WantDropped(t, streamtest.TooLate(buy("ann", 2)))
}

// bothOrOne is like paidOrNot, but formats the results of a FullJoinWithin.
func bothOrOne(k string, a, b int, inA, inB bool) string {
	if !inA {
		return fmt.Sprintf("%s %d without", k, b)
	}
	return paidOrNot(k, a, b, inB)
}

func TestFullJoinWithinWaitsForTheLastMatchOfEach(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		s, a, b := salesAndPrices(p)
		a.Add(10*second, buy("ann", 100), buy("bob", 200))
		b.Add(10*second, buy("cid", 1), buy("dan", 2))
		b.Add(15*second, buy("ann", 3)) // the latest timestamp that can match ann
		s.Watermark(12 * second)
		a.Add(12*second, buy("cid", 300)) // the latest timestamp that can match cid
		s.Watermark(12*second + 1)
		s.Watermark(40 * second)
		b.Add(50*second, buy("ann", 4))
		s.End()
		return transforms.FullJoinWithin(a.Collection(), b.Collection(), transforms.Within{Before: 2 * time.Second, After: 5 * time.Second}, bothOrOne)
	},
		unfired(3, everything, "ann 100 3").Stamped(15*second),
		unfired(5, everything, "cid 300 1").Stamped(12*second),
		unfired(6, everything, "dan 2 without").Stamped(12*second),
		unfired(7, everything, "bob 200 alone").Stamped(15*second),
		unfired(9, everything, "ann 4 without").Stamped(52*second))
}

// The matching interval excludes the element's own timestamp, so an unmatched result may be due as soon as its element
// arrives.
func TestFullJoinWithinOfANegativeDistance(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		s, a, b := salesAndPrices(p)
		s.Watermark(9 * second)
		b.Add(10*second, buy("ann", 1), buy("bob", 2)) // a match needs a timestamp of at most 8 s, which the watermark has passed
		a.Add(10*second, buy("ann", 100))
		b.Add(12*second, buy("ann", 3))
		s.End()
		return transforms.FullJoinWithin(a.Collection(), b.Collection(), transforms.Within{Before: -2 * time.Second, After: 5 * time.Second}, bothOrOne)
	},
		unfired(2, everything, "ann 1 without", "bob 2 without").Stamped(10*second),
		unfired(4, everything, "ann 100 3").Stamped(12*second))
}

// The results of an aggregation in the global window have the maximum timestamp.
func TestFullJoinWithinAtTheEndOfTime(t *testing.T) {
	var p model.Pipeline
	left := transforms.CombinePerKey(transforms.Create(&p, buy("tea", 1), buy("tea", 2), buy("salt", 4)), transforms.Sum)
	right := transforms.CombinePerKey(transforms.Create(&p, buy("tea", 5), buy("milk", 6)), transforms.Sum)
	streamtest.Collect(t, transforms.FullJoinWithin(left, right, transforms.Within{After: time.Hour}, bothOrOne)).Want(t,
		"tea 3 5", "salt 4 alone", "milk 6 without")
}

// An unmatched element holds the watermark, so its result is not late.
func TestResultsOfFullJoinWithinAreOnTime(t *testing.T) {
	var p model.Pipeline
	s, a, b := salesAndPrices(&p)
	a.Add(10*second, buy("ann", 1))
	b.Add(20*second, buy("bob", 2))
	s.Watermark(3600 * second)
	s.End()
	joined := transforms.FullJoinWithin(a.Collection(), b.Collection(), transforms.Within{Before: 39 * time.Second, After: time.Minute}, bothOrOne)
	byMinute := transforms.Window(joined, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	streamtest.Collect(t, transforms.CombineGlobally(byMinute, transforms.Counting[string])).WantPanes(t,
		streamtest.OnTime(firstMinute, int64(1)).AtStep(3),
		streamtest.OnTime(fromTo(60, 120), int64(1)).AtStep(3))
}

// TestJoinWithinMatchesANestedLoop compares the joins with a loop over all pairs of elements.
func TestJoinWithinMatchesANestedLoop(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		steps := drawJoinSteps(rt)
		before := rapid.IntRange(-5, 10).Draw(rt, "before")
		after := rapid.IntRange(-before, 10).Draw(rt, "after")
		transform := rapid.SampledFrom([]string{"JoinWithin", "LeftJoinWithin", "FullJoinWithin"}).Draw(rt, "transform")
		want, dropped := nestedLoop(steps, before, after, transform != "JoinWithin", transform == "FullJoinWithin")
		got, gone := runJoinSteps(t, rt, steps, func(a, b orders, late model.Option) model.PCollection[string] {
			within := transforms.Within{Before: time.Duration(before) * time.Second, After: time.Duration(after) * time.Second}
			switch transform {
			case "LeftJoinWithin":
				return transforms.LeftJoinWithin(a, b, within, paidOrNot, late)
			case "FullJoinWithin":
				return transforms.FullJoinWithin(a, b, within, bothOrOne, late)
			}
			return transforms.JoinWithin(a, b, within, func(k string, a, b int) string { return paidOrNot(k, a, b, true) }, late)
		})
		wantSameUnordered(rt, "results", got, want)
		wantSameUnordered(rt, "dropped", gone, dropped)
	})
}

// nestedLoop returns the results and dropped values expected from a join of the steps. It checks all pairs of elements
// after each step. The left and right arguments select the inputs whose unmatched elements produce a result.
func nestedLoop(steps []joinStep, before, after int, left, right bool) (want []string, dropped []int) {
	var taken []joinStep
	told := map[int]bool{}
	matches := func(a, b joinStep) bool {
		return b.right && !a.right && a.key == b.key && a.at-before <= b.at && b.at <= a.at+after
	}
	replay(steps, func(s joinStep, watermark int) {
		if s.at < watermark {
			dropped = append(dropped, s.value)
			return
		}
		taken = append(taken, s)
	}, func(step, watermark int) {
		matched := map[int]bool{}
		for _, a := range taken {
			for _, b := range taken {
				if !matches(a, b) {
					continue
				}
				matched[a.value], matched[b.value] = true, true
				if max(a.value, b.value) == step-1 { // one of the two elements arrived in this step
					want = append(want, joinResult(step, max(a.at, b.at), paidOrNot(a.key, a.value, b.value, true)))
				}
			}
		}
		for _, e := range taken {
			outer, last, alone := left, e.at+after, bothOrOne(e.key, e.value, 0, true, false)
			if e.right {
				outer, last, alone = right, e.at+before, bothOrOne(e.key, 0, e.value, false, true)
			}
			if outer && !matched[e.value] && !told[e.value] && last < watermark {
				told[e.value] = true
				want = append(want, joinResult(step, max(e.at, last), alone))
			}
		}
	})
	return want, dropped
}
