package direct_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type tallies = model.PCollection[model.KV[int64, int64]]

// emitAtEndTransforms holds transforms that emit each key once, when the input ends.
var emitAtEndTransforms = map[string]func(tallies) tallies{
	"timers": func(c tallies) tallies { return transforms.ParDoKeyed(c, newEventTimerCountFn(time.Hour)) },
	"state":  func(c tallies) tallies { return transforms.ParDoKeyed(c, newCountPerKeyFn()) },
	"sessions": func(c tallies) tallies {
		return transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}), transforms.Sum[int64])
	},
	"a window": func(c tallies) tallies {
		return transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}), transforms.Sum[int64])
	},
}

// slowFinalFiringPipeline returns a pipeline that writes the numbers below n to b when the input ends. Each write takes 10 ms.
func slowFinalFiringPipeline(n int, keep func(tallies) tallies, b *book) *model.Pipeline {
	var p model.Pipeline
	b.onWrite = func(context.Context, int) { time.Sleep(10 * time.Millisecond) }
	keyed := transforms.Map(transforms.Read(&p, &counter{n: n}), func(v int) model.KV[int64, int64] { return model.KVOf(int64(v), int64(1)) })
	transforms.Write(transforms.Map(keep(keyed), func(kv model.KV[int64, int64]) int { return int(kv.Key) }), b)
	return &p
}

func isMidway(t *testing.T, fs vfs.FS) bool {
	t.Helper()
	in, err := checkpoint.Inspect(fs, "/state", backend.DefaultKeyGroups)
	if err != nil {
		t.Fatal(err)
	}
	return in.Manifest.HasPartialAdvance()
}

// The watermark advance takes ten seconds, and the checkpoint timeout is three seconds.
func TestCheckpointsAndAStopPassALongStep(t *testing.T) {
	const keys = 2000
	for name, keep := range emitAtEndTransforms {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, b, stop := vfs.NewMem(), &book{}, make(chan struct{})
				r := checkpointingRunner(fs)
				r.Stop, r.Checkpoints.Timeout = stop, 3*time.Second
				r.Checkpoints.Memory = 1 << 16 // a checkpoint waits for a window that has not spilled
				time.AfterFunc(4500*time.Millisecond, func() { close(stop) })
				report, err := r.Run(t.Context(), slowFinalFiringPipeline(keys, keep, b))
				if !errors.Is(err, runners.ErrStopped) || report.Checkpoints.Taken < 3 || len(b.committed) < 4 || !isMidway(t, fs) {
					t.Fatalf("%d checkpoints have committed %d batches: %v", report.Checkpoints.Taken, len(b.committed), err)
				}
				r.Stop, r.Parallelism, r.Checkpoints.Timeout = nil, 3, time.Minute
				if _, err := r.Run(t.Context(), slowFinalFiringPipeline(keys, keep, b)); err != nil {
					t.Fatal(err)
				}
				b.want(t, keys)
			})
		})
	}
}

func TestAlignedOperationsWaitForALongStep(t *testing.T) {
	const keys = 1000
	t.Run("a savepoint", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b, r := &book{}, checkpointingRunner(vfs.NewMem())
			r.Checkpoints.Every = time.Hour
			job := r.Start(t.Context(), slowFinalFiringPipeline(keys, emitAtEndTransforms["timers"], b))
			time.Sleep(time.Second)
			begun := time.Now()
			_, _ = job.Checkpoint(t.Context(), "wanted") // the job may end before the savepoint is taken
			if took := time.Since(begun); took < 3*time.Second {
				t.Errorf("it took %v", took)
			}
			if _, err := job.Wait(); err != nil {
				t.Fatal(err)
			}
		})
	})
	t.Run("a source batch size of 1", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b, r := &book{}, checkpointingRunner(vfs.NewMem())
			r.Parallelism, r.SourceBatch = 1, 1
			if _, err := r.Run(t.Context(), slowFinalFiringPipeline(keys, emitAtEndTransforms["timers"], b)); err != nil || len(b.committed) != 1 {
				t.Errorf("%d batches were committed: %v", len(b.committed), err)
			}
		})
	})
}

// A task yields to other tasks after it has taken its checkpoint snapshot. It must be scheduled again afterwards.
func TestLongStepContinuesBesideBusySources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := &book{}, checkpointingRunner(vfs.NewMem())
		p := slowFinalFiringPipeline(1000, emitAtEndTransforms["timers"], b)
		for range r.Parallelism {
			transforms.Read(p, &counter{n: 15_000, onRead: func(context.Context, int) error { time.Sleep(time.Millisecond); return nil }})
		}
		r.Checkpoints.Timeout = 5 * time.Second
		if _, err := r.Run(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		b.want(t, 1000)
	})
}

