package streamtest_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// updatedWordCounts counts a and b per minute. The count of a is updated in an early pane, in the on-time pane and in two late
// panes. The second minute contains c.
func updatedWordCounts(p *model.Pipeline, panes model.PaneMode) model.PCollection[model.KV[string, int64]] {
	s := model.WindowingStrategy{
		Windows:  fixed(time.Minute),
		Trigger:  triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 10 * time.Second}, Late: triggers.AfterCount{N: 1}},
		Lateness: time.Minute,
		Panes:    panes,
	}
	words := streamtest.NewStream[string](p).
		Add(10*second, "a", "b").
		Elapse(10*time.Second).
		Add(20*second, "a").
		Watermark(60*second).
		Add(30*second, "a", "a").
		Add(70*second, "c").
		End()
	return count(words, s)
}

func TestPanesFilteredByTiming(t *testing.T) {
	first, next := between(0, 60), between(60, 120)
	for _, tt := range []struct {
		panes               model.PaneMode
		onTime, late, final []model.KV[string, int64]
	}{
		{
			model.Discarding,
			[]model.KV[string, int64]{of("a", 1)},
			[]model.KV[string, int64]{of("a", 1), of("a", 1)},
			[]model.KV[string, int64]{of("a", 1), of("b", 1)},
		},
		{
			model.Accumulating,
			[]model.KV[string, int64]{of("a", 2)},
			[]model.KV[string, int64]{of("a", 3), of("a", 4)},
			[]model.KV[string, int64]{of("a", 4), of("b", 1)},
		},
		{
			model.Retracting,
			[]model.KV[string, int64]{of("a", 2)},
			[]model.KV[string, int64]{of("a", 3), of("a", 4)},
			[]model.KV[string, int64]{of("a", 4), of("b", 1)},
		},
	} {
		t.Run(tt.panes.String(), func(t *testing.T) {
			var p model.Pipeline
			k := streamtest.Capture(updatedWordCounts(&p, tt.panes))
			for _, n := range []int{1, 2, 5} {
				streamtest.Run(t, &p, streamtest.Parallelism(n))
				k.WantEarly(t, first, of("a", 1), of("b", 1))
				k.WantOnTime(t, first, tt.onTime...)
				k.WantLate(t, first, tt.late...)
				k.WantFinal(t, first, tt.final...)
				k.WantEarly(t, next)
				k.WantOnTime(t, next, of("c", 1))
				k.WantLate(t, next)
				k.WantFinal(t, next, of("c", 1))
			}
		})
	}
}

// A window's final pane may be empty: when sessions merge, their values are retracted and not replaced.
func TestRetractedFinalPane(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(15*second, "ann").
		Watermark(30*second).
		Add(8*second, "ann").
		End()
	visitors := streamtest.Capture(count(visits, sessions(10*time.Second, time.Minute, model.Retracting)))
	streamtest.Run(t, &p)
	visitors.WantOnTime(t, between(0, 10), of("ann", 1))
	visitors.WantFinal(t, between(0, 10))
	visitors.WantFinal(t, between(15, 25))
	visitors.WantFinal(t, between(0, 25), of("ann", 3))
}

// When a word's count changes, the word no longer contributes to the total for its old count.
func TestFinalPanesBehindRetractions(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b").
		Watermark(60*second).
		Add(20*second, "a", "b").
		End()
	counts := count(words, minutes(time.Minute, model.Retracting))
	streamtest.Collect(t, countCounts(counts)).WantFinal(t, between(0, 60), of("2", 2))
}

func TestFinalPanesWithoutKeys(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b").
		Watermark(60*second).
		Add(20*second, "a").
		End()
	perMinute := transforms.Window(words, minutes(time.Minute, model.Accumulating))
	all := streamtest.Capture(transforms.CombineGlobally(perMinute, transforms.Counting))
	// A reshuffle renumbers panes, and does so differently from an aggregation.
	again := streamtest.Capture(transforms.Reshuffle(transforms.CombineGlobally(perMinute, transforms.Counting)))
	unfired := streamtest.Capture(perMinute)
	streamtest.Run(t, &p)
	all.WantFinal(t, between(0, 60), 3)
	again.WantFinal(t, between(0, 60), 3)
	unfired.WantFinal(t, between(0, 60), "a", "b", "a")
}

// The mapped results lack their keys, and the keys have different numbers of panes.
func TestFinalPanesOfMappedResults(t *testing.T) {
	type row struct{ N int64 }
	toRows := func(c model.PCollection[model.KV[string, int64]]) model.PCollection[row] {
		return transforms.Map(transforms.Values(c), func(n int64) row { return row{n} })
	}
	for panes, want := range map[model.PaneMode][]row{model.Discarding: {{1}, {1}}, model.Accumulating: {{4}, {1}}, model.Retracting: {{4}, {1}}} {
		var p model.Pipeline
		rows := streamtest.Capture(toRows(updatedWordCounts(&p, panes)))
		for _, n := range []int{1, 3} {
			streamtest.Run(t, &p, streamtest.Parallelism(n))
			rows.WantFinal(t, between(0, 60), want...)
			rows.WantFinal(t, between(60, 120), row{1})
		}
	}
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(10*second, "a", "b", "a").End()
	streamtest.Collect(t, toRows(count(words, minutes(0, model.Discarding)))).WantFinal(t, between(0, 60), row{2}, row{1})
}

