package direct_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A service responds after ten milliseconds, and does not respond while it is down.
type service struct {
	up   chan struct{} // closed when the service becomes available
	fine int           // numbers below this limit get a response even while the service is down
}

func (s *service) ask(ctx context.Context, v int) (int, error) {
	if v >= s.fine {
		select {
		case <-s.up:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	time.Sleep(10 * time.Millisecond)
	return v, nil
}

// A calling builds a pipeline from c to b that calls s for each number.
type calling func(c *counter, s *service, b *book) *model.Pipeline

// forEachAsyncPosition runs f in virtual time, once for each position of the Async transform: after zero, one and two shuffles.
func forEachAsyncPosition(t *testing.T, f func(t *testing.T, pipeline calling)) {
	for shuffles, name := range []string{"behind the source", "behind a shuffle", "behind two shuffles"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f(t, func(c *counter, s *service, b *book) *model.Pipeline {
					var p model.Pipeline
					in := transforms.Read(&p, c)
					for range shuffles {
						in = transforms.Reshuffle(in)
					}
					transforms.Write(transforms.Async(in, transforms.Calls{AtOnce: 20}, s.ask), b)
					return &p
				})
			})
		})
	}
}

// numbers returns the committed elements, in order.
func (b *book) numbers() (list []int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.batches {
		list = append(list, b.committed[i+1]...)
	}
	return list
}

// The service is down for a minute. Checkpoints still complete every second, and the sink commits the earlier
// responses. State does not grow, because the source is backpressured.
func TestCheckpointsDoNotWaitForAServiceThatIsDown(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	forEachAsyncPosition(t, func(t *testing.T, pipeline calling) {
		const n = 5000
		var read atomic.Int64
		c := &counter{n: n, pause: time.Millisecond, onRead: func(context.Context, int) error { read.Add(1); return nil }}
		s, out := &service{up: make(chan struct{}), fine: 300}, &book{}
		var early, late int64
		time.AfterFunc(5500*time.Millisecond, func() { early = read.Load() })
		time.AfterFunc(60500*time.Millisecond, func() {
			late = read.Load()
			if len(out.numbers()) == 0 {
				t.Error("nothing is committed while the service is down")
			}
			close(s.up)
		})
		report, err := checkpointingRunner(vfs.NewMem()).Run(t.Context(), pipeline(c, s, out))
		if err != nil {
			t.Fatal(err)
		}
		out.want(t, n)
		if taken := report.Checkpoints.Taken; taken < 60 || early != late || late == n {
			t.Errorf("%d checkpoints; %d numbers were read after 5 s, and %d after a minute", taken, early, late)
		}
	})
}

// The input ends while the service is down. Checkpoints continue until the last response arrives.
func TestCheckpointsContinueAfterEndOfInput(t *testing.T) {
	forEachAsyncPosition(t, func(t *testing.T, pipeline calling) {
		s, out := &service{up: make(chan struct{})}, &book{}
		time.AfterFunc(20500*time.Millisecond, func() { close(s.up) })
		report, err := checkpointingRunner(vfs.NewMem()).Run(t.Context(), pipeline(&counter{n: 15}, s, out))
		if err != nil {
			t.Fatal(err)
		}
		if out.want(t, 15); report.Checkpoints.Taken < 20 {
			t.Errorf("%d checkpoints in 20 s", report.Checkpoints.Taken)
		}
	})
}

// Jobs are stopped while the service is down, and resume with higher or lower parallelism. A stop waits five seconds for
// the service. Each number is committed exactly once, and in order if the parallelism is always 1.
func TestCallsAreMadeAgainAfterARestart(t *testing.T) {
	for _, tasks := range [][]int{{1, 1, 1, 1}, {2, 3, 1, 4}} {
		forEachAsyncPosition(t, func(t *testing.T, pipeline calling) {
			const n = 2000
			fs, out := vfs.NewMem(), &book{}
			for i, parallelism := range tasks {
				s := &service{up: make(chan struct{}), fine: 100 * i}
				r := checkpointingRunner(fs)
				r.Parallelism = parallelism
				stop, last := make(chan struct{}), i == len(tasks)-1
				if r.Stop = stop; last {
					close(s.up)
				}
				time.AfterFunc(5500*time.Millisecond, func() { close(stop) })
				begun := time.Now()
				_, err := r.Run(t.Context(), pipeline(&counter{n: n}, s, out))
				if took := time.Since(begun); !last && (!errors.Is(err, runners.ErrStopped) || took > 11*time.Second) || last && err != nil {
					t.Fatalf("job %d ended after %v: %v", i, took, err)
				}
			}
			if out.want(t, n); tasks[0] == 1 && !slices.IsSorted(out.numbers()) {
				t.Errorf("they are not in order: %v", out.numbers())
			}
		})
	}
}

// A new program version resumes the pending calls, even though it now sends failed calls to a dead-letter output.
func TestUpgradedProgramRepeatsPendingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, out, s := vfs.NewMem(), &book{}, &service{up: make(chan struct{})}
		numbers := func(p *model.Pipeline) model.PCollection[int] {
			return transforms.Read(p, &counter{n: 100}, model.Name("numbers"))
		}
		calls, name := transforms.Calls{AtOnce: 4}, model.Name("ask")
		r := checkpointingRunner(fs)
		stop := make(chan struct{})
		r.Stop = stop
		time.AfterFunc(1500*time.Millisecond, func() { close(stop) })
		var before, after model.Pipeline
		transforms.Write(transforms.Async(numbers(&before), calls, s.ask, name), out, model.Name("book"))
		if _, err := r.Run(t.Context(), &before); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		close(s.up)
		var letters transforms.DeadLetters[int]
		answers := transforms.Async(numbers(&after), calls, s.ask, name, letters.To())
		transforms.Write(answers, out, model.Name("book"))
		if _, err := checkpointingRunner(fs).Run(t.Context(), &after); err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
	})
}

