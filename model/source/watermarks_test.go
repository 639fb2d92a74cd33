package source_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

func discardElement(*int, model.Timestamp) {}

func setProcessingTime[T any](t *testing.T, r source.Reader[T], now model.Timestamp) {
	t.Helper()
	k, ok := r.(source.Clocked)
	if !ok {
		t.Fatal("the reader does not use processing time")
	}
	k.AdvanceProcessingTime(now)
}

func TestWallTimeTrailsProcessingTime(t *testing.T) {
	src := source.WithEventTime(events{10, none, 99}, seconds, source.WallTime(5*time.Second))
	r := open(t, src, onlySplit(t, src))
	if w := r.Watermark(); w != model.MinTimestamp {
		t.Errorf("before the time is known, the watermark is %v", w)
	}
	var stamps []model.Timestamp
	for _, now := range []int{20, 30, 25} { // 25 is ignored, because processing time never goes back
		setProcessingTime(t, r, seconds(now))
		if _, err := r.Read(context.Background(), 1, func(_ *int, at model.Timestamp) { stamps = append(stamps, at) }); err != nil {
			t.Fatal(err)
		}
	}
	if stamps[0] != seconds(10) || stamps[1] != seconds(25) || stamps[2] != seconds(99) {
		t.Errorf("the elements are stamped %v: one without an event time should have the watermark", stamps)
	}
	if w := r.Watermark(); w != seconds(25) {
		t.Errorf("5 s behind 30 s, the watermark is %v", w)
	}
	resumed := open(t, src, r.Position())
	if w := resumed.Watermark(); w != seconds(25) {
		t.Errorf("resumed, before the time is known, the watermark is %v, and was at 25 s", w)
	}
}

// The clock was ahead when the position was saved. A reader that resumes from that position advances its watermark
// without waiting for its own clock to catch up.
func TestWallTimeAdvancesAfterTheClockIsSetBack(t *testing.T) {
	src := source.WithEventTime(events{none}, seconds, source.WallTime(0))
	ahead := open(t, src, onlySplit(t, src))
	setProcessingTime(t, ahead, seconds(1000))
	resumed := open(t, src, ahead.Position())
	for _, now := range []int{20, 30, 25} {
		setProcessingTime(t, resumed, seconds(now))
	}
	if w := resumed.Watermark(); w != seconds(1010) {
		t.Errorf("ten seconds after it was at 1000 s, the watermark is at %v", w)
	}
	// One task of a job may receive a processing-time update slightly later than another.
	part := open(t, src, resumed.Position())
	setProcessingTime(t, part, seconds(1010)-1000)
	setProcessingTime(t, part, seconds(1020))
	if w := part.Watermark(); w != seconds(1020) {
		t.Errorf("at 1020 s, it is at %v", w)
	}
}

// Elements that carry their own event times are late only until the clock catches up with the watermark.
func TestWallTimeWaitsWhereElementsHaveEventTimes(t *testing.T) {
	src := source.WithEventTime(events{20, 21, 22}, seconds, source.WallTime(0))
	ahead := open(t, src, onlySplit(t, src))
	setProcessingTime(t, ahead, seconds(1000))
	read := func(r source.Reader[int]) {
		if _, err := r.Read(t.Context(), 1, discardElement); err != nil {
			t.Fatal(err)
		}
	}
	wantAt := func(r source.Reader[int], now, want int) {
		t.Helper()
		setProcessingTime(t, r, seconds(now))
		if w := r.Watermark(); w != seconds(want) {
			t.Errorf("at %d s, the watermark is at %v, want %d s", now, w, want)
		}
	}
	// The clock is set back by 980 s between two jobs.
	resumed := open(t, src, ahead.Position())
	setProcessingTime(t, resumed, seconds(20))
	read(resumed)
	wantAt(resumed, 500, 1000)
	wantAt(resumed, 1001, 1001)
	// The clock is set back by 300 s during a job, so processing time is ahead of the clock from then on.
	read(resumed)
	resumed.(source.Corrected).SetAhead(300 * time.Second)
	wantAt(resumed, 1200, 1001)
	wantAt(resumed, 1400, 1100)
	// A reader that resumes from this position applies the offset even before its first read.
	again := open(t, src, resumed.Position())
	again.(source.Corrected).SetAhead(300 * time.Second)
	wantAt(again, 1500, 1200)
}

