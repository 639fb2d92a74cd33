package direct_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// failOnNumbers returns a function that fails the first times[v] calls for each number v.
func failOnNumbers(times map[int]int) func(context.Context, int) (int, error) {
	return func(_ context.Context, v int) (int, error) {
		if times[v] > 0 {
			times[v]--
			return 0, fmt.Errorf("%w at %d", errBroken, v)
		}
		return v, nil
	}
}

func TestFailedJobRestartsFromItsLastCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, out := newCapturingLogger(), &book{}
		r := checkpointingRunner(vfs.NewMem())
		r.Logger, r.Restart = log.Logger, restart.FixedDelay{Attempts: 3, Delay: 10 * time.Second}
		began := time.Now()
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, failOnNumbers(map[int]int{5: 1, 50: 2}), out))
		if err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
		if report.Restart.Restarts != 3 || !strings.Contains(report.Restart.LastFailure, errBroken.Error()) {
			t.Errorf("the report is %+v, want 3 restarts and the cause of the last one", report.Restart)
		}
		// Reading the input takes ten seconds. Replaying elements after each restart takes less than a second.
		if took := time.Since(began); took < 40*time.Second || took > 43*time.Second {
			t.Errorf("the job took %v, want three 10 s delays plus 10 s of work", took)
		}
		for _, want := range []string{"restart=1 in=10s", "restart=3 in=10s", "the wheel is broken at 50", `strategy="fixed,attempts=3,delay=10s"`} {
			if log.count(want) == 0 {
				t.Errorf("the log does not have %q:\n%s", want, log.lines.String())
			}
		}
	})
}

func TestFinalErrorCountsAllFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &book{}
		fs := vfs.NewMem()
		r := checkpointingRunner(fs)
		r.Restart = restart.FixedDelay{Attempts: 3, Delay: 10 * time.Second}
		step := failOnNumbers(map[int]int{20: 1, 50: 100})
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, step, out))
		var e *direct.RestartsError
		var user *model.UserError
		if !errors.As(err, &e) || !errors.As(err, &user) || user.Element != "50" {
			t.Fatalf("the job returned %v", err)
		}
		if e.Restarts != 3 || len(e.Failures) != 2 || e.Failures[0].Count != 3 || !strings.Contains(e.Failures[0].Text, "broken at 50") || e.Failures[1].Count != 1 {
			t.Errorf("it counts %+v", e)
		}
		for _, want := range []string{"the job failed 4 times in 3", "the 3 restarts of fixed,attempts=3,delay=10s are used up", "3 times: ", "broken at 50"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("the error does not contain %q: %v", want, err)
			}
		}
		// The next process resumes from where this one failed.
		if _, err := checkpointingRunner(fs).Run(t.Context(), copyPipeline(&counter{n: 100}, failOnNumbers(nil), out)); err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
	})
}

func TestAllErrorsAndPanicsRestartTheJob(t *testing.T) {
	for name, plant := range map[string]func(broken func() bool, c *counter, out *book) func(context.Context, int) (int, error){
		"a source's error": func(broken func() bool, c *counter, _ *book) func(context.Context, int) (int, error) {
			c.onRead = func(_ context.Context, next int) error {
				if next == 30 && broken() {
					return errBroken
				}
				return nil
			}
			return nil
		},
		"a panic": func(broken func() bool, _ *counter, _ *book) func(context.Context, int) (int, error) {
			return func(_ context.Context, v int) (int, error) {
				if v == 30 && broken() {
					panic("broken")
				}
				return v, nil
			}
		},
		"a sink's commit": func(broken func() bool, _ *counter, out *book) func(context.Context, int) (int, error) {
			out.onCommit = func() error {
				if broken() {
					return errSink
				}
				return nil
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				left := 2
				c, out := &counter{n: 60, pause: 100 * time.Millisecond}, &book{}
				step := plant(func() bool { left--; return left >= 0 }, c, out)
				r := checkpointingRunner(vfs.NewMem())
				r.Restart = restart.FixedDelay{Attempts: 2, Delay: time.Second}
				report, err := r.Run(t.Context(), copyPipeline(c, step, out))
				if err != nil || report.Restart.Restarts != 2 {
					t.Errorf("the job restarted %d times: %v", report.Restart.Restarts, err)
				}
				out.want(t, 60)
			})
		})
	}
}

