package direct_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A wall is a wall clock that can be set.
type wall struct {
	mu    sync.Mutex
	off   time.Duration
	begun time.Time
}

func newSettableWallClock(off time.Duration) *wall { return &wall{off: off, begun: time.Now()} }

func (w *wall) set(by time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.off += by
}

func (w *wall) read() (time.Time, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.off).Round(0), time.Since(w.begun)
}

const year = 365 * 24 * time.Hour

// timedEventRecorder records when processing-time events occur.
type timedEventRecorder struct {
	mu   sync.Mutex
	said []string
}

func (b *timedEventRecorder) say(what string, begun time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.said = append(b.said, fmt.Sprintf("%s after %v", what, time.Since(begun).Round(time.Second)))
}

// minuteTimerFn is a DoFn that sets a timer to fire a minute after each element.
type minuteTimerFn struct{ timer state.ProcessingTimer }

func (a minuteTimerFn) Cells() []state.Cell { return []state.Cell{a.timer} }
func (a minuteTimerFn) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
	a.timer.Set(e, state.Now(e).Add(time.Minute))
	return nil
}

func (minuteTimerFn) OnTimer(_ context.Context, _ *transforms.Firing[int], out transforms.Output[int]) error {
	out.Emit(0)
	return nil
}

func (minuteTimerFn) OnWindowExpiration(context.Context, *transforms.Firing[int], transforms.Output[int]) error {
	return nil
}

// build returns a pipeline in which each source emits one element ten seconds after the job starts. Each element leads
// to a timer, a pane or a wall-time window that fires within a minute.
func (b *timedEventRecorder) build(begun time.Time) *model.Pipeline {
	var p model.Pipeline
	one := func() *numbers {
		return &numbers{n: 2, unbounded: true, onRead: func(_ context.Context, next int) (*source.Status, error) {
			wait := 10*time.Second - time.Since(begun)
			if next == 1 {
				wait = time.Second
			}
			if wait > 0 {
				return &source.Status{ResumeAfter: wait}, nil
			}
			return nil, nil
		}}
	}
	timed := transforms.ParDoKeyed(transforms.KeyBy(one().read(&p), byUnits), minuteTimerFn{state.NewProcessingTimer("alarm")})
	b.told(timed, "a timer", begun)
	strategy := model.WindowingStrategy{
		Windows: windowing.Global{}, Panes: model.Discarding,
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Minute}},
	}
	paned := transforms.Read(&p, one(), model.Name("Paned"))
	b.told(transforms.CombineGlobally(transforms.Window(paned, strategy), transforms.Sum), "a pane", begun)
	none := func(int) model.Timestamp { return model.MinTimestamp }
	arrived := transforms.Read(&p, source.WithEventTime(one(), none, source.WallTime(0)), model.Name("Arrived"))
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}
	b.told(transforms.CombineGlobally(transforms.Window(arrived, minutes), transforms.Sum), "a window", begun)
	return &p
}

func (b *timedEventRecorder) told(c model.PCollection[int], what string, begun time.Time) {
	transforms.ForEachElement(c, func(context.Context, model.Element[int]) error {
		b.say(what, begun)
		return nil
	})
}

func TestNothingWaitsForAClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, w, log, out := time.Now(), newSettableWallClock(0), newCapturingLogger(), &timedEventRecorder{}
		stop := make(chan struct{})
		time.AfterFunc(10*time.Minute, func() { close(stop) })
		time.AfterFunc(30*time.Second, func() { w.set(-time.Hour) })
		r := direct.Runner{Parallelism: 2, SourceBatch: 1, Stop: stop, Logger: log.Logger}.By(w.read)
		if _, err := r.Run(t.Context(), out.build(begun)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		out.want(t, "a timer after 1m10s", "a pane after 1m10s", "a window after 1m0s")
		for _, want := range []string{"level=WARN", "the clock was set back", "by=1h0m0s ahead=1h0m0s"} {
			if log.count(want) != 1 {
				t.Errorf("the log has %q %d times, want it once:\n%s", want, log.count(want), log.lines.String())
			}
		}
	})
}

// An element sets a timer to fire a minute later. The machine is then suspended for an hour, during which the monotonic
// clock that drives system timers does not advance.
func TestTimersFireSoonAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, w, out := time.Now(), newSettableWallClock(0), &timedEventRecorder{}
		time.AfterFunc(35*time.Second, func() { w.set(time.Hour) })
		var p model.Pipeline
		src := &numbers{n: 1, unbounded: true}
		out.told(transforms.ParDoKeyed(transforms.KeyBy(src.read(&p), byUnits), minuteTimerFn{state.NewProcessingTimer("alarm")}), "a timer", begun)
		r := direct.Runner{Parallelism: 1, Stop: after(10 * time.Minute), Logger: silentLogger}.By(w.read)
		if _, err := r.Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		out.want(t, "a timer after 40s")
	})
}