// listedWatermarkSource is an events source whose reader takes its watermarks from a list.
type listedWatermarkSource struct {
	events
	watermarks []int
}

func (s listedWatermarkSource) Open(ctx context.Context, split source.Split) (source.Reader[int], error) {
	r, err := s.events.Open(ctx, split)
	return listedWatermarkReader{r.(*eventsReader), s.watermarks}, err
}

type listedWatermarkReader struct {
	*eventsReader
	watermarks []int
}

func (r listedWatermarkReader) Watermark() model.Timestamp { return seconds(r.watermarks[r.next]) }

// TrySplit moves all but one of the remaining elements to the residual.
func (r listedWatermarkReader) TrySplit(float64) (source.Split, bool, error) {
	if len(r.events)-r.next < 2 {
		return source.Split{}, false, nil
	}
	residual := (&eventsReader{r.events, r.next + 1}).Position()
	residual.ID = "residual"
	r.events = r.events[:r.next+1]
	return residual, true, nil
}

func TestManualUsesTheReadersWatermark(t *testing.T) {
	src := source.WithEventTime(listedWatermarkSource{events{10, 20, 30}, []int{none, 5, 3, 8}}, seconds, source.Manual())
	r := open(t, src, onlySplit(t, src))
	for i, want := range []int{none, 5, 5, 8} { // the watermark stays at 5 when the reader reports 3
		if w := r.Watermark(); w != seconds(want) {
			t.Errorf("after %d elements, the watermark is %v, want %v", i, w, seconds(want))
		}
		resumed := open(t, src, r.Position())
		if w := resumed.Watermark(); w != seconds(want) {
			t.Errorf("resumed after %d elements, the watermark is %v, want %v", i, w, seconds(want))
		}
		if _, err := r.Read(context.Background(), 1, discardElement); err != nil {
			t.Fatal(err)
		}
	}
}

// A residual inherits the watermark of the original split, under every watermark strategy.
func TestAResidualHasTheWatermarkOfTheWhole(t *testing.T) {
	for _, w := range []source.Watermarks{source.Monotonic(), source.BoundedOutOfOrderness(time.Second), source.Manual(), source.WallTime(time.Minute)} {
		src := source.WithEventTime(listedWatermarkSource{events{10, 20, 30, 40}, []int{none, 5, 7, 9, 11}}, seconds, w)
		r := open(t, src, onlySplit(t, src))
		if k, ok := r.(source.Clocked); ok {
			k.AdvanceProcessingTime(seconds(100))
		}
		r.Read(context.Background(), 2, discardElement)
		before := r.Watermark()
		residual, ok, err := r.(source.Splitter).TrySplit(0.5)
		if !ok || err != nil {
			t.Fatalf("%v: TrySplit: %t, %v", w, ok, err)
		}
		rest := open(t, src, residual)
		if got := rest.Watermark(); w != source.Manual() && got != before || got < before {
			t.Errorf("%v: the watermark of the residual is %v, and was %v before the cut", w, got, before)
		}
		if got := readTrace(t, rest); len(got) != 2 || !strings.HasPrefix(got[0], "40 ") {
			t.Errorf("%v: the residual is %v, want the last element", w, got)
		}
	}
}

func TestWrappingAnUnsplittableReaderKeepsItUnsplittable(t *testing.T) {
	src := source.WithEventTime(events{1, 2, 3}, seconds, source.Monotonic())
	r := open(t, src, onlySplit(t, src))
	if _, ok, err := r.(source.Splitter).TrySplit(0); ok || err != nil {
		t.Errorf("TrySplit: %t, %v", ok, err)
	}
	if _, ok := r.(source.Clocked); ok {
		t.Error("a reader that does not use processing time implements Clocked")
	}
}

