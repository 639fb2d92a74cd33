package streamtest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// total sums the counts of all keys.
func total(counts model.PCollection[model.KV[string, int64]]) model.PCollection[int64] {
	return transforms.CombineGlobally(transforms.Values(transforms.EachPane(counts)), transforms.Sum)
}

func TestOnTimeAndLatePanesFlowThroughASecondAggregation(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b", "a").
		Watermark(60*second).
		Add(20*second, "c").
		Watermark(120*second).
		Add(30*second, "d"). // too late for both aggregations
		End()
	counts := count(words, minutes(time.Minute, model.Discarding))
	first, second := streamtest.Capture(counts), streamtest.Capture(total(counts))
	streamtest.Run(t, &p)

	first.WantPanes(t,
		streamtest.OnTime(between(0, 60), of("a", 2), of("b", 1)).AtStep(2),
		streamtest.Late(between(0, 60), of("c", 1)).AtStep(3))
	second.WantPanes(t,
		streamtest.OnTime(between(0, 60), int64(3)).AtStep(2),
		streamtest.Late(between(0, 60), int64(1)).AtStep(3))
	second.WantDropped(t, 1)
}

func TestWatermarkThatJumpsFiresASecondAggregationInOrder(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(70*second, "b").
		Add(10*second, "a", "b").
		Add(130*second, "a").
		Watermark(3600 * second).
		End()
	streamtest.Collect(t, total(count(words, minutes(0, 0)))).WantPanes(t,
		streamtest.OnTime(between(0, 60), int64(2)).AtStep(4),
		streamtest.OnTime(between(60, 120), int64(1)).AtStep(4),
		streamtest.OnTime(between(120, 180), int64(1)).AtStep(4))
}

func TestSlidingPanesStayInTheirWindowsInASecondAggregation(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a").
		Add(40*second, "a", "b").
		End()
	streamtest.Collect(t, total(count(words, sliding(time.Minute, 30*time.Second, 0)))).WantPanes(t,
		streamtest.OnTime(between(-30, 30), int64(1)),
		streamtest.OnTime(between(0, 60), int64(3)),
		streamtest.OnTime(between(30, 90), int64(2)))
}

// Ann and Cid have identical sessions, which Bob's session overlaps. A second aggregation does not merge the sessions.
func TestSessionsStayApartInASecondAggregation(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann", "cid").
		Add(5*second, "bob").
		End()
	streamtest.Collect(t, total(count(visits, sessions(10*time.Second, 0, 0)))).WantPanes(t,
		streamtest.OnTime(between(0, 10), int64(2)),
		streamtest.OnTime(between(5, 15), int64(1)))
}

// An element that is late for its one-minute window is still on time for its five-minute window, because a pane's
// timestamp is the last instant of its window.
func TestLatePanesAreOnTimeForLongerWindows(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a").
		Watermark(60*second).
		Add(20*second, "a").
		Watermark(300 * second).
		End()
	perMinute := count(words, minutes(time.Hour, model.Discarding))
	fives := model.WindowingStrategy{Windows: fixed(5 * time.Minute)}
	inFive := transforms.CombinePerKey(transforms.Window(transforms.EachPane(perMinute), fives), transforms.Sum)
	streamtest.Collect(t, inFive).WantPanes(t,
		streamtest.OnTime(between(0, 300), of("a", 2)).First().Last().AtStep(4))
}

func TestWindowingAgainMergesSessionsAgain(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(5*second, "bob").
		End()
	perVisitor := count(visits, sessions(10*time.Second, 0, 0)) // the results have timestamps 1 µs before 10 s and 15 s
	all := total(transforms.Window(perVisitor, sessions(20*time.Second, 0, 0)))
	streamtest.Collect(t, all).WantPanes(t,
		streamtest.OnTime(model.Window{Start: 10*second - tick, End: 35*second - tick}, int64(2)))
}

func TestElementsWithoutAnAggregationAreUnfired(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a").
		Add(70*second, "b").
		End()
	loud := streamtest.Capture(transforms.Map(words, strings.ToUpper))
	cut := streamtest.Capture(transforms.Window(words, minutes(0, 0)))
	streamtest.Run(t, &p)
	loud.WantPanes(t,
		streamtest.Unfired(model.GlobalWindow, "A").AtStep(1),
		streamtest.Unfired(model.GlobalWindow, "B").AtStep(2))
	cut.WantPanes(t,
		streamtest.Unfired(between(0, 60), "a"),
		streamtest.Unfired(between(60, 120), "b"))
}
