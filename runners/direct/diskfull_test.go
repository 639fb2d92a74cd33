package direct_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A full disk fails checkpoints but not the job. The next successful checkpoint subsumes the failed ones.
func TestJobContinuesWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fs, out, log := &failingFS{FS: mem}, &book{}, newCapturingLogger()
		r := checkpointingRunner(fs)
		r.Logger = log.Logger
		r.Checkpoints.Tolerate = 10
		r.ProgressEvery = 310 * time.Millisecond // never coincides with a checkpoint
		var full, after runners.Report
		r.Progress = func(rep runners.Report) {
			if rep.Checkpoints.InARow == 3 {
				full = rep
			}
			after = rep
		}
		time.AfterFunc(2500*time.Millisecond, func() { fs.fail(syscall.ENOSPC) })
		time.AfterFunc(5500*time.Millisecond, func() { fs.fail(nil) })
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out)); err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
		if c := full.Checkpoints; c.Taken != 2 || c.InARow != 3 || !strings.Contains(c.LastFailure, syscall.ENOSPC.Error()) {
			t.Errorf("with a full disk the report is %+v, want 2 checkpoints and 3 consecutive out-of-space failures", c)
		}
		if text := full.String(); !strings.Contains(text, "the last 3 checkpoints failed: checkpoint 5: ") {
			t.Errorf("it prints %q", text)
		}
		if c := after.Checkpoints; c.Failed != 3 || c.InARow != 0 || c.Taken < 6 {
			t.Errorf("at the end the report is %+v", c)
		}
		if log.count("a checkpoint failed") != 3 || log.count("checkpoints succeed again") != 1 {
			t.Errorf("unexpected log:\n%s", log.lines.String())
		}
	})
}

// A job that ends while the disk is full leaves an intact checkpoint, from which the next job resumes.
func TestJobEndingOnAFullDiskKeepsItsCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fs, out := &failingFS{FS: mem}, &book{}
		r := checkpointingRunner(fs)
		r.Checkpoints.Tolerate = 2
		time.AfterFunc(2500*time.Millisecond, func() { fs.fail(syscall.ENOSPC) })
		began := time.Now()
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out))
		if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "3 checkpoints failed in a row, and the limit is 2") {
			t.Errorf("the job returned %v", err)
		}
		if took := time.Since(began).Round(100 * time.Millisecond); took != 5*time.Second {
			t.Errorf("it ended after %v, want 5 s, with the third failure", took)
		}
		report, err := checkpointingRunner(mem).Run(t.Context(), copyPipeline(&counter{n: 100, onRead: func(_ context.Context, next int) error {
			if next < 15 {
				t.Errorf("%d is read again, and was in a checkpoint", next)
			}
			return nil
		}}, nil, out))
		if err != nil {
			t.Fatal(err)
		}
		if report.Checkpoints.Failed != 0 {
			t.Errorf("the report is %+v", report.Checkpoints)
		}
		out.want(t, 100)
	})
}

// With a restart strategy, a job survives a full disk even if it tolerates no checkpoint failures.
func TestJobRestartsUntilThereIsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, out := &failingFS{FS: vfs.NewMem()}, &book{}
		r := checkpointingRunner(fs)
		r.Restart = restart.ExponentialDelay{}
		time.AfterFunc(2500*time.Millisecond, func() { fs.fail(syscall.ENOSPC) })
		time.AfterFunc(time.Minute, func() { fs.fail(nil) })
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out))
		if err != nil || report.Restart.Restarts < 4 {
			t.Errorf("the job restarted %d times: %v", report.Restart.Restarts, err)
		}
		out.want(t, 100)
	})
}

// A checkpoint that times out is abandoned. The output that sinks prepared for it is committed with the next
// checkpoint.
func TestSlowCheckpointTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &book{}
		r := checkpointingRunner(vfs.NewMem())
		r.Checkpoints.Timeout, r.Checkpoints.Tolerate = 10*time.Second, 100
		var slow atomic.Bool
		step := func(_ context.Context, v int) (int, error) {
			if v == 50 && slow.CompareAndSwap(false, true) {
				time.Sleep(34 * time.Second)
			}
			return v, nil
		}
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, step, out))
		if err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
		// Three checkpoints time out, after 10 s each, and the fourth succeeds.
		if c := report.Checkpoints; c.Failed != 3 || c.InARow != 0 || !strings.Contains(c.LastFailure, "timed out after 10s") {
			t.Errorf("the report is %+v, want 3 failures", c)
		}
	})
}

// A job ends during a checkpoint for which only one of two writers has prepared output. That output is aborted.
func TestCheckpointTimeoutFailsAJobThatToleratesNoFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, fs := &book{}, vfs.NewMem()
		var stuck atomic.Bool
		out.onWrite = func(ctx context.Context, v int) {
			if v >= 50 && stuck.CompareAndSwap(false, true) {
				<-ctx.Done()
			}
		}
		r := checkpointingRunner(fs)
		r.Checkpoints.Timeout = 10 * time.Second
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out)); err == nil || !strings.Contains(err.Error(), "timed out after") {
			t.Fatal(err)
		}
		if len(out.aborted) == 0 {
			t.Error("no writer had prepared for the checkpoint, or nothing was aborted")
		}
		if _, err := checkpointingRunner(fs).Run(t.Context(), copyPipeline(&counter{n: 100}, nil, out)); err != nil {
			t.Fatal(err)
		}
		out.want(t, 100)
	})
}