// The counts of "a" are 1, 2, 3 and 4, and "b" stays at 1. In the next window, "c" has 1.
func TestFinalPanesAfterAFilter(t *testing.T) {
	type (
		counted = model.KV[string, int64]
		row     struct{ N int64 }
	)
	for _, panes := range []model.PaneMode{model.Accumulating, model.Retracting} {
		var p model.Pipeline
		counts := updatedWordCounts(&p, panes)
		toRow := func(c counted) row { return row{c.Value} }
		rare := transforms.Filter(counts, func(c counted) bool { return c.Value < 3 })
		pairs, rows := streamtest.Capture(rare), streamtest.Capture(transforms.Map(rare, toRow))
		frequent := streamtest.Capture(transforms.Filter(transforms.Map(counts, toRow), func(r row) bool { return r.N > 2 }))
		for _, n := range []int{1, 3} {
			streamtest.Run(t, &p, streamtest.Parallelism(n))
			pairs.WantFinal(t, between(0, 60), of("b", 1))
			rows.WantFinal(t, between(0, 60), row{1})
			frequent.WantFinal(t, between(0, 60), row{4})
		}
	}

	// A removed pane affects only its own window, with or without keys.
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(10*second, "a").Add(70*second, "a").Watermark(120*second).Add(80*second, "a").End()
	perMinute := transforms.Window(words, minutes(time.Hour, model.Accumulating))
	isOne := func(n int64) bool { return n == 1 }
	keyed := streamtest.Capture(transforms.Filter(transforms.Values(transforms.Count(perMinute)), isOne))
	global := streamtest.Capture(transforms.Filter(transforms.CombineGlobally(perMinute, transforms.Counting), isOne))
	streamtest.Run(t, &p)
	for _, k := range []*streamtest.Captured[int64]{keyed, global} {
		k.WantFinal(t, between(0, 60), 1)
		k.WantFinal(t, between(60, 120))
	}
}

func TestSameValuesOfTwoCollections(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b", "a").
		Watermark(60*second).
		Add(20*second, "a").
		End()
	w := minutes(time.Minute, model.Retracting)
	ones := transforms.Map(words, func(s string) model.KV[string, int64] { return of(s, 1) })
	streamtest.Collect(t, count(words, w)).WantSame(t, streamtest.Collect(t, transforms.CombinePerKey(transforms.Window(ones, w), transforms.Sum)))

	var q model.Pipeline
	streamtest.Collect(t, words).WantSame(t, streamtest.Collect(t, transforms.Create(&q, "a", "a", "a", "b")))
}

func TestSameValuesWithOptions(t *testing.T) {
	var p model.Pipeline
	a := streamtest.NewStream[float64](&p).Add(0, 1, math.NaN()).End()
	b := transforms.Map(a, func(x float64) float64 { return x })
	streamtest.Collect(t, a).WantSame(t, streamtest.Collect(t, b))
	c := transforms.Filter(a, func(x float64) bool { return x == 1 })
	if said := failureMessage(t, func(t testing.TB) { streamtest.Collect(t, a).WantSame(t, streamtest.Collect(t, c)) }); !strings.HasPrefix(said, "Stream and Filter emitted different values\n") {
		t.Errorf("unexpected failure message: %s", said)
	}
}

func TestDropsWithTheirReasons(t *testing.T) {
	var p model.Pipeline
	late := streamtest.CaptureDropped(droppedPayments(&p))
	for _, n := range []int{1, 2, 5} {
		streamtest.Run(t, &p, streamtest.Parallelism(n))
		late.WantDropped(t,
			streamtest.Expired(between(0, 60), pay("c", 3)),
			streamtest.Finished(between(0, 60), pay("a", 2)))
		late.WantDropped(t,
			streamtest.Finished(between(0, 60), pay("a", 2)),
			streamtest.Finished[amount](between(60, 120)),
			streamtest.Expired(between(0, 60), pay("c", 3)))
		late.Captured.WantDropped(t, 2)
	}
}

func TestNothingDropped(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[amount]
	payments := streamtest.NewStream[amount](&p).Add(0, pay("ann", 1)).End()
	transforms.GroupByKey(transforms.Window(payments, minutes(0, 0)), late.To())
	streamtest.CollectDropped(t, late.Collection()).WantDropped(t)
}

// This test checks the behavior documented on [streamtest.CaptureDropped], both for a LateData on the aggregation under
// test and for one on a second aggregation.
func TestLateDataOptionDoesNotChangeTheAggregation(t *testing.T) {
	folds := func(late ...model.Option) (folds bool) {
		var p model.Pipeline
		words := transforms.Window(streamtest.NewStream[string](&p).Add(0, "a").End(), minutes(0, 0))
		transforms.Count(words)
		transforms.Count(words, append(late, model.Name("Second"))...)
		for _, n := range p.Nodes() {
			if n.Name == "Count/CombinePerKey" && !strings.Contains(n.Detail, "folded before the exchange") {
				t.Errorf("the first aggregation has changed: %s", n.Detail)
			}
			folds = folds || n.Name == "Second/CombinePerKey" && strings.Contains(n.Detail, "folded before the exchange")
		}
		return folds
	}
	var late model.LateData[string]
	if !folds() || folds(late.To()) {
		t.Error("want combiner lifting only without a LateData, as documented on CaptureDropped")
	}
}
