package streamtest_test

import (
	"context"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// failures are tests that are expected to fail. Their expected messages are in testdata/failures.
var failures = map[string]func(testing.TB){
	"a wrong count": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.OnTime(between(0, 60), of("to", 2), of("be", 2), of("or", 1), of("not", 2)),
			streamtest.Late(between(0, 60), of("be", 3)))
	},
	"a dropped element": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.OnTime(between(0, 60), of("to", 2), of("be", 2), of("or", 1), of("not", 1)),
			streamtest.Late(between(0, 60), of("be", 3)),
			streamtest.Late(between(0, 60), of("be", 4)))
	},
	"panes in the wrong order": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.Late(between(0, 60), of("be", 3)),
			streamtest.OnTime(between(0, 60), of("to", 2), of("be", 2), of("or", 1), of("not", 1)))
	},
	"wrong window and timing": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.OnTime(between(60, 120), of("to", 2), of("be", 2), of("or", 1), of("not", 1)),
			streamtest.Early(between(0, 60), of("be", 3)))
	},
	"wrong step, pane index and first and last flags": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.OnTime(between(0, 60), of("to", 2), of("be", 2), of("or", 1), of("not", 1)).AtStep(2).First(),
			streamtest.Late(between(0, 60), of("be", 3)).Index(2).First().Last())
	},
	"wrong pane metadata": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.OnTime(between(0, 60), of("to", 2), of("be", 2), of("or", 1), of("not", 1)).NotFirst().NonSpeculativeIndex(1),
			streamtest.Late(between(0, 60), of("be", 3)).NotFirst().NotLast().Stamped(50*second))
	},
	"steps with names": func(t testing.TB) {
		var p model.Pipeline
		s := streamtest.NewScript(&p)
		words := streamtest.Input[string](s, "words").Add(10*second, "a").Named("a word")
		s.Watermark(60 * second).Named("the minute is over")
		s.End()
		streamtest.Collect(t, count(words.Collection(), minutes(0, 0))).WantPanes(t, streamtest.OnTime(between(0, 60), of("a", 1)).AtStepNamed("a word"))
	},
	"an error in a named step": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(0, "a").Named("a word").End()
		streamtest.Collect(t, transforms.TryMap(words, func(context.Context, string) (string, error) { return "", errors.New("no words, please") })).WantEmpty(t)
	},
	"an unknown step name": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(0, "a").Named("a word").Add(0, "b").Named("another").End()
		streamtest.Collect(t, words).WantPanes(t, streamtest.Unfired(model.GlobalWindow, "a").AtStepNamed("b word"))
	},
	"a step name in a script without named steps": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t, streamtest.OnTime(between(0, 60), of("a", 1)).AtStepNamed("a word"))
	},
	"an ambiguous step name": func(t testing.TB) {
		var p model.Pipeline
		a := streamtest.NewStream[string](&p).Add(0, "a").Named("a word").End()
		b := streamtest.NewStream[string](&p).Add(0, "a").Named("a word").End()
		streamtest.Collect(t, transforms.Flatten(a, b)).WantPanes(t, streamtest.Unfired(model.GlobalWindow, "a").AtStepNamed("a word"))
	},
	"watermarks": func(t testing.TB) {
		streamtest.CollectWatermark(t, countsHoldingWatermark(&model.Pipeline{})).WantWatermarks(t, model.MinTimestamp, 60*second, 60*second)
	},
	"a watermark after a step": func(t testing.TB) {
		var p model.Pipeline
		behind := streamtest.CaptureWatermark(countsHoldingWatermark(&p))
		streamtest.Run(t, &p)
		behind.WantWatermarkAfter(t, "half a minute", 30*second)
		behind.WantWatermark(t, 3, 30*second)
		behind.WantWatermark(t, 5, 30*second)
	},
	"watermarks of a pipeline that was not run": func(t testing.TB) {
		streamtest.CaptureWatermark(lateWordCounts(&model.Pipeline{})).WantWatermarks(t)
	},
	"panes of a key": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanesOfKey(t, "be",
			streamtest.OnTime(between(0, 60), of("be", 2)),
			streamtest.Late(between(0, 60), of("be", 4)))
	},
	"panes of a key of the wrong type": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanesOfKey(t, 'b')
	},
	"panes of a key in an unkeyed collection": func(t testing.TB) {
		streamtest.Collect(t, transforms.Keys(lateWordCounts(&model.Pipeline{}))).WantPanesOfKey(t, "be")
	},
	"a retraction": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(0, "a").Watermark(60*second).Add(0, "a").End()
		counts := streamtest.Capture(count(words, minutes(time.Minute, model.Retracting)))
		streamtest.Run(t, &p)
		counts.WantPanes(t,
			streamtest.OnTime(between(0, 60), of("a", 1)),
			streamtest.OnTime(between(0, 60), of("a", 2)).Retracted(),
			streamtest.Late(between(0, 60), of("a", 2)))
		counts.Want(t, of("a", 1), of("a", 2))
	},
	"no pane wanted": func(t testing.TB) { streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantPanes(t) },
	"no pane emitted": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Watermark(60*second).Add(0, "a").End()
		streamtest.Collect(t, count(words, minutes(0, 0))).WantPanes(t, streamtest.Late(between(0, 60), of("a", 1)))
	},
	"values": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).Want(t, of("to", 2), of("be", 2), of("or", 1), of("be", 2))
	},
	"values in a window": func(t testing.TB) {
		streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantInWindow(t, between(60, 120), of("to", 2))
	},
	"nothing wanted": func(t testing.TB) { streamtest.Collect(t, lateWordCounts(&model.Pipeline{})).WantEmpty(t) },
	"dropped": func(t testing.TB) {
		var p model.Pipeline
		c := streamtest.Capture(lateWordCounts(&p))
		streamtest.Run(t, &p)
		c.WantDropped(t, 2)
	},
	"dropped without a window": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(10*second, "to", "be").Add(70*second, "or").End()
		kept := transforms.Window(words, model.WindowingStrategy{Windows: inFirstMinute{minutes(0, 0).Windows}})
		counted, windowed := streamtest.Capture(transforms.Count(kept)), streamtest.Capture(kept)
		streamtest.Run(t, &p)
		counted.WantDropped(t, 0)
		windowed.WantDropped(t, 2)
	},
	"unequal values that print the same": func(t testing.TB) {
		var p model.Pipeline
		streamtest.Collect(t, streamtest.NewStream[secret](&p).Add(0, secret{"ann"}).End()).Want(t, secret{"bob"})
	},
	"two streams": func(t testing.TB) {
		var p model.Pipeline
		a := streamtest.NewStream[string](&p, model.Name("Clicks")).Add(0, "a").Elapse(90 * time.Second).End()
		b := streamtest.NewStream[string](&p, model.Name("Views")).Add(5*second, "b").End()
		c := transforms.Create(&p, "c")
		streamtest.Collect(t, transforms.Flatten(a, b, c)).Want(t, "a", "b")
	},
	"a long script": func(t testing.TB) {
		var p model.Pipeline
		s := streamtest.NewStream[int](&p)
		for i := range 50 {
			s.Add(model.Timestamp(i)*10*second, i, i, i, i, i, i, i, i, i, i)
		}
		sums := transforms.CombineGlobally(transforms.Window(s.End(), minutes(0, 0)), transforms.Sum)
		streamtest.Collect(t, sums).Want(t, 150, 510, 870, 1230, 1590, 1950, 2310, 2670, 940)
	},
	"timestamps printed with dates": func(t testing.TB) {
		var p model.Pipeline
		at := model.TimestampOf(time.Date(2024, 2, 29, 12, 30, 10, 5000, time.UTC))
		words := streamtest.NewStream[string](&p).Add(at, "a", "b\nc").Add(-1, "d").Watermark(model.MaxTimestamp).End()
		streamtest.Collect(t, count(words, minutes(0, 0))).WantEmpty(t)
	},
	"an error": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(0, "a").Add(5*second, "b").End()
		streamtest.Collect(t, transforms.TryMap(words, func(_ context.Context, s string) (string, error) {
			if s == "b" {
				return "", errors.New("no b, please")
			}
			return s, nil
		})).WantEmpty(t)
	},
	"wrong error text": func(t testing.TB) {
		streamtest.WantError(t, failingPipeline(&model.Pipeline{}), "no c")
	},
	"wrong error for WantErrorIs": func(t testing.TB) {
		streamtest.WantErrorIs(t, failingPipeline(&model.Pipeline{}), context.Canceled)
	},
	"wrong error type for WantErrorAs": func(t testing.TB) {
		streamtest.WantErrorAs[*strconv.NumError](t, failingPipeline(&model.Pipeline{}))
	},
	"no error": func(t testing.TB) {
		var p model.Pipeline
		lateWordCounts(&p)
		streamtest.WantError(t, &p, "no b")
	},
	"a construction error instead of a runtime error": func(t testing.TB) {
		var p model.Pipeline
		streamtest.NewStream[string](&p).Add(0).End()
		streamtest.WantError(t, &p, "")
	},
	"a replay": func(t testing.TB) {
		var p model.Pipeline
		counts := streamtest.Capture(lateWordCounts(&p))
		streamtest.Replay(t, &p, func(t testing.TB) {
			if len(counts.Elements()) != 4 {
				t.Errorf("%d elements", len(counts.Elements()))
			}
			counts.WantEarly(t, between(0, 60), of("be", 2))
		}, streamtest.SourceBatch(10))
	},
	"a replay that fails": func(t testing.TB) { streamtest.Replay(t, failingPipeline(&model.Pipeline{}), nil) },
	"a replay with RunBy": func(t testing.TB) {
		streamtest.Replay(t, failingPipeline(&model.Pipeline{}), nil, streamtest.RunBy(direct.Runner{}.Run))
	},
	"hundreds of values": func(t testing.TB) {
		var p model.Pipeline
		var hundreds []int
		for i := range 300 {
			hundreds = append(hundreds, 1000+i)
		}
		streamtest.Collect(t, streamtest.NewStream[int](&p).Add(0, hundreds...).End()).Want(t, 1000, 1001)
	},
	"several inputs": func(t testing.TB) {
		var p model.Pipeline
		s := streamtest.NewScript(&p)
		orders, rates := streamtest.Input[amount](s, "orders"), streamtest.Input[amount](s, "rates")
		rates.Add(0, pay("eur", 2))
		orders.Add(10*second, pay("eur", 5), pay("usd", 7))
		s.Elapse(10 * time.Second)
		s.Watermark(60 * second)
		rates.End()
		orders.Add(70*second, pay("eur", 6))
		s.End()
		w := minutes(0, 0)
		streamtest.Collect(t, transforms.Join(transforms.Window(orders.Collection(), w), transforms.Window(rates.Collection(), w),
			func(k string, n, rate int) amount { return pay(k, n*rate) })).WantPanes(t,
			streamtest.OnTime(between(0, 60), pay("eur", 10), pay("usd", 7)).AtStep(4),
			streamtest.OnTime(between(60, 120), pay("eur", 12)))
	},
	"timings": func(t testing.TB) {
		var p model.Pipeline
		c := streamtest.Capture(retractingWordCounts(&p))
		streamtest.Run(t, &p)
		c.WantEarly(t, between(0, 60), of("a", 2))
		c.WantOnTime(t, between(0, 60), of("a", 3))
		c.WantLate(t, between(60, 120), of("a", 3))
	},
	"final panes": func(t testing.TB) {
		streamtest.Collect(t, retractingWordCounts(&model.Pipeline{})).WantFinal(t, between(0, 60), of("a", 3), of("b", 1))
	},
	"final panes of an unkeyed collection": func(t testing.TB) {
		streamtest.Collect(t, transforms.Reshuffle(transforms.Values(updatedWordCounts(&model.Pipeline{}, model.Accumulating)))).WantFinal(t, between(0, 60), 3)
	},
	"final panes after a filter and a reshuffle": func(t testing.TB) {
		rare := transforms.Filter(updatedWordCounts(&model.Pipeline{}, model.Accumulating), func(c model.KV[string, int64]) bool { return c.Value < 3 })
		streamtest.Collect(t, transforms.Values(transforms.Reshuffle(rare))).WantFinal(t, between(0, 60), 2, 1)
	},
	"retractions": func(t testing.TB) {
		streamtest.Collect(t, retractingWordCounts(&model.Pipeline{})).WantPanes(t,
			streamtest.Early(between(0, 60), of("a", 1)),
			streamtest.OnTime(between(0, 60), of("a", 2)),
			streamtest.Late(between(0, 60), of("a", 3)))
	},
	"two collections": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(10*second, "a", "b", "c").Watermark(60*second).Add(70*second, "c").Add(20*second, "d").End()
		once := transforms.Distinct(transforms.Window(words, minutes(0, 0)), model.Name("Once"))
		streamtest.Collect(t, once).WantSame(t, streamtest.Collect(t, transforms.Filter(words, func(s string) bool { return s != "b" }, model.Name("Most"))))
	},
	"unequal collections that print the same": func(t testing.TB) {
		var p, q model.Pipeline
		streamtest.Collect(t, streamtest.NewStream[secret](&p, model.Name("P")).Add(0, secret{"ann"}).End()).WantSame(t, streamtest.Collect(t, streamtest.NewStream[secret](&q, model.Name("Q")).Add(0, secret{"bob"}).End()))
	},
	"drops": func(t testing.TB) {
		var p model.Pipeline
		late := droppedPayments(&p)
		streamtest.CollectDropped(t, late).WantDropped(t,
			streamtest.Expired(between(0, 60), pay("a", 2), pay("c", 3)),
			streamtest.Finished(between(0, 60), pay("b", 4)),
			streamtest.Expired(between(60, 120), pay("a", 5)))
	},
	"unequal dropped elements that print the same": func(t testing.TB) {
		var p model.Pipeline
		secrets := streamtest.NewStream[model.KV[string, secret]](&p).Watermark(60*second).Add(0, model.KVOf("a", secret{"ann"})).End()
		var late model.LateData[model.KV[string, secret]]
		transforms.GroupByKey(transforms.Window(secrets, minutes(0, 0)), late.To())
		streamtest.CollectDropped(t, late.Collection()).WantDropped(t, streamtest.Expired(between(0, 60), model.KVOf("a", secret{"bob"})))
	},
	"wide values": func(t testing.TB) {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).Add(0, strings.Repeat("wide ", 15), "b", "a\nb").End()
		streamtest.Collect(t, words).Want(t, strings.Repeat("wide ", 14), "b", "a\nb", "d\ne")
	},
	"multi-line values": func(t testing.TB) {
		var p model.Pipeline
		pages := streamtest.NewStream[page](&p).Add(0, page{"a\nb"}, page{"c\nd\ne"}).End()
		streamtest.Collect(t, pages).Want(t, page{"a\nb"}, page{"c\nd"})
	},
	"a script without End": func(t testing.TB) {
		var p model.Pipeline
		streamtest.Collect(t, streamtest.Input[string](streamtest.NewScript(&p), "words").Collection()).WantEmpty(t)
	},
	"not run": func(t testing.TB) { streamtest.Capture(lateWordCounts(&model.Pipeline{})).WantEmpty(t) },
}