// idleTimeoutSource is an events source that declares an idle timeout.
type idleTimeoutSource struct{ events }

func (idleTimeoutSource) IdleAfter() time.Duration { return time.Minute }

func TestIdlenessIsThatOfTheWatermarksOrOfTheSource(t *testing.T) {
	for _, c := range []struct {
		src  source.Source[int]
		want time.Duration
	}{
		{source.WithWatermarks[int](events{}, source.Monotonic()), 0},
		{source.WithWatermarks[int](events{}, source.Monotonic().IdleAfter(time.Hour)), time.Hour},
		{source.WithWatermarks[int](idleTimeoutSource{}, source.Monotonic()), time.Minute},
		{source.WithWatermarks[int](idleTimeoutSource{}, source.Monotonic().IdleAfter(time.Hour)), time.Hour},
	} {
		if i, ok := source.As[source.Idling](c.src); !ok || i.IdleAfter() != c.want {
			t.Errorf("%v is idle after %v, want %v", c.src, i.IdleAfter(), c.want)
		}
	}
}

func TestWatermarkDescriptions(t *testing.T) {
	for want, w := range map[string]source.Watermarks{
		"monotonic":                 {},
		"out of order by 1s":        source.BoundedOutOfOrderness(time.Second),
		"by the reader":             source.Manual(),
		"0s behind processing time": source.WallTime(0),
		"1s behind processing time, idle after 1m0s":                          source.WallTime(time.Second).IdleAfter(time.Minute),
		"monotonic, at most 1s ahead of the clock, splits at most 1m0s apart": source.Monotonic().MaxAhead(time.Second).MaxDrift(time.Minute),
		"monotonic, 1s behind the clock while there is nothing":               source.Monotonic().FollowClock(time.Second),
	} {
		if w.String() != want || w.Validate() != nil {
			t.Errorf("%v, and %v; want %q", w, w.Validate(), want)
		}
	}
	for want, w := range map[string]source.Watermarks{
		"source.WallTime(-1s)":         source.WallTime(-time.Second),
		"Watermarks.IdleAfter(-1s)":    source.Monotonic().IdleAfter(-time.Second),
		"source.BoundedOutOfOrderness": source.BoundedOutOfOrderness(-time.Second),
		"Watermarks.MaxAhead(-1s)":     source.Monotonic().MaxAhead(-time.Second),
		"Watermarks.FollowClock(-1s)":  source.Monotonic().FollowClock(-time.Second),
		"remove FollowClock":           source.Manual().FollowClock(time.Second),
		"remove MaxAhead":              source.WallTime(0).MaxAhead(time.Second),
		"Watermarks.MaxDrift(-1s)":     source.Monotonic().MaxDrift(-time.Second),
	} {
		if err := w.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: want a validation error containing %q, got %v", w, want, err)
		}
	}
}

func TestErrorsInSequencesAndInstants(t *testing.T) {
	early, late := time.Unix(0, 0), time.Unix(9, 0)
	for want, src := range map[string]source.Validator{
		"unless Unbounded is set": source.Sequence{From: 1},
		"neither may be negative": source.Sequence{Count: -1, Per: time.Second},
		"set both":                source.Sequence{Count: 1},
		"whole microseconds":      source.Sequence{Count: 1, Per: time.Nanosecond},
		"shorten Per":             source.Sequence{Count: 1 << 40, Per: time.Second},
		"must be positive":        source.Periodic{},
		"be whole microseconds":   source.Periodic{Interval: 1500},
		"End is before Start":     source.Periodic{Interval: time.Second, Start: late, End: early},
	} {
		if err := src.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want an error containing %q", src, err, want)
		}
	}
}

