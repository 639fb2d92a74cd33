package direct_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// stridedSource is a source in which each split is an ascending sequence with its own start and stride. The event time of
// number i is i microseconds.
type stridedSource struct {
	list  [][3]int // the start, stride and end of each split
	whole bool     // readers do not support dynamic splitting
}

func (stridedSource) Bounded() bool { return true }

func (l stridedSource) Splits(context.Context, int) (list []source.Split, err error) {
	for _, x := range l.list {
		list = append(list, stridedSplit(x[0], x[1], x[2]))
	}
	return list, nil
}

func stridedSplit(from, step, to int) source.Split {
	return source.Split{ID: fmt.Sprint(from), Position: fmt.Appendf(nil, "%d %d %d", from, step, to), Size: int64((to - from) / step)}
}

func (l stridedSource) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	r := &stridedReader{whole: l.whole}
	_, err := fmt.Sscan(string(s.Position), &r.next, &r.step, &r.end)
	r.from = r.next
	return r, err
}

type stridedReader struct {
	from, next, step, end int
	whole                 bool
}

func (r *stridedReader) Read(_ context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && r.next < r.end; limit-- {
		v := r.next
		r.next += r.step
		emit(&v, model.Timestamp(v))
	}
	return source.Status{Done: r.next >= r.end}, nil
}

func (r *stridedReader) Position() source.Split     { return stridedSplit(r.next, r.step, r.end) }
func (r *stridedReader) Watermark() model.Timestamp { return model.Timestamp(r.next) }
func (r *stridedReader) Close() error               { return nil }

func (r *stridedReader) Progress() source.Progress {
	return source.Progress{Done: int64((r.next - r.from) / r.step), Total: int64((r.end - r.from) / r.step)}
}

func (r *stridedReader) TrySplit(fraction float64) (source.Split, bool, error) {
	at := r.next + max(1, int(fraction*float64((r.end-r.next)/r.step)))*r.step
	if r.whole || at >= r.end {
		return source.Split{}, false, nil
	}
	residual := stridedSplit(at, r.step, r.end)
	r.end = at
	return residual, true, nil
}

// roundRobinDriver schedules the tasks round-robin, so that none gets ahead by chance.
type roundRobinDriver struct{}

func (roundRobinDriver) Now() time.Time                            { return time.Unix(0, 0) }
func (roundRobinDriver) AfterFunc(time.Duration, func()) env.Timer { return time.NewTimer(0) }
func (roundRobinDriver) Limits() env.Limits {
	return env.Limits{Batch: 64, Mailbox: 64, Messages: 64, Cells: 64}
}
func (roundRobinDriver) Next(env.SchedulingChoices) (env.Action, error) {
	return env.Action{Do: env.Step}, nil
}
func (roundRobinDriver) Dead() bool { return false }

// However a source with event times is split, no element is read long before elements with earlier timestamps.
// Otherwise windows would stay open until the end of the input.
func TestABoundedSourceIsReadInTheOrderOfEventTime(t *testing.T) {
	const n, batch, turn = 64_000, 4, 64
	const looks = 8 * batch // one batch is read from the start of each of the 8 splits
	one := stridedSource{list: [][3]int{{0, 1, n}}}
	var days, servers stridedSource
	for i := range 8 {
		days.list = append(days.list, [3]int{n / 8 * i, 1, n / 8 * (i + 1)})
		servers.list = append(servers.list, [3]int{i, 8, n})
	}
	slices.Reverse(days.list) // a file listing may return the days in any order
	daysWhole := stridedSource{list: days.list, whole: true}
	for _, c := range []struct {
		name  string
		src   stridedSource
		tasks int
		want  int // the maximum number of elements read ahead of an earlier, unread element
	}{
		{"one file", one, 1, 0},
		{"one file", one, 2, 2 * turn},
		{"one file", one, 4, 4 * turn},
		{"consecutive files", days, 1, looks},
		{"consecutive files", days, 4, 4*turn + looks},
		{"consecutive unsplittable files", daysWhole, 2, n/8 + looks},
		{"overlapping files", servers, 1, 8*turn + looks},
		{"overlapping files", servers, 4, 8*turn + looks},
	} {
		t.Run(fmt.Sprintf("%s, %d tasks", c.name, c.tasks), func(t *testing.T) {
			var p model.Pipeline
			read, lowest, count, ahead := make([]bool, n+1), 0, 0, 0
			transforms.ForEachElement(transforms.Read(&p, c.src), func(_ context.Context, e model.Element[int]) error {
				for read[e.Value] = true; read[lowest]; lowest++ {
				}
				count++
				ahead = max(ahead, count-lowest)
				return nil
			})
			ctx := env.WithDriver(t.Context(), roundRobinDriver{})
			if _, err := (direct.Runner{Parallelism: c.tasks, SourceBatch: batch}).Run(ctx, &p); err != nil {
				t.Fatal(err)
			}
			if count != n || ahead > c.want {
				t.Errorf("%d of %d numbers were read, up to %d before others that are earlier, want %d at most", count, n, ahead, c.want)
			}
		})
	}
}

