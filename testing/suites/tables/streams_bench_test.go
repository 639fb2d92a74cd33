//go:build bench

package tables

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	tr "github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var streamSize = flag.Int64("size", 100, "usual number of elements per key in the state of BenchmarkStreamGrowth")

// stream returns -changes random values, one per second for each key. The number of keys leaves each key 25 times -size
// values. One value in every is delayed by up to delay, and the watermark lags by lag.
func stream(p *model.Pipeline, every uint64, delay, lag time.Duration) rows {
	keys := max(1, *changeCount / *streamSize / 25)
	at := func(i int64) model.Timestamp {
		t := model.Timestamp(1e15 + i*1e6/keys)
		if h := splitmix.Hash(uint64(-i)); h%every == 0 {
			t -= model.Timestamp(h >> 8 % uint64(delay.Microseconds()+1))
		}
		return t
	}
	numbers := tr.Read(p, live{source.WithEventTime(source.Sequence{To: *changeCount}, at, source.BoundedOutOfOrderness(lag))})
	return tr.Map(numbers, func(i int64) row { return model.KVOf(i%keys, int64(splitmix.Hash(uint64(i))>>40)) })
}

// live makes a source advance its watermark every 128 elements, like a topic whose reader has caught up.
type (
	live       struct{ source.Source[int64] }
	liveReader struct{ source.Reader[int64] }
)

func (live) Bounded() bool { return false }

func (l live) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	r, err := l.Source.Open(ctx, s)
	return liveReader{r}, err
}

func (r liveReader) Read(ctx context.Context, n int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	return r.Reader.Read(ctx, min(n, 128), emit)
}

// reminders sets a timer for each element.
type reminders struct {
	timers state.EventTimerFamily
	after  time.Duration
}

func (r reminders) Cells() []state.Cell { return []state.Cell{r.timers} }

func (r reminders) Process(_ context.Context, e *tr.Keyed[int64, int64], _ tr.Output[int64]) error {
	r.timers.Set(e, fmt.Sprint(e.Value), e.Timestamp.Add(r.after))
	return nil
}

func (reminders) OnTimer(context.Context, *tr.Firing[int64], tr.Output[int64]) error { return nil }

// recentValues emits the size of a map with an expiry after each element.
type recentValues struct{ seen state.Map[int64, bool] }

func (r recentValues) Cells() []state.Cell { return []state.Cell{r.seen} }

func (r recentValues) Process(_ context.Context, e *tr.Keyed[int64, int64], out tr.Output[int64]) error {
	r.seen.Put(e, e.Value, true)
	out.Emit(int64(r.seen.Len(e)))
	return nil
}