type secret struct{ name string }

func (secret) String() string { return "a secret" }

// A page is a value that prints as several lines.
type page struct{ text string }

func (p page) String() string { return p.text }

// countsHoldingWatermark counts words per minute and gives each count the earliest timestamp of its inputs, so a word holds back
// the watermark until its count is emitted.
func countsHoldingWatermark(p *model.Pipeline) model.PCollection[model.KV[string, int64]] {
	words := streamtest.NewStream[string](p).
		Add(10*second, "a").
		Watermark(30 * second).Named("half a minute").
		Watermark(70 * second).
		End()
	s := minutes(0, 0)
	s.Timestamps = model.Earliest
	return count(words, s)
}

// failingPipeline builds a pipeline that fails on the element "b".
func failingPipeline(p *model.Pipeline) *model.Pipeline {
	words := streamtest.NewStream[string](p).Add(0, "a").Add(5*second, "b").End()
	transforms.TryMap(words, func(_ context.Context, s string) (string, error) {
		if s == "b" {
			return "", errors.New("no b, please")
		}
		return s, nil
	})
	return p
}

// retractingWordCounts counts words per minute, and retracts each count when the next one is emitted.
func retractingWordCounts(p *model.Pipeline) model.PCollection[model.KV[string, int64]] {
	s := earlyFiringMinutes(10 * time.Second)
	s.Trigger = triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 10 * time.Second}, Late: triggers.AfterCount{N: 1}}
	s.Panes, s.Lateness = model.Retracting, time.Minute
	words := streamtest.NewStream[string](p).
		Add(10*second, "a", "b").
		Elapse(10*time.Second).
		Add(20*second, "a").
		Watermark(60*second).
		Add(30*second, "a", "a").
		End()
	return count(words, s)
}