func TestPositionsOfOtherSequencesAreRejected(t *testing.T) {
	ctx := context.Background()
	for _, p := range []string{"", "sequence 2 0 0 9 1 0", "sequence 1 0 0 11 1 0", "sequence 1 5 4 9 1 0", "sequence 1 -1 0 9 1 0", "sequence 1 0 0 9 0 0", "sequence 1 0 0 9 11 0"} {
		if _, err := (source.Sequence{To: 10}).Open(ctx, source.Split{ID: "a", Position: []byte(p)}); err == nil || !strings.Contains(err.Error(), `split "a"`) {
			t.Errorf("position %q was accepted, or the error does not name its split: %v", p, err)
		}
	}
	if _, err := (source.Periodic{Interval: time.Second}).Open(ctx, source.Split{ID: "a", Position: []byte("periodic 1 5 4")}); err == nil {
		t.Error("a position before the first instant was accepted")
	}
}

// The rate is respected for numbers of any magnitude: number k is due k·Per/Count after the start, rounded down.
func TestRateIsRespected(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := source.Sequence{
			From: rapid.Int64Range(-1<<40, 1<<40).Draw(rt, "from"), Unbounded: true,
			Count: rapid.Int64Range(1, 1000).Draw(rt, "count"),
			Per:   time.Duration(rapid.Int64Range(1, 1e7).Draw(rt, "per")) * time.Microsecond,
			Start: time.Unix(0, 0),
		}
		splits, err := s.Splits(context.Background(), 3)
		if err != nil || len(splits) != 1 {
			rt.Fatalf("%v, %v", splits, err)
		}
		r, err := s.Open(context.Background(), splits[0])
		if err != nil {
			rt.Fatal(err)
		}
		now := model.Timestamp(rapid.Int64Range(0, 1e6).Draw(rt, "now"))
		r.(source.Clocked).AdvanceProcessingTime(now)
		k := int64(0)
		emit := func(v *int64, at model.Timestamp) {
			want := model.Timestamp(k * int64(s.Per/time.Microsecond) / s.Count)
			if *v != s.From+k || at != want || at > now {
				rt.Fatalf("number %d was emitted as %d at %d, want at %d, and now is %d", k, *v, at, want, now)
			}
			k++
		}
		status, err := r.Read(context.Background(), 100, emit)
		if err != nil {
			rt.Fatal(err)
		}
		next := model.Timestamp(k * int64(s.Per/time.Microsecond) / s.Count)
		if k < 100 && (next <= now || status.ResumeAfter != next.Sub(now)) || r.Watermark() != next {
			rt.Fatalf("after %d numbers, at %d, the status is %+v and the watermark %v; the next is due at %v", k, now, status, r.Watermark(), next)
		}
	})
}

// The third element has a timestamp in the year 2096. It must not make the following elements late.
func TestTimesFarAheadDoNotMoveTheWatermark(t *testing.T) {
	src := source.WithEventTime(events{10, 3620, 4_000_000_000, 3590, 3700}, seconds, source.Monotonic().MaxAhead(time.Hour))
	r := open(t, src, onlySplit(t, src))
	for i, want := range []int{10, 3620, 3620, 3620, 3700} {
		setProcessingTime(t, r, seconds(20+100*(i/4)))
		if _, err := r.Read(t.Context(), 1, func(_ *int, at model.Timestamp) {
			if i == 2 && at != seconds(4_000_000_000) {
				t.Errorf("the element of 2096 is stamped %v", at)
			}
		}); err != nil {
			t.Fatal(err)
		}
		if w := r.Watermark(); w != seconds(want) {
			t.Errorf("after %d elements, the watermark is %v, want %v", i+1, w, seconds(want))
		}
	}
}