// Elements are timestamped with the wall clock on arrival. After the clock is set back, they are late only until the
// clock catches up.
func TestElementsAreNotLateForEverAfterTheClockWasSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stop := newSettableWallClock(0), make(chan struct{})
		time.AfterFunc(10*time.Minute+time.Millisecond, func() { w.set(-5 * time.Minute) })
		time.AfterFunc(30*time.Minute+time.Millisecond, func() { close(stop) })
		due := time.Now()
		src := &numbers{n: 1 << 40, unbounded: true, onRead: func(context.Context, int) (*source.Status, error) {
			if wait := time.Until(due); wait > 0 {
				return &source.Status{ResumeAfter: wait}, nil
			}
			due = due.Add(time.Second)
			return nil, nil
		}}
		var p model.Pipeline
		stamped := source.WithEventTime[int](src, func(int) model.Timestamp { now, _ := w.read(); return model.TimestampOf(now) }, source.WallTime(10*time.Second))
		minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}
		transforms.CombineGlobally(transforms.Window(transforms.Read(&p, stamped), minutes), transforms.Counting)
		report, err := direct.Runner{Parallelism: 1, SourceBatch: 1, Stop: stop, Logger: silentLogger}.By(w.read).Run(t.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		// Five minutes of wall-clock time are repeated. The last window of that period is still open.
		if n := report.Dropped(); n < 200 || n > 300 {
			t.Errorf("%d of %d elements were dropped, want some of the 300 that arrived while the clock caught up", n, report.Sources[0].Elements)
		}
	})
}

// want checks that exactly these lines were recorded, in any order.
func (b *timedEventRecorder) want(t *testing.T, want ...string) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	got := map[string]int{}
	for _, s := range b.said {
		got[s]++
	}
	for _, s := range want {
		got[s]--
	}
	for s, n := range got {
		if n != 0 {
			t.Errorf("%q was recorded %d times more than wanted; all records: %q", s, n, b.said)
		}
	}
}

// A job whose clock is a year ahead leaves a checkpoint dated next year. The next job has the correct clock, and must
// not wait until that date.
func TestJobResumesFromACheckpointDatedInTheFuture(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		ahead := newSettableWallClock(year)
		stop := make(chan struct{})
		// Stop before the element arrives, and between two checkpoints, because the position records when the source was
		// last polled.
		time.AfterFunc(5500*time.Millisecond, func() { close(stop) })
		first := checkpointingRunner(fs).By(ahead.read)
		first.Stop = stop
		if _, err := first.Run(t.Context(), new(timedEventRecorder).build(time.Now())); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		begun, log, out := time.Now(), newCapturingLogger(), &timedEventRecorder{}
		stopped := make(chan struct{})
		time.AfterFunc(10*time.Minute, func() { close(stopped) })
		second := checkpointingRunner(fs).By(newSettableWallClock(0).read)
		second.Stop, second.Logger, second.SourceBatch = stopped, log.Logger, 1
		if _, err := second.Run(t.Context(), out.build(begun)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		out.want(t, "a timer after 1m10s", "a pane after 1m10s", "a window after 55s")
		if log.count("the clock is behind that of the job which took the checkpoint") != 1 || log.count("by=8760h0m0s") != 1 {
			t.Errorf("unexpected log:\n%s", log.lines.String())
		}
	})
}

// The clock is set back and forward by small and large amounts.
func TestProcessingTimeNeverGoesBack(t *testing.T) {
	log := newCapturingLogger()
	var at time.Time
	var passed time.Duration
	now := direct.ProcessingTime(func() (time.Time, time.Duration) { return at, passed }, log.Logger)
	epoch := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		passed, wall, want time.Duration
		warnings           int
	}{
		{0, 0, 0, 0},
		{10, 10, 10, 0},
		{20, -80, 20, 1},  // the wall clock is set back by 100 s
		{30, -70, 30, 1},  // and on
		{40, -90, 40, 2},  // set back by another 30 s
		{50, 0, 50, 2},    // set forward by 80 s
		{60, 60, 60, 2},   // set forward by 50 s, so the wall clock is correct again
		{70, 200, 200, 2}, // set forward by 130 s, and processing time follows
		{80, 210, 210, 2},
	} {
		at, passed = epoch.Add(tc.wall*time.Second), tc.passed*time.Second
		if got := now().Time().Sub(epoch); got != tc.want*time.Second || log.count("was set back") != tc.warnings {
			t.Errorf("after %ds, with the wall clock at %ds, processing time is %v with %d warnings; want %ds and %d",
				tc.passed, tc.wall, got, log.count("was set back"), tc.want, tc.warnings)
		}
	}
	passed += 10 * time.Millisecond
	if got := now().Time().Sub(epoch); got != 210*time.Second+10*time.Millisecond || log.count("was set back") != 2 {
		t.Errorf("ten milliseconds back: it is %v, with\n%s", got, log.lines.String())
	}
}
