package streamtest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// hour returns the time unit of the day-long tests. It is a minute in quick mode, because a job's work is proportional
// to the simulated time.
func hour() time.Duration {
	return time.Duration(thorough.Size(int64(time.Minute), int64(time.Hour)))
}

// A poller is an unbounded source that emits, at regular intervals, the number of whole hours since it was opened. It
// reads the clock through package time.
type poller struct{ every time.Duration }

func (p poller) Bounded() bool { return false }

func (p poller) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "poller"}}, nil
}

func (p poller) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	return &pollerReader{poller: p, split: s, start: time.Now(), next: time.Now().Add(p.every)}, nil
}

type pollerReader struct {
	poller
	split       source.Split
	start, next time.Time
}

func (p *pollerReader) Read(_ context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	now := time.Now()
	if !now.Before(p.next) {
		hours := int(now.Sub(p.start) / hour())
		emit(&hours, model.TimestampOf(now))
		p.next = p.next.Add(p.every)
	}
	return source.Status{ResumeAfter: time.Until(p.next)}, nil
}

func (p *pollerReader) Position() source.Split     { return p.split }
func (p *pollerReader) Watermark() model.Timestamp { return model.TimestampOf(p.next.Add(-p.every)) }
func (p *pollerReader) Progress() source.Progress  { return source.Progress{} }
func (p *pollerReader) Close() error               { return nil }

// earlyFiringMinutes returns one-minute windows that fire an early pane d after an element arrives.
func earlyFiringMinutes(d time.Duration) model.WindowingStrategy {
	return model.WindowingStrategy{
		Windows: fixed(time.Minute),
		Trigger: triggers.AfterWatermark{Early: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: d}}},
		Panes:   model.Accumulating,
	}
}

func TestSourceThatPollsForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		hours := streamtest.Capture(transforms.Read(&p, poller{8 * hour()}))
		streamtest.Run(t, &p, streamtest.StopAfter(24*hour()+time.Minute))
		hours.Want(t, 8, 16, 24)
	})
}

func TestSourceThatPollsBesideAScript(t *testing.T) {
	parallelisms := []int{2}
	if thorough.Full() { // each case polls for a simulated day
		parallelisms = []int{1, 2, 5}
	}
	for _, n := range parallelisms {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			polled := transforms.Read(&p, poller{8 * hour()})
			words := streamtest.NewStream[int](&p).
				Add(0, -1).        // step 1
				Elapse(12*hour()). // step 2
				Add(0, -2).        // step 3
				Elapse(12*hour()). // step 4
				Add(0, -3).        // step 5
				End()
			all := streamtest.Capture(transforms.Flatten(polled, words))
			streamtest.Run(t, &p, streamtest.BubbleClock(), streamtest.Parallelism(n))
			var got []string
			for _, e := range all.Elements() {
				got = append(got, fmt.Sprintf("%d at %d", e.Value, e.Step))
			}
			want := "-1 at 1, 8 at 2, -2 at 3, 16 at 4, 24 at 4, -3 at 5"
			if got := strings.Join(got, ", "); got != want {
				t.Errorf("\n got %s\nwant %s", got, want)
			}
		})
	}
}

func TestElapseWaitsForSourcesAndTimersInABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).
			Add(10*second, "a").          // step 1
			Elapse(9*time.Second).        // step 2
			Add(20*second, "a").          // step 3
			Elapse(24*hour()).            // step 4
			Add(30*second, "a").          // step 5
			Elapse(10*time.Second - 1e3). // step 6
			Elapse(time.Microsecond).     // step 7
			Watermark(60 * second).       // step 8
			End()
		perMinute := count(words, earlyFiringMinutes(10*time.Second))
		counts := streamtest.Capture(perMinute)
		// The delay of the second aggregation starts when the first one fires.
		counted := streamtest.Capture(transforms.Count(transforms.Keys(transforms.EachPane(perMinute))))
		streamtest.Run(t, &p, streamtest.BubbleClock())
		counts.WantPanes(t,
			streamtest.Early(between(0, 60), of("a", 2)).AtStep(4),
			streamtest.Early(between(0, 60), of("a", 3)).AtStep(7),
		)
		counted.WantPanes(t,
			streamtest.Early(between(0, 60), of("a", 1)).AtStep(4),
			streamtest.OnTime(between(0, 60), of("a", 2)).AtStep(8))
		if took := time.Since(began).Truncate(time.Millisecond); took != 24*hour()+19*time.Second {
			t.Errorf("took %v of the bubble's time", took)
		}
	})
}

func TestPanesDoNotDependOnTheClock(t *testing.T) {
	var p model.Pipeline
	captured := captureAllAggregations(&p)
	streamtest.Run(t, &p)
	synctest.Test(t, func(t *testing.T) {
		for _, n := range []int{1, 2, 5} {
			var q model.Pipeline
			again := captureAllAggregations(&q)
			streamtest.Run(t, &q, streamtest.BubbleClock(), streamtest.Parallelism(n))
			for i := range captured {
				again[i].WantPanes(t, captured[i].Panes()...)
			}
		}
	})
}

func TestSourceThatContinuesIsStoppedWithTheScript(t *testing.T) {
	var p model.Pipeline
	polled := transforms.Read(&p, poller{time.Hour})
	words := streamtest.NewStream[int](&p).Add(10*second, 1, 2).Watermark(60 * second).End()
	streamtest.Collect(t, transforms.CombineGlobally(transforms.Window(words, minutes(0, 0)), transforms.Sum)).WantPanes(t,
		streamtest.OnTime(between(0, 60), 3).AtStep(2))
	streamtest.Collect(t, polled).WantEmpty(t)
}

func TestMisuseOfTheOptionsOfAJob(t *testing.T) {
	for want, opts := range map[string][]streamtest.Option{
		"BubbleClock used outside a synctest bubble; wrap the test in synctest.Test":     {streamtest.BubbleClock()},
		"StopAfter has no effect on RunBy; stop the job in the function passed to RunBy": {streamtest.RunBy(direct.Runner{}.Run), streamtest.StopAfter(time.Hour)},
	} {
		var p model.Pipeline
		streamtest.NewStream[int](&p).Add(0, 1).End()
		said := failureMessage(t, func(t testing.TB) { streamtest.Run(t, &p, opts...) })
		if said := strings.TrimSpace(said); said != want {
			t.Errorf("\n got %s\nwant %s", said, want)
		}
	}
}

// A pipeline that ran on a synctest clock can run again on its own clock.
func TestEventAndProcessingTimeTogether(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(0, "a").Elapse(time.Hour).End()
	counts := streamtest.Capture(count(words, earlyFiringMinutes(time.Minute)))
	synctest.Test(t, func(t *testing.T) { streamtest.Run(t, &p, streamtest.BubbleClock()) })
	want := counts.Panes()
	for range 2 {
		streamtest.Run(t, &p)
		counts.WantPanes(t, want...)
	}
}