// If a checkpoint's outcome is unknown, its output is neither committed, since the checkpoint may be lost in a crash,
// nor aborted, since it may be durable.
func TestCheckpointWithUnknownOutcome(t *testing.T) {
	for _, tolerate := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			fs, out := &failingFS{FS: vfs.NewMem(), unsynced: "/checkpoints"}, &book{}
			var commits []time.Duration
			start := time.Now()
			out.onCommit = func() error {
				commits = append(commits, time.Since(start).Round(time.Second))
				return nil
			}
			time.AfterFunc(1500*time.Millisecond, func() {
				fs.mu.Lock()
				defer fs.mu.Unlock()
				fs.syncErr = syscall.EIO
			})
			r := checkpointingRunner(fs)
			r.Checkpoints.Tolerate = tolerate
			_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out))
			if tolerate == 0 {
				if !errors.Is(err, checkpoint.ErrInDoubt) {
					t.Fatalf("the job returned %v", err)
				}
				_, err = checkpointingRunner(fs).Run(t.Context(), copyPipeline(&counter{n: 100}, nil, out))
			}
			if err != nil {
				t.Fatal(err)
			}
			if tolerate == 1 && (commits[0] != time.Second || commits[1] != 3*time.Second) {
				t.Errorf("the sink committed after %v, and not after 2 s", commits)
			}
			out.want(t, 100)
		})
	}
}

// When checkpoints are slow, MinPause leaves time for processing between them.
func TestThePauseBetweenCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &book{}
		var begun, ended []time.Duration
		start := time.Now()
		out.onCommit = func() error {
			begun = append(begun, time.Since(start))
			time.Sleep(3 * time.Second)
			ended = append(ended, time.Since(start))
			return nil
		}
		r := checkpointingRunner(vfs.NewMem())
		r.Checkpoints.MinPause = 2 * time.Second
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 250, pause: 100 * time.Millisecond}, nil, out)); err != nil {
			t.Fatal(err)
		}
		out.want(t, 250)
		for i := 1; i < len(begun)-1; i++ { // skip the final checkpoint, which is taken at the end of the input
			if pause := (begun[i] - ended[i-1]).Round(100 * time.Millisecond); pause != 2*time.Second {
				t.Errorf("pause %d took %v", i, pause)
			}
		}
		if len(begun) < 5 {
			t.Errorf("there were %d checkpoints", len(begun))
		}
	})
}

// The output of a durable checkpoint is never aborted, even if a sink fails to commit it during the job or at the end
// of the input.
func TestFailedSinkCommitIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		fails    func(commit int, allRead bool) bool
		tolerate int
		ends     bool // the failure ends the job
	}{
		"by the next checkpoint":     {func(i int, _ bool) bool { return i == 2 || i == 3 }, 2, false},
		"by the next job":            {func(i int, _ bool) bool { return i == 2 }, 0, true},
		"after the end of the input": {func(_ int, allRead bool) bool { return allRead }, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				out, fs := &book{}, vfs.NewMem()
				commits, failed := 0, 0
				var allRead atomic.Bool
				out.onCommit = func() error {
					if commits++; failed < 2 && c.fails(commits, allRead.Load()) {
						failed++
						return errSink
					}
					return nil
				}
				pipeline := func() *counter {
					return &counter{n: 95, pause: 100 * time.Millisecond, onRead: func(_ context.Context, next int) error {
						allRead.Store(next == 94)
						return nil
					}}
				}
				var err error
				for runs := range 3 {
					r := checkpointingRunner(fs)
					r.Checkpoints.Tolerate = c.tolerate
					_, err = r.Run(t.Context(), copyPipeline(pipeline(), nil, out))
					if err == nil {
						if (runs > 0) != c.ends {
							t.Errorf("it took %d jobs", runs+1)
						}
						break
					}
					if !errors.Is(err, errSink) {
						t.Fatal(err)
					}
				}
				if err != nil || failed == 0 {
					t.Fatalf("%d commits failed, and the job returned %v", failed, err)
				}
				out.want(t, 95)
			})
		})
	}
}