// The watermark advances even if splits are shorter than a batch and slow to process, so windows fire long before all
// input is read.
func TestWatermarkFollowsTheSlowestSplit(t *testing.T) {
	const n = 8000
	var short stridedSource
	for from := 0; from < n; from += 200 {
		short.list = append(short.list, [3]int{from, 1, from + 200})
	}
	for name, src := range map[string]stridedSource{"short splits": short, "one split": {list: [][3]int{{0, 1, n}}, whole: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				var read, fired, inTime atomic.Int64
				numbers := transforms.Map(transforms.Read(&p, src), func(v int) int {
					time.Sleep(time.Millisecond)
					read.Add(1)
					return v
				})
				hundreds := transforms.Window(numbers, model.WindowingStrategy{Windows: windowing.Fixed{Size: 100 * time.Microsecond}})
				transforms.ForEachElement(transforms.CombineGlobally(hundreds, transforms.Counting), func(context.Context, model.Element[int64]) error {
					if fired.Add(1); read.Load() < n {
						inTime.Add(1)
					}
					return nil
				})
				if _, err := (direct.Runner{Parallelism: 4}).Run(t.Context(), &p); err != nil {
					t.Fatal(err)
				}
				if fired.Load() != n/100 || inTime.Load() < n/100*9/10 {
					t.Errorf("%d of %d windows fired, and %d of them before all was read", fired.Load(), n/100, inTime.Load())
				}
			})
		})
	}
}

// nonResumableStridedSource is a stridedSource that cannot be resumed.
type nonResumableStridedSource struct {
	stridedSource
	opened *atomic.Int64
}

func (nonResumableStridedSource) Forgets() string { return "a pipe has no past" }

func (s nonResumableStridedSource) Open(ctx context.Context, x source.Split) (source.Reader[int], error) {
	s.opened.Add(1)
	return s.stridedSource.Open(ctx, x)
}

func TestNonReplayableSourceIsOpenedOnce(t *testing.T) {
	src := nonResumableStridedSource{stridedSource{list: [][3]int{{0, 4, 1000}, {1, 4, 1000}, {2, 4, 1000}, {3, 4, 1000}}, whole: true}, new(atomic.Int64)}
	var p model.Pipeline
	transforms.ForEachElement(transforms.Read(&p, src), func(context.Context, model.Element[int]) error { return nil })
	report, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
	if err != nil || report.Sources[0].Elements != 1000 || src.opened.Load() != 4 {
		t.Errorf("%d elements were read by %d readers, want 1000 by 4: %v", report.Sources[0].Elements, src.opened.Load(), err)
	}
}

// sides is a stridedSource whose splits are all read concurrently.
type sides struct{ stridedSource }

func (sides) Concurrent() {}

// A task that reads several splits concurrently alternates between them, however slow their elements are to process.
func TestSlowSplitsAreReadSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 4000
		var p model.Pipeline
		read, lowest, count, ahead := make([]bool, n+1), 0, 0, 0
		transforms.ForEachElement(transforms.Read(&p, sides{stridedSource{list: [][3]int{{0, 2, n}, {1, 2, n}}}}), func(_ context.Context, e model.Element[int]) error {
			time.Sleep(time.Millisecond)
			for read[e.Value] = true; read[lowest]; lowest++ {
			}
			count++
			ahead = max(ahead, count-lowest)
			return nil
		})
		if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if count != n || ahead > n/8 {
			t.Errorf("%d of %d numbers were read, up to %d before others that are earlier", count, n, ahead)
		}
	})
}