// droppedPayments returns the elements that an aggregation drops because they are too late or arrive after its trigger has
// finished.
func droppedPayments(p *model.Pipeline) model.PCollection[model.LateElement[amount]] {
	payments := streamtest.NewStream[amount](p).
		Add(10*second, pay("a", 1), pay("b", 1)).
		Watermark(60*second).
		Add(20*second, pay("a", 2)).
		Watermark(90*second).
		Add(20*second, pay("c", 3)).
		End()
	once := minutes(30*time.Second, model.Discarding)
	once.Trigger, once.MayFinish = triggers.AfterWatermark{}, true
	var late model.LateData[amount]
	transforms.CombinePerKey(transforms.Window(payments, once), transforms.Sum, late.To())
	return late.Collection()
}

// lateWordCounts counts words per minute. One word is late, and another exceeds the allowed lateness.
func lateWordCounts(p *model.Pipeline) model.PCollection[model.KV[string, int64]] {
	words := streamtest.NewStream[string](p).
		Add(10*second, "to", "be").
		Elapse(10*time.Second).
		Add(20*second, "or", "not", "to", "be").
		Watermark(60*second).
		Add(30*second, "be").
		Watermark(360*second).
		Add(40*second, "be").
		End()
	return count(words, minutes(5*time.Minute, model.Accumulating))
}