// After the input ends, the outcome of the final checkpoint may be unknown, or the job may fail after that checkpoint.
// The next job commits the checkpoint's output and has no other work.
func TestCheckpointedOutputIsNotAborted(t *testing.T) {
	for name, c := range map[string]struct{ unsynced, unclosed bool }{
		"checkpoint sync fails":     {unsynced: true},
		"a writer cannot be closed": {unclosed: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, out := &failingFS{FS: vfs.NewMem(), unsynced: "/checkpoints"}, &book{}
				if c.unclosed {
					out.onClose = func() error { return errSink }
				}
				input := &counter{n: 5, onRead: func(_ context.Context, next int) error {
					fs.mu.Lock()
					defer fs.mu.Unlock()
					if c.unsynced && next == 4 {
						fs.syncErr = syscall.EIO
					}
					return nil
				}}
				_, err := checkpointingRunner(fs).Run(t.Context(), copyPipeline(input, nil, out))
				if c.unsynced && !errors.Is(err, checkpoint.ErrInDoubt) || c.unclosed && !errors.Is(err, errSink) {
					t.Fatalf("the job returned %v", err)
				}
				if len(out.aborted) > 0 {
					t.Errorf("aborted %v", out.aborted)
				}
				out.onClose = nil
				if _, err := checkpointingRunner(fs).Run(t.Context(), copyPipeline(&counter{n: 5}, nil, out)); err != nil {
					t.Fatal(err)
				}
				out.want(t, 5)
			})
		})
	}
}

// A sink that cannot commit does not block other sinks, either during a job or at the next start.
func TestASinkThatCannotCommitDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, failing, well := vfs.NewMem(), &book{}, &book{}
		commits, another := 0, errors.New("another error")
		run := func() error {
			var p model.Pipeline
			in := transforms.Read(&p, source.Source[int](&counter{n: 15, pause: 100 * time.Millisecond}))
			transforms.Write(in, failing, model.Name("Failing"))
			transforms.Write(in, well, model.Name("Well"))
			_, err := checkpointingRunner(fs).Run(t.Context(), &p)
			return err
		}
		failing.onCommit = func() error { return errSink }
		well.onCommit = func() error { commits++; return nil }
		for start := range 2 {
			if err := run(); !errors.Is(err, errSink) || commits != start+1 {
				t.Fatalf("after start %d, the sink after the failed one has committed %d times: %v", start, commits, err)
			}
		}
		well.onCommit = func() error { return another }
		if err := run(); !errors.Is(err, errSink) || !errors.Is(err, another) {
			t.Errorf("the job returned %v, want both errors", err)
		}
		failing.onCommit, well.onCommit = nil, nil
		if err := run(); err != nil {
			t.Fatal(err)
		}
		failing.want(t, 15)
		well.want(t, 15)
	})
}

// A sink that blocks forever does not prevent the job from ending. The log identifies the sink.
func TestSinkThatBlocksForever(t *testing.T) {
	for name, c := range map[string]struct {
		cancelled, unsaved bool
		want               time.Duration // the job's expected duration, including 10 s for the abort
		text               string
		warnings           int
	}{
		"commit times out":                   {false, false, time.Minute + 10*time.Second, "committing: timed out after 1m0s", 2}, // warnings are logged after 10 s and 30 s
		"job is cancelled during the commit": {true, false, 5*time.Second + 10*time.Second + 10*time.Second, "cancelled by the test", 1},
		"without a state directory":          {false, true, 10 * time.Minute, "committing: timed out after 10m0s", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				out, log := &book{}, newCapturingLogger()
				ctx, cancel := context.WithCancelCause(t.Context())
				r := checkpointingRunner(vfs.NewMem())
				r.Logger, r.Checkpoints.Timeout = log.Logger, time.Minute
				if c.unsaved {
					r.Checkpoints = direct.Checkpoints{}
				}
				var began time.Time
				out.onCommitting = func(ctx context.Context) error {
					began = time.Now()
					if c.cancelled {
						time.AfterFunc(5*time.Second, func() { cancel(errors.New("cancelled by the test")) })
					}
					<-ctx.Done()
					return ctx.Err()
				}
				out.onAborting = func(ctx context.Context) error {
					<-ctx.Done()
					return ctx.Err()
				}
				_, err := r.Run(ctx, copyPipeline(&counter{n: 10_000, pause: 100 * time.Millisecond}, nil, out))
				if err == nil || !strings.Contains(err.Error(), c.text) {
					t.Errorf("the job returned %v, want an error with %q", err, c.text)
				}
				if took := time.Since(began).Round(time.Second); took != c.want {
					t.Errorf("the sink had %v, want %v", took, c.want)
				}
				if n := log.count("commit is slow"); n != c.warnings || log.count("sink=Book") != n {
					t.Errorf("unexpected log:\n%s", log.lines.String())
				}
			})
		})
	}
}

// Retrying a permanent sink failure would only fail again, and each attempt may have harmful side effects.
func TestPermanentCommitErrorIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, commits := &book{}, 0
		out.onCommit = func() error {
			commits++
			return transforms.Permanent(errors.New("no such luck"))
		}
		r := checkpointingRunner(vfs.NewMem())
		r.Restart, r.Checkpoints.Tolerate = restart.Default(), 100
		if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 100, pause: 100 * time.Millisecond}, nil, out)); err == nil || commits != 1 {
			t.Errorf("after %d commits, the job returned %v", commits, err)
		}
	})
}
