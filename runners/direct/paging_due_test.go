package direct_test

import (
	"context"
	"errors"
	"maps"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A lateCommitDriver is a job driver that starts a checkpoint on request, and commits it only when no task can make progress.
type lateCommitDriver struct {
	fs       *failingFS
	now      time.Time
	begins   bool
	failures int // the number of upcoming commits that will fail
}

func (d *lateCommitDriver) FS() vfs.FS     { return d.fs }
func (d *lateCommitDriver) Now() time.Time { return d.now }
func (d *lateCommitDriver) Dead() bool     { return false }
func (d *lateCommitDriver) Stop() bool     { return true }

// AfterFunc returns a timer that never fires.
func (d *lateCommitDriver) AfterFunc(time.Duration, func()) env.Timer { return d }

func (d *lateCommitDriver) Limits() env.Limits {
	return env.Limits{Batch: 16, Mailbox: 8, Messages: 4, Cells: 8}
}

func (d *lateCommitDriver) Next(m env.SchedulingChoices) (env.Action, error) {
	if m.Phase != env.Committing {
		d.fs.fail(nil)
	}
	switch {
	case m.Phase == env.Committing:
		return env.Action{}, nil
	case m.Phase == env.BetweenCheckpoints && d.begins:
		d.begins = false
		return env.Action{Do: env.BeginCheckpoint}, nil
	case m.Ready > 0:
		return env.Action{Do: env.Step}, nil
	case m.Phase == env.BarrierComplete:
		if d.failures--; d.failures >= 0 {
			d.fs.fail(syscall.ENOSPC)
			d.begins = true
		}
		return env.Action{Do: env.CommitCheckpoint}, nil
	}
	return env.Action{}, errors.New("the run is stuck")
}

// An alarm is like reminder, but uses a processing-time timer. It emits any remaining count at the end.
type alarm struct {
	countPerKeyFn
	timer state.ProcessingTimer
}

func (d alarm) Cells() []state.Cell { return []state.Cell{d.count, d.timer} }

func (d alarm) Process(ctx context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[model.KV[int64, int64]]) error {
	d.timer.SetAfter(e, time.Minute)
	return d.countPerKeyFn.Process(ctx, e, out)
}

func (d alarm) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[model.KV[int64, int64]]) error {
	out.Emit(model.KVOf(f.Key, d.count.Get(f)))
	d.count.Clear(f)
	return nil
}

// A checkpoint starts just before the input ends and an hour passes. As a result, the timers of all keys are due at
// once, while no key can be evicted.
func TestKeysThatAreDueDuringACheckpointStayWithinTheMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	type counts = model.PCollection[model.KV[int64, int64]]
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}
	for name, build := range map[string]func(counts) counts{
		"the end of the global window": func(c counts) counts { return transforms.ParDoKeyed(c, newCountPerKeyFn()) },
		"event time":                   func(c counts) counts { return transforms.ParDoKeyed(c, newEventTimerCountFn(time.Hour)) },
		"processing time": func(c counts) counts {
			return transforms.ParDoKeyed(c, alarm{newCountPerKeyFn(), state.NewProcessingTimer("timer")})
		},
		"sessions": func(c counts) counts {
			ones := transforms.Map(c, func(kv model.KV[int64, int64]) model.KV[int64, int64] { return model.KVOf(kv.Key, int64(1)) })
			return transforms.CombinePerKey(transforms.Window(ones, sessions), transforms.Sum[int64])
		},
	} {
		t.Run(name, func(t *testing.T) {
			for failures := range 2 {
				const batch, memory = 8, 1 << 16
				d := randomKeySource{n: 2400, keys: 8000}
				driver := &lateCommitDriver{fs: &failingFS{FS: vfs.NewMem()}, now: time.Unix(1e9, 0), failures: failures}
				var p model.Pipeline
				read := int64(0)
				in := transforms.Map(transforms.Read(&p, source.Source[int64](d)), func(k int64) int64 {
					switch read++; read {
					case d.n - batch:
						driver.begins = true
					case d.n:
						driver.now = driver.now.Add(time.Hour)
					}
					return k
				})
				got := sums(build(transforms.KeyBy(in, func(k int64) int64 { return k })))
				r := direct.Runner{Parallelism: 2, SourceBatch: batch, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: "state", Memory: memory, Tolerate: 1}}
				report, err := r.Run(env.WithDriver(t.Context(), driver), &p)
				if err != nil || report.Checkpoints.Failed != int64(failures) {
					t.Fatalf("%d checkpoints failed, want %d: %v", report.Checkpoints.Failed, failures, err)
				}
				if !maps.Equal(got, d.want()) {
					t.Errorf("after %d failures, %d keys were emitted, want %d", failures, len(got), len(d.want()))
				}
				// After a failure, a task must reach the next barrier even if that exceeds the memory budget.
				if paged := report.Checkpoints.Paging; paged.Loaded < 500 || failures == 0 && paged.Most > 2*paged.Budget {
					t.Errorf("after %d failures: %+v", failures, paged)
				}
			}
		})
	}
}