// Elements without a coder cannot be saved, so the job does not start.
func TestElementsOfCallsNeedACoder(t *testing.T) {
	var p model.Pipeline
	functions := transforms.Map(transforms.Create(&p, 1), func(int) func() { return func() {} })
	transforms.Async(functions, transforms.Calls{AtOnce: 1}, func(_ context.Context, f func()) (int, error) { return 0, nil }, model.Name("ask"))
	_, err := checkpointingRunner(vfs.NewMem()).Run(t.Context(), &p)
	if err == nil || !strings.Contains(err.Error(), `the state "ask/waiting" cannot be saved`) || !strings.Contains(err.Error(), "without a state directory") {
		t.Errorf("got %v", err)
	}
}

// ticks is a DoFn that emits a number ten times a second after it receives its first element.
type ticks struct {
	timer state.ProcessingTimer
	fired *atomic.Int64
}

func (d ticks) Cells() []state.Cell { return []state.Cell{d.timer} }

func (d ticks) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
	d.timer.SetAfter(e, 100*time.Millisecond)
	return nil
}

func (d ticks) OnTimer(_ context.Context, f *transforms.Firing[int], out transforms.Output[int]) error {
	out.Emit(int(d.fired.Add(1)))
	d.timer.SetAfter(f, 100*time.Millisecond)
	return nil
}

func (ticks) OnWindowExpiration(context.Context, *transforms.Firing[int], transforms.Output[int]) error {
	return nil
}

// Timers upstream of the Async transform pause while the service is down, even during checkpoints; otherwise their
// output would be buffered without limit. They resume when the service responds, without catching up on the whole
// minute at once.
func TestTimersPauseWhileAServiceIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := &counter{n: 2, pause: 33 * time.Millisecond, waits: func(next int) bool { return next > 0 }}
		s, timed := &service{up: make(chan struct{})}, ticks{state.NewProcessingTimer("tick"), new(atomic.Int64)}
		var p model.Pipeline
		ticking := transforms.ParDoKeyed(transforms.KeyBy(transforms.Read(&p, one), func(v int) int { return v }), timed)
		var most atomic.Int64 // the largest backlog of ticks at the start of any call
		ask := func(ctx context.Context, tick int) (int, error) {
			most.Store(max(most.Load(), timed.fired.Load()-int64(tick)))
			return s.ask(ctx, tick)
		}
		transforms.Write(transforms.Async(ticking, transforms.Calls{AtOnce: 4}, ask), &book{})
		var early, late, after int64
		time.AfterFunc(5570*time.Millisecond, func() { early = timed.fired.Load() })
		time.AfterFunc(60570*time.Millisecond, func() { late = timed.fired.Load(); close(s.up) })
		r, stop := checkpointingRunner(vfs.NewMem()), make(chan struct{})
		r.Stop = stop
		time.AfterFunc(65570*time.Millisecond, func() { after = timed.fired.Load(); close(stop) })
		if _, err := r.Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if early == 0 || late != early || after < late+40 {
			t.Errorf("the timer fired %d times in 5 s and %d times in a minute without the service, and %d times 5 s later", early, late, after)
		}
		if most.Load() > 8 {
			t.Errorf("%d ticks waited for a call", most.Load())
		}
	})
}

// If no call is pending, a checkpoint contains no state for the Async transform, so a new program version may remove or
// change the transform.
func TestCallsMayChangeWhileNoElementWaits(t *testing.T) {
	s := &service{fine: 100}
	calls := transforms.Calls{AtOnce: 4}
	same := func(v int) int { return v }
	hourly := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}
	type numbers = model.PCollection[int]
	for name, later := range map[string]func(numbers) numbers{
		"unchanged":     func(c numbers) numbers { return transforms.Async(c, calls, s.ask) },
		"gone":          func(c numbers) numbers { return c },
		"renamed":       func(c numbers) numbers { return transforms.Async(c, calls, s.ask, model.Name("ask")) },
		"a Map":         func(c numbers) numbers { return transforms.Map(c, same, model.Name("Async")) },
		"two":           func(c numbers) numbers { return transforms.Async(transforms.Async(c, calls, s.ask), calls, s.ask) },
		"other windows": func(c numbers) numbers { return transforms.Async(transforms.Window(c, hourly), calls, s.ask) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, out, stop := vfs.NewMem(), &book{}, make(chan struct{})
				build := func(c *counter, ask func(numbers) numbers) *model.Pipeline {
					var p model.Pipeline
					transforms.Write(ask(transforms.Read(&p, c, model.Name("numbers"))), out, model.Name("book"))
					return &p
				}
				r := checkpointingRunner(fs)
				r.Stop = stop
				time.AfterFunc(1570*time.Millisecond, func() { close(stop) })
				half := &counter{n: 100, pause: 7 * time.Millisecond, waits: func(next int) bool { return next >= 50 }}
				if _, err := r.Run(t.Context(), build(half, func(c numbers) numbers { return transforms.Async(c, calls, s.ask) })); !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				diff, err := checkpointingRunner(fs).Diff(t.Context(), build(&counter{n: 100}, later))
				if err != nil {
					t.Fatal(err)
				}
				for _, c := range diff.Changes {
					if c.Verdict != runners.Kept || c.What == "state" {
						t.Errorf("the difference has %v", c)
					}
				}
				if _, err := checkpointingRunner(fs).Run(t.Context(), build(&counter{n: 100}, later)); err != nil {
					t.Fatal(err)
				}
				out.want(t, 100)
			})
		})
	}
}