// If the lateness changed, windows that the interrupted watermark advance has not reached would be treated as expired,
// and lose their timers.
func TestALatenessIsNotChangedInALongStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r, stop := &book{}, checkpointingRunner(vfs.NewMem()), make(chan struct{})
		run := func(lateness time.Duration) error {
			s := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: lateness, Panes: model.Discarding}
			_, err := r.Run(t.Context(), slowFinalFiringPipeline(1000, func(c tallies) tallies {
				return transforms.ParDoKeyed(transforms.Window(c, s), newEventTimerCountFn(10*time.Minute))
			}, b))
			return err
		}
		r.Stop = stop
		time.AfterFunc(2500*time.Millisecond, func() { close(stop) })
		if err := run(time.Hour); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		r.Stop = nil
		if err := run(2 * time.Hour); err == nil || !strings.Contains(err.Error(), "resume with the old version") {
			t.Fatal(err)
		}
		if err := run(time.Hour); err != nil {
			t.Fatal(err)
		}
		b.want(t, 1000)
	})
}

// A quitAfterCommitDriver is a driver that commits the first checkpoint as soon as possible, and then ends the job.
type quitAfterCommitDriver struct {
	lateCommitDriver
	committed bool
}

var errQuit = errors.New("the driver has quit")

func (d *quitAfterCommitDriver) Next(m env.SchedulingChoices) (env.Action, error) {
	switch {
	case m.Phase == env.BarrierComplete:
		d.committed = true
		return env.Action{Do: env.CommitCheckpoint}, nil
	case m.Phase == env.BetweenCheckpoints && d.committed:
		return env.Action{}, errQuit
	}
	return d.lateCommitDriver.Next(m)
}

// The keys are at different watermarks, so there is no single point at which the new trigger could restart.
func TestATriggerIsNotChangedInALongStep(t *testing.T) {
	const keys = 2000
	fs, b := vfs.NewMem(), &book{}
	driver := &quitAfterCommitDriver{lateCommitDriver: lateCommitDriver{fs: &failingFS{FS: fs}, now: time.Unix(1e9, 0)}}
	run := func(ctx context.Context, early int64, onWrite func(context.Context, int)) error {
		s := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}, Panes: model.Discarding, Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: early}}}
		p := slowFinalFiringPipeline(keys, func(c tallies) tallies {
			return transforms.Reshuffle(transforms.CombinePerKey(transforms.Window(c, s), transforms.Sum[int64]))
		}, b)
		b.onWrite = onWrite
		_, err := checkpointingRunner(fs).Run(ctx, p)
		return err
	}
	err := run(env.WithDriver(t.Context(), driver), 2, func(context.Context, int) { driver.begins = !driver.committed })
	if !errors.Is(err, errQuit) || !isMidway(t, fs) {
		t.Fatalf("no checkpoint was taken during the watermark advance: %v", err)
	}
	if err := run(t.Context(), 3, nil); err == nil || !strings.Contains(err.Error(), "resume with the old version") {
		t.Fatalf("changing the trigger during the watermark advance: %v", err)
	}
	if err := run(t.Context(), 2, nil); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), 3, nil); err != nil {
		t.Fatalf("changing the trigger after the watermark advance: %v", err)
	}
	b.want(t, keys)
}

// A timerOnlyCountFn emits output only when its timer fires.
type timerOnlyCountFn struct{ alarm }

func (timerOnlyCountFn) OnWindowExpiration(context.Context, *transforms.Firing[int64], transforms.Output[model.KV[int64, int64]]) error {
	return nil
}

// The end of the input precedes the barrier, but arrives after the timers became due.
func TestTimersThatACheckpointPassesFireBeforeTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 1000
		var p model.Pipeline
		b, r := &book{onWrite: func(context.Context, int) { time.Sleep(100 * time.Millisecond) }}, checkpointingRunner(vfs.NewMem())
		begun, c := time.Now(), &counter{n: keys + 1, pause: time.Microsecond}
		c.waits = func(next int) bool {
			if next == keys {
				c.pause = time.Second
			}
			return next == keys && time.Since(begun) < 65*time.Second
		}
		keyed := transforms.Map(transforms.Read(&p, c), func(v int) model.KV[int64, int64] { return model.KVOf(int64(v%keys), int64(1)) })
		fired := transforms.ParDoKeyed(keyed, timerOnlyCountFn{alarm{newCountPerKeyFn(), state.NewProcessingTimer("timer")}})
		transforms.Write(transforms.MapElement(fired, func(e model.Element[model.KV[int64, int64]]) int {
			if e.Timestamp > keys {
				t.Errorf("a timer has fired at %v", e.Timestamp)
			}
			return int(e.Value.Key)
		}), b)
		r.Parallelism, r.Checkpoints.Every = 3, 5*time.Second
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		b.want(t, keys)
	})
}
