package direct_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// spillingRunner returns a runner that keeps its state in fs, with a memory budget for a few hundred keys.
func spillingRunner(fs vfs.FS) direct.Runner {
	return direct.Runner{Parallelism: 2, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: "state", Every: 5 * time.Millisecond, Memory: smallMemoryBudget}.On(fs)}
}

// An emitOneCountFn counts the elements of each key, and emits a 1 per element.
type emitOneCountFn struct{ count state.Value[int64] }

func newEmitOneCountFn() emitOneCountFn { return emitOneCountFn{state.NewValue[int64]("count")} }

func (d emitOneCountFn) Cells() []state.Cell { return []state.Cell{d.count} }

func (d emitOneCountFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[model.KV[int64, int64]]) error {
	d.count.Set(e, d.count.Get(e)+1)
	out.Emit(model.KVOf(e.Key, int64(1)))
	return nil
}

// A watermarkHoldingFn is an emitOneCountFn that also holds the watermark with a timer far in the future.
type watermarkHoldingFn struct {
	emitOneCountFn
	far state.EventTimer
}

func newWatermarkHoldingFn() watermarkHoldingFn {
	return watermarkHoldingFn{newEmitOneCountFn(), state.NewEventTimer("far")}
}

func (d watermarkHoldingFn) Cells() []state.Cell { return []state.Cell{d.count, d.far} }

func (d watermarkHoldingFn) Process(ctx context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[model.KV[int64, int64]]) error {
	if d.count.Get(e) == 0 {
		d.far.SetWithOutput(e, e.Timestamp.Add(time.Hour), e.Timestamp)
	}
	return d.emitOneCountFn.Process(ctx, e, out)
}

func (d watermarkHoldingFn) OnTimer(context.Context, *transforms.Firing[int64], transforms.Output[model.KV[int64, int64]]) error {
	return nil
}

// TestATimerThatIsDroppedHoldsNothing resumes with a program version that no longer declares the timer that the keys
// have set. Most of the keys are spilled.
func TestATimerThatIsDroppedHoldsNothing(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(20_000), keys: 4000}
	fs := vfs.NewMem()
	build := func(p *model.Pipeline, d randomKeySource, dofn func(in model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]], stop chan struct{}) map[int64]int64 {
		read := int64(0)
		in := transforms.Map(transforms.Read(p, source.Source[int64](d)), func(k int64) int64 {
			if read++; stop != nil && read == scaledTestSize(10_000) { // all available elements have been read
				close(stop)
			}
			return k
		})
		counts := dofn(transforms.KeyBy(in, func(k int64) int64 { return k }))
		// The sums are emitted only when the watermark advances.
		fixed := model.WindowingStrategy{Windows: windowing.Fixed{Size: 5 * time.Millisecond}}
		return sums(transforms.CombinePerKey(transforms.Window(counts, fixed), transforms.Sum[int64]))
	}
	var first, second model.Pipeline
	stop := make(chan struct{})
	soFar := d
	soFar.waits = scaledTestSize(10_000)
	told := build(&first, soFar, func(in model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]] {
		return transforms.ParDoKeyed(in, newWatermarkHoldingFn(), model.Name("count"))
	}, stop)
	r := spillingRunner(fs)
	r.Stop, r.SourceBatch = stop, 256
	if _, err := r.Run(t.Context(), &first); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if len(told) > 0 {
		t.Errorf("%d keys were emitted while the watermark was held", len(told))
	}
	got := build(&second, d, func(in model.PCollection[model.KV[int64, int64]]) model.PCollection[model.KV[int64, int64]] {
		return transforms.ParDoKeyed(in, newEmitOneCountFn(), model.Name("count"))
	}, nil)
	r.Stop, r.Checkpoints.AllowDropped = nil, true
	if _, err := r.Run(t.Context(), &second); err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(got, d.want()) {
		t.Errorf("%d keys were emitted, want %d", len(got), len(d.want()))
	}
}

// diskRepairingHandler is a log handler that clears the injected disk error after a number of failures.
type diskRepairingHandler struct {
	slog.Handler
	fs   *failingFS
	left *atomic.Int64
}

func (h diskRepairingHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h diskRepairingHandler) Handle(_ context.Context, r slog.Record) error {
	if (r.Message == "a checkpoint failed; the next one will include its data" || r.Level == slog.LevelError) && h.left.Add(-1) == 0 {
		h.fs.fail(nil)
	}
	return nil
}

func (h diskRepairingHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// TestSpilledStateSurvivesAFullDisk fills the disk. Checkpoints fail, and if the job needs to evict state, it also
// fails and restarts.
func TestSpilledStateSurvivesAFullDisk(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(40_000), keys: 4000}
	fs := &failingFS{FS: vfs.NewMem()}
	var p model.Pipeline
	var read, failures atomic.Int64
	failures.Store(4)
	in := transforms.Map(transforms.Read(&p, source.Source[int64](d)), func(k int64) int64 {
		if read.Add(1) == scaledTestSize(10_000) {
			fs.fail(syscall.ENOSPC)
		}
		return k
	})
	// The final counts may be duplicated, because the job can fail while emitting them.
	want, told := d.want(), map[int64]int64{}
	var mu sync.Mutex
	tallied := transforms.ParDoKeyed(transforms.KeyBy(in, func(k int64) int64 { return k }), newCountPerKeyFn())
	transforms.ForEachElement(tallied, func(_ context.Context, e model.Element[model.KV[int64, int64]]) error {
		mu.Lock()
		defer mu.Unlock()
		k, n := e.Value.Key, e.Value.Value
		if n != want[k] {
			t.Errorf("key %d has count %d, want %d", k, n, want[k])
		}
		told[k] = n
		return nil
	})
	r := spillingRunner(fs)
	r.Logger = slog.New(diskRepairingHandler{slog.DiscardHandler, fs, &failures})
	r.Checkpoints.Tolerate = 1000
	r.Restart = restart.FixedDelay{Attempts: 1000, Delay: time.Millisecond}
	report, err := r.Run(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	if failures.Load() > 0 {
		t.Error("nothing has failed")
	}
	if len(told) != len(want) {
		t.Errorf("%d keys were emitted, want %d", len(told), len(want))
	}
	if paged := report.Checkpoints.Paging; paged.Evicted < minSpilledKeys() || paged.Budget > smallMemoryBudget {
		t.Errorf("too little state was spilled: %+v", paged)
	}
}

// TestSpillingTaskRestarts makes user code fail several times while state is being spilled.
func TestSpillingTaskRestarts(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(40_000), keys: 4000}
	var p model.Pipeline
	var read atomic.Int64
	in := transforms.TryMap(transforms.Read(&p, source.Source[int64](d)), func(_ context.Context, k int64) (int64, error) {
		if n := read.Add(1); n == scaledTestSize(9_000) || n == scaledTestSize(20_000) || n == scaledTestSize(31_000) {
			return 0, errors.New("it fails now and then")
		}
		return k, nil
	})
	got := sums(transforms.ParDoKeyed(transforms.KeyBy(in, func(k int64) int64 { return k }), newCountPerKeyFn()))
	r := spillingRunner(vfs.NewMem())
	r.Restart = restart.FixedDelay{Attempts: 5, Delay: time.Millisecond}
	report, err := r.Run(t.Context(), &p)
	if err != nil || report.Restart.Restarts != 3 {
		t.Fatalf("the job restarted %d times: %v", report.Restart.Restarts, err)
	}
	if !maps.Equal(got, d.want()) {
		t.Errorf("%d keys were emitted, want %d", len(got), len(d.want()))
	}
}