// BenchmarkStreamGrowth compares the CPU time of an element of an append-only stream at ten times -size with that at
// -size. Each case holds the elements of a duration d, which has that many elements per key.
func BenchmarkStreamGrowth(b *testing.B) {
	type span = time.Duration
	var p *model.Pipeline
	ordered := func() rows { return stream(p, 1, 0, 0) }
	unordered := func(d span) rows { return stream(p, 1, d, d) }
	late := func() rows { return stream(p, 10, 10*time.Second, 0) }
	in := func(c rows, w model.WindowFn) rows { return tr.Window(c, model.WindowingStrategy{Windows: w}) }
	fixed := func(d span) rows { return in(ordered(), windowing.Fixed{Size: d}) }
	float := tr.Field(func(v int64) float64 { return float64(v) }, tr.Sum[float64])
	pattern := func(d span, overlapping bool) {
		oneIn := func(n int64) func(int64, tr.Match[int64]) bool {
			return func(v int64, _ tr.Match[int64]) bool { return v%n == 1 }
		}
		steps := []tr.Step[int64]{{Name: "a", Where: oneIn(4)}, {Name: "b", Where: oneIn(3)}, {Name: "c", Where: oneIn(100_003)}}
		discard(tr.MatchPattern(ordered(), tr.Pattern[int64]{Steps: steps, Within: d, Overlapping: overlapping}, func(k int64, _ tr.Match[int64]) int64 { return k }))
	}
	self := func(r row) row { return r }
	lateBy := func(frame tr.Preceding) tr.Preceding { frame.Lateness = 10 * time.Second; return frame }
	grid, forever := tr.Grid{Every: time.Second, MaxGap: time.Minute}, 1000*time.Hour
	asOf := func(_, a, b int64, _ bool) int64 { return a + b }
	for _, c := range []struct {
		name  string
		build func(d span)
	}{
		{"OverSum", func(d span) { discard(tr.CombineOver(ordered(), tr.Preceding{Time: d}, tr.Sum)) }},
		{"OverMax", func(d span) { discard(tr.CombineOver(ordered(), tr.Preceding{Time: d}, tr.Max)) }},
		{"OverTop", func(d span) { discard(tr.CombineOver(ordered(), tr.Preceding{Time: d}, tr.Top(3, cmp.Compare[int64]))) }},
		{"OverUnordered", func(d span) { discard(tr.CombineOver(unordered(d), tr.Preceding{Time: d}, tr.Sum)) }},
		{"OverLateSum", func(d span) { discard(tr.CombineOver(late(), lateBy(tr.Preceding{Time: d}), tr.Sum)) }},
		{"OverLateFloats", func(d span) { discard(tr.CombineOver(late(), lateBy(tr.Preceding{Time: d}), float)) }},
		{"OverLateMax", func(d span) { discard(tr.CombineOver(late(), lateBy(tr.Preceding{Time: d}), tr.Max)) }},
		{"OverLateWindow", func(d span) {
			discard(tr.CombineOver(late(), lateBy(tr.Preceding{Window: windowing.Fixed{Size: d}}), tr.Max))
		}},
		{"Pattern", func(d span) { pattern(d, false) }},
		{"PatternOverlapping", func(d span) { pattern(d, true) }},
		{"Deduplicate", func(d span) { discard(tr.Deduplicate(ordered(), self, d)) }},
		{"Distinct", func(d span) { discard(tr.Distinct(fixed(d))) }},
		{"GroupByKey", func(d span) { discard(tr.GroupByKey(fixed(d))) }},
		{"CoGroup", func(d span) { discard(tr.CoGroup(fixed(d), fixed(d), func(int64, []int64, []int64, func(int)) {})) }},
		{"LatestPerKey", func(d span) { discard(tr.LatestPerKey(fixed(d))) }},
		{"SamplePerKey", func(d span) { discard(tr.SamplePerKey(fixed(d), 10)) }},
		{"OpenWindows", func(d span) { discard(tr.CombinePerKey(in(unordered(d), windowing.Fixed{Size: time.Second}), tr.Sum)) }},
		{"SessionWindows", func(d span) { discard(tr.GroupByKey(in(unordered(d), windowing.Sessions{Gap: time.Second}))) }},
		{"ShortSessions", func(d span) { discard(tr.GroupIntoSessions(unordered(d), time.Second, nil)) }},
		{"LongSessions", func(d span) {
			discard(tr.GroupIntoSessions(ordered(), forever, func(v int64) bool { return v%int64(d.Seconds()) == 0 }))
		}},
		{"JoinWithin", func(d span) {
			discard(tr.JoinWithin(unordered(d), unordered(d), tr.Within{After: time.Second}, paired))
		}},
		{"FullJoinWithin", func(d span) {
			discard(tr.FullJoinWithin(ordered(), ordered(), tr.Within{Before: -d, After: d}, func(k, _, _ int64, _, _ bool) int64 { return k }))
		}},
		{"JoinAsOf", func(d span) { discard(tr.JoinAsOf(unordered(d), unordered(d), asOf)) }},
		{"JoinAsOfHistory", func(d span) { discard(tr.JoinAsOf(late(), ordered(), asOf, tr.HistoryRetention(d))) }},
		{"OrderByTime", func(d span) { discard(tr.OrderByTime(unordered(d), nil)) }},
		{"FillGaps", func(d span) { discard(tr.FillGaps(unordered(d), grid, tr.Linear)) }},
		{"TimeWeightedMean", func(d span) { discard(tr.TimeWeightedMean(unordered(d), grid)) }},
		{"GroupIntoBatches", func(d span) { discard(tr.GroupIntoBatches(ordered(), tr.Batches{Values: int(d.Seconds())})) }},
		{"ExpiringTable", func(d span) { discard(tr.ExpiringTable(tr.Swap(ordered()), d)) }},
		{"LimitRate", func(d span) { discard(tr.LimitRate(ordered(), 1e6*int(d.Seconds()), time.Second)) }},
		{"Wait", func(d span) { discard(tr.Wait(fixed(d), fixed(d))) }},
		{"MapLen", func(d span) {
			discard(tr.ParDoKeyed(ordered(), recentValues{state.NewMap[int64, bool]("seen", state.ExpireAfterEventTime(d))}))
		}},
		{"Timers", func(d span) { discard(tr.ParDoKeyed(ordered(), reminders{state.NewEventTimerFamily("due"), d})) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			perElement := func(size int64) float64 {
				seconds := cpuSeconds(b, func(built *model.Pipeline) { p = built; c.build(span(size) * time.Second) })
				b.ReportMetric(seconds/float64(*changeCount)*1e6, fmt.Sprintf("µs/element-at-%d", size))
				return seconds
			}
			for b.Loop() {
				b.ReportMetric(perElement(10**streamSize)/perElement(*streamSize), "growth")
			}
		})
	}
}