// As with a quiet topic, the reader is idle after each element. After a restart, the watermark resumes from its
// previous value.
func TestWatermarkFollowsTheClockWhileIdle(t *testing.T) {
	src := source.WithEventTime(clockPacedSource{100, 400}, seconds, source.BoundedOutOfOrderness(5*time.Second).FollowClock(time.Minute))
	r := open(t, src, onlySplit(t, src))
	for _, step := range []struct{ now, want int }{
		{101, 95},  // the first element
		{110, 95},  // no element; following the clock would give only 50
		{170, 110}, //
		{399, 339}, //
		{401, 395}, // the second element
		{500, 440}, //
	} {
		setProcessingTime(t, r, seconds(step.now))
		status, err := r.Read(t.Context(), 1, discardElement)
		if err != nil {
			t.Fatal(err)
		}
		if w := r.Watermark(); w != seconds(step.want) {
			t.Errorf("at %d s, the watermark is %v, want %v", step.now, w, seconds(step.want))
		}
		if status.ResumeAfter > time.Second {
			t.Errorf("at %d s, the reader asks to resume after %v", step.now, status.ResumeAfter)
		}
	}
	if w := open(t, src, r.Position()).Watermark(); w != seconds(440) {
		t.Errorf("after a restart, the watermark is %v", w)
	}
}

// clockPacedSource is a source that emits each element when the clock passes its event time.
type clockPacedSource []int

func (clockPacedSource) Bounded() bool { return false }
func (l clockPacedSource) Splits(ctx context.Context, n int) ([]source.Split, error) {
	return events(l).Splits(ctx, n)
}
func (l clockPacedSource) Open(ctx context.Context, s source.Split) (source.Reader[int], error) {
	r, err := events(l).Open(ctx, s)
	return &clockPacedReader{eventsReader: r.(*eventsReader)}, err
}

type clockPacedReader struct {
	*eventsReader
	now model.Timestamp
}

func (r *clockPacedReader) AdvanceProcessingTime(now model.Timestamp) { r.now = now }

func (r *clockPacedReader) Read(ctx context.Context, max int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.next < len(r.events) && seconds(r.events[r.next]) <= r.now {
		_, err := r.eventsReader.Read(ctx, 1, emit)
		return source.Status{}, err
	}
	return source.Status{ResumeAfter: time.Hour}, nil
}

// An opaqueSourceWrapper source is a wrapper that does not forward optional interfaces.
type opaqueSourceWrapper struct{ source.Source[int] }

func (b opaqueSourceWrapper) Unwrap() any { return b.Source }

func TestWrappersForwardOptionalInterfaces(t *testing.T) {
	src := opaqueSourceWrapper{source.WithWatermarks(opaqueSourceWrapper{idleTimeoutSource{}}, source.Monotonic())}
	if i, ok := source.As[source.Idling](src); !ok || i.IdleAfter() != time.Minute {
		t.Error("the wrapped source lost its idle timeout")
	}
	if _, ok := source.As[source.Growing](opaqueSourceWrapper{idleTimeoutSource{}}); ok {
		t.Error("a source that does not grow is a Growing one")
	}
	if _, ok := source.As[source.Idling](nil); ok {
		t.Error("nil is idle")
	}
}

// caughtUpSource is a source whose reader has no data, and reports that it was last caught up 30 seconds ago or, if known is
// false, never.
type caughtUpSource struct {
	clockPacedSource
	known bool
}

func (u caughtUpSource) Open(ctx context.Context, s source.Split) (source.Reader[int], error) {
	r, err := u.clockPacedSource.Open(ctx, s)
	return &caughtUpReader{r.(*clockPacedReader), u.known}, err
}

type caughtUpReader struct {
	*clockPacedReader
	known bool
}

func (r *caughtUpReader) CaughtUp() (time.Duration, bool) { return 30 * time.Second, r.known }

func TestWatermarkWaitsUntilTheReaderIsCaughtUp(t *testing.T) {
	for known, want := range map[bool]int{true: 970, false: 100} {
		src := source.WithEventTime[int](caughtUpSource{clockPacedSource{100}, known}, seconds, source.Monotonic().FollowClock(time.Minute))
		r := open(t, src, onlySplit(t, src))
		for _, now := range []int{101, 1060} {
			setProcessingTime(t, r, seconds(now))
			if _, err := r.Read(t.Context(), 1, discardElement); err != nil {
				t.Fatal(err)
			}
		}
		if w := r.Watermark(); w != seconds(want) {
			t.Errorf("known %t: the watermark is %v, want %v", known, w, seconds(want))
		}
	}
}