func TestFailureMessages(t *testing.T) {
	seen := map[string]bool{}
	datadriven.RunTest(t, "testdata/failures", func(t *testing.T, d *datadriven.TestData) string {
		name := strings.TrimSpace(d.Input)
		seen[name] = true
		check, ok := failures[name]
		if !ok {
			return "no such test"
		}
		// go-cmp randomly uses non-breaking spaces to keep callers from depending on its output.
		said := strings.ReplaceAll(failureMessage(t, check), "\u00a0", " ")
		return regexp.MustCompile(`_test\.go:\d+`).ReplaceAllString(said, "_test.go:N")
	})
	for name := range failures {
		if !seen[name] {
			t.Errorf("testdata/failures has no case for %q", name)
		}
	}
}

func TestEqualityOfExpectedValues(t *testing.T) {
	type reading struct {
		at    time.Time
		Level float64
		Tags  []string
	}
	noon := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	var p model.Pipeline
	readings := streamtest.NewStream[reading](&p).Add(0, reading{noon, math.NaN(), []string{}}, reading{at: noon}).End()
	streamtest.Collect(t, readings).Want(t, reading{at: noon.In(time.FixedZone("east", 3600))}, reading{noon, math.NaN(), nil})
	said := failureMessage(t, func(t testing.TB) {
		var p model.Pipeline
		readings := streamtest.NewStream[reading](&p).Add(0, reading{at: noon}).End()
		streamtest.Collect(t, readings).Want(t, reading{at: noon.Add(1)})
	})
	if said == "" {
		t.Error("unexported fields are not compared")
	}
}

// inFirstMinute assigns windows only to timestamps in the first minute.
type inFirstMinute struct{ model.WindowFn }

func (m inFirstMinute) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	if t >= 60*second {
		return dst
	}
	return m.WindowFn.AssignWindows(dst, t)
}