func TestPermanentFailuresAreNotRestarted(t *testing.T) {
	never := restart.FixedDelay{Attempts: 100, Delay: time.Hour}
	t.Run("a job that fails to start", func(t *testing.T) {
		r := checkpointingRunner(vfs.NewMem())
		r.Restart = never
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 1}, nil, &book{openErr: errSink}))
		if !errors.Is(err, errSink) || errors.As(err, new(*direct.RestartsError)) {
			t.Errorf("the job returned %v", err)
		}
	})
	t.Run("state of another pipeline", func(t *testing.T) {
		fs := vfs.NewMem()
		r := checkpointingRunner(fs)
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 1}, nil, &book{})); err != nil {
			t.Fatal(err)
		}
		r.Restart = never
		var other model.Pipeline
		transforms.Write(transforms.Read(&other, source.Source[int](&counter{n: 1}), model.Name("Another")), &book{}, model.Name("Book"))
		_, err := r.Run(t.Context(), &other)
		if err == nil || !strings.Contains(err.Error(), "matches no transform name in this pipeline") {
			t.Errorf("the job returned %v", err)
		}
	})
	t.Run("a permanent error", func(t *testing.T) {
		r := checkpointingRunner(vfs.NewMem())
		r.Restart = never
		wrong := func(_ context.Context, v int) (int, error) { return v, transforms.Permanent(errBroken) }
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100}, wrong, &book{}))
		if !errors.Is(err, errBroken) || errors.As(err, new(*direct.RestartsError)) {
			t.Errorf("the job returned %v", err)
		}
	})
	t.Run("input that has changed", func(t *testing.T) {
		r := checkpointingRunner(vfs.NewMem())
		r.Restart = never
		changed := func(_ context.Context, v int) (int, error) { return v, fmt.Errorf("reading: %w", source.ErrChanged) }
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100}, changed, &book{}))
		if !errors.Is(err, source.ErrChanged) || errors.As(err, new(*direct.RestartsError)) {
			t.Errorf("the job returned %v", err)
		}
	})
	t.Run("a cancelled job", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		r := checkpointingRunner(vfs.NewMem())
		r.Restart = never
		_, err := r.Run(ctx, copyPipeline(&counter{n: 100}, func(ctx context.Context, v int) (int, error) { cancel(); return v, ctx.Err() }, &book{}))
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the job returned %v", err)
		}
	})
	t.Run("a job without a state directory", func(t *testing.T) {
		_, err := direct.Runner{Restart: never}.Run(t.Context(), copyPipeline(&counter{n: 100}, nil, &book{}))
		if err == nil || !strings.Contains(err.Error(), "a restart needs a state directory") {
			t.Errorf("the job returned %v", err)
		}
	})
}

// A job can be cancelled or stopped while it waits to restart.
func TestJobIsCanceledDuringBackoff(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			stop := make(chan struct{})
			r := checkpointingRunner(vfs.NewMem())
			r.Stop, r.Restart = stop, restart.FixedDelay{Attempts: 1, Delay: time.Hour}
			time.AfterFunc(time.Minute, func() {
				if stopped {
					close(stop)
				} else {
					cancel()
				}
			})
			began := time.Now()
			_, err := r.Run(ctx, copyPipeline(&counter{n: 100}, failOnNumbers(map[int]int{7: 1}), &book{}))
			if !errors.Is(err, errBroken) || errors.Is(err, runners.ErrStopped) != stopped || errors.Is(err, context.Canceled) == stopped {
				t.Errorf("the job returned %v", err)
			}
			if took := time.Since(began); took != time.Minute {
				t.Errorf("it took %v", took)
			}
			cancel()
		})
	}
}

// A sequenceNumberSink is a sink whose writer assigns a sequence number to each Prepare call, as file sinks do. The fourth and
// fifth calls fail.
type sequenceNumberSink struct {
	next uint64
	n    int
	bad  []uint64 // sequence numbers that a writer started at, although an earlier writer had used them
}

func (*sequenceNumberSink) Shards() int { return 1 }

func (s *sequenceNumberSink) Open(_ context.Context, shard sink.Shard) (sink.Writer[int], error) {
	if shard.Resumed && shard.FirstPrepare < s.next {
		s.bad = append(s.bad, shard.FirstPrepare)
	}
	s.next = max(s.next, shard.FirstPrepare)
	return s, nil
}

func (*sequenceNumberSink) Write(context.Context, *int, *model.Meta) error { return nil }

func (s *sequenceNumberSink) Prepare(context.Context) ([]byte, error) {
	s.next++
	if s.n++; s.n == 4 || s.n == 5 {
		return nil, errSink
	}
	return []byte("x"), nil
}

func (*sequenceNumberSink) Commit(context.Context, []sink.Committable) error { return nil }
func (*sequenceNumberSink) Abort(context.Context, []sink.Committable) error  { return nil }
func (*sequenceNumberSink) Close() error                                     { return nil }

// A file prepared for a failed checkpoint has used a sequence number. A restart in the same process must not reuse that
// number.
func TestNumbersOfFailedCheckpointsAreNotUsedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := checkpointingRunner(vfs.NewMem())
		r.Restart = restart.FixedDelay{Attempts: 3, Delay: 10 * time.Second}
		var p model.Pipeline
		out := &sequenceNumberSink{}
		transforms.Write(transforms.Read(&p, &counter{n: 100, pause: 100 * time.Millisecond}), out)
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if len(out.bad) > 0 || out.n < 10 {
			t.Errorf("of %d checkpoints, these numbers were used again: %d", out.n, out.bad)
		}
	})
}
