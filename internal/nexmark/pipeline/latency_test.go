package pipeline

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/nexmark/oracle"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/nexmark"
)

// stallingSource is a paced source whose readers block during the interval [from, to) of the schedule.
type stallingSource struct {
	paced
	from, to time.Duration
}

func (s stallingSource) Open(ctx context.Context, split source.Split) (source.Reader[nexmark.Event], error) {
	r, err := s.paced.Open(ctx, split)
	return stallingReader{r, s}, err
}

type stallingReader struct {
	source.Reader[nexmark.Event]
	of stallingSource
}

func (r stallingReader) Read(ctx context.Context, limit int, emit func(*nexmark.Event, model.Timestamp)) (source.Status, error) {
	if now := r.of.schedule.elapsed(); r.of.from <= now && now < r.of.to {
		time.Sleep(r.of.to - now)
	}
	return r.Reader.Read(ctx, limit, emit)
}

// runWithStall runs q with a stall, checks the result, and returns the latency. It runs in a synctest bubble, where time
// advances only while goroutines are blocked.
func runWithStall(t *testing.T, p Pace, q nexmark.Query, c nexmark.Config, from, to time.Duration) (latency Latency, took time.Duration) {
	t.Helper()
	want, err := oracle.Compute(q, c.Events)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := &schedule{events: c.Events, rate: p.Rate}
		var got nexmark.Result
		if got, latency, err = p.run(t.Context(), q, c, s, stallingSource{paced{s}, from, to}); err != nil || got != want {
			t.Fatalf("%s: got %s, %v, want %s", q, got.Checksum(), err, want.Checksum())
		}
		took = s.elapsed()
	})
	return latency, took
}

// approxEqualLatency reports whether got equals want, within one poll interval plus the histogram's rounding error.
func approxEqualLatency(got, want time.Duration) bool {
	return (got - want).Abs() <= pacedPollInterval+want/100
}

func TestEventsComeAtTheirRateAndResultsWithinAPoll(t *testing.T) {
	for q, results := range map[nexmark.Query]int64{nexmark.Q1: 110_400, nexmark.Q5: 5, nexmark.Q8: 6_000} {
		for _, workers := range []int{1, 3, 12} { // with 12, some splits have no event in a millisecond
			got, took := runWithStall(t, Pace{Rate: 700_000}, q, nexmark.Config{Events: 120_000, Parallelism: workers}, 0, 0)
			if got.Results != results || got.Max > pacedPollInterval || !approxEqualLatency(took, 171*time.Millisecond) {
				t.Errorf("%s on %d workers: got %+v in %v, want %d results", q, workers, got, took, results)
			}
		}
	}
}

// The source stalls for 800 ms of a one-second job. Latency measured from the time an event is read would hide the
// stall (coordinated omission).
func TestAStallShowsInAllEventsThatItHeldUp(t *testing.T) {
	const ms = time.Millisecond
	got, took := runWithStall(t, Pace{Rate: 20_000}, nexmark.Q1, nexmark.Config{Events: 20_000, Parallelism: 2}, 100*ms, 900*ms)
	if got.Results != 18_400 || !approxEqualLatency(got.P50, 300*ms) || !approxEqualLatency(got.P99, 790*ms) || !approxEqualLatency(got.P999, 799*ms) || !approxEqualLatency(got.Max, 800*ms) {
		t.Errorf("got %+v", got)
	}
	if !approxEqualLatency(took, time.Second) {
		t.Errorf("the stall moved the schedule: the run took %v", took)
	}
}

// A Q5 window ends every 20 ms, and a Q8 window every 100 ms.
func TestAStallShowsInAllWindowsThatItHeldUp(t *testing.T) {
	const ms = time.Millisecond
	c := nexmark.Config{Events: 190_000, Parallelism: 2}
	// The windows that end at 40, 60, ... 160 ms are delayed by 130, 110, ... 10 ms. The windows that end at 20 and 180
	// ms are not delayed.
	if got, _ := runWithStall(t, Pace{Rate: 1e6}, nexmark.Q5, c, 30*ms, 170*ms); got.Results != 9 || !approxEqualLatency(got.P50, 50*ms) || !approxEqualLatency(got.Max, 130*ms) {
		t.Errorf("q5: got %+v", got)
	}
	if got, _ := runWithStall(t, Pace{Rate: 1e6}, nexmark.Q8, c, 30*ms, 170*ms); !approxEqualLatency(got.P50, 70*ms) || !approxEqualLatency(got.Max, 70*ms) {
		t.Errorf("q8: got %+v", got)
	}
}

// Results that are due after the warm-up are measured, even if a stall that began during the warm-up delays them.
func TestWarmupUsesTheDueTimeOfResults(t *testing.T) {
	const ms = time.Millisecond
	got, _ := runWithStall(t, Pace{Rate: 10_000, Warmup: 500 * ms}, nexmark.Q1, nexmark.Config{Events: 10_000, Parallelism: 2}, 100*ms, 600*ms)
	if got.Results != 4_600 || !approxEqualLatency(got.Max, 100*ms) {
		t.Errorf("got %+v", got)
	}
}

// At this rate, the last event of the first window is due 10 ms before the first event after that window.
func TestAWindowDoesNotCloseBeforeItIsDue(t *testing.T) {
	got, _ := runWithStall(t, Pace{Rate: 1_000}, nexmark.Q5, nexmark.Config{Events: 20_001, Parallelism: 1}, 0, 0)
	if got.Results != 1 || got.Max > pacedPollInterval {
		t.Errorf("got %+v", got)
	}
}

func TestPaceErrors(t *testing.T) {
	for _, c := range []struct {
		pace  Pace
		query nexmark.Query
		want  string
	}{
		{Pace{}, nexmark.Q1, "rate of 0 events per second"},
		{Pace{Rate: 1e9}, nexmark.Q9, `latency is not supported for query "q9"; supported queries: [q1 q5 q8]`},
		{Pace{Rate: 1e9}, nexmark.Q5, "no result was due"},
		{Pace{Rate: 1e9, Warmup: time.Second}, nexmark.Q1, "use more events or a shorter warm-up"},
	} {
		if _, _, err := c.pace.Run(t.Context(), c.query, nexmark.Config{Events: 100, Parallelism: 1}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func TestPercentilesMatchASortedListRoundedUp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{1, 2, 999, 1000, 5001} {
		var h, other histogram
		list := make([]time.Duration, n)
		for i := range list {
			list[i] = time.Duration(random.Int64() >> random.IntN(64))
			[]*histogram{&h, &other}[i%2].add(list[i])
		}
		h.merge(&other)
		slices.Sort(list)
		for thousandths := 1; thousandths <= 1000; thousandths++ {
			want := list[(n*thousandths+999)/1000-1]
			if got := h.quantile(int64(thousandths)); got < want || got-want > want/100 || got > list[n-1] {
				t.Fatalf("%d thousandths of %d: got %d, want %d", thousandths, n, got, want)
			}
		}
	}
}
