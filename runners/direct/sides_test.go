package direct_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// timestampTriples returns the pair (t, 3t) for each timestamp t of d. The timestamps are 0, 1, 2 and so on.
func timestampTriples(p *model.Pipeline, d randomKeySource) keyedInts {
	return transforms.MapElement(transforms.Read(p, source.Source[int64](d)), func(e model.Element[int64]) model.KV[int64, int64] {
		return model.KVOf(int64(e.Timestamp), 3*int64(e.Timestamp))
	})
}

// Both sources are equally fast.
func TestASourcePausesWhileItsSideInputLoads(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const keys, tasks = 300_000, 2
	for name, through := range map[string]func(keyedInts) keyedInts{
		"from its source": func(c keyedInts) keyedInts { return c },
		"from a grouping": func(c keyedInts) keyedInts { return transforms.CombinePerKey(c, transforms.Sum[int64]) },
	} {
		var p model.Pipeline
		var read, waited, sum atomic.Int64
		main := transforms.Map(readRandomKeys(&p, randomKeySource{n: 2 * keys, keys: keys}), func(kv model.KV[int64, int64]) int64 { read.Add(1); return kv.Key })
		transforms.MapWith(main, transforms.AsMap(through(timestampTriples(&p, randomKeySource{n: keys, keys: 1}))), func(k int64, side transforms.MapView[int64, int64]) int64 {
			waited.CompareAndSwap(0, read.Load())
			v, _ := side.Get(k)
			return sum.Add(v - 3*k)
		})
		_, err := (direct.Runner{Parallelism: tasks, Logger: quietLogger}).Run(t.Context(), &p)
		if most := int64(4 * tasks * 16384); err != nil || sum.Load() != 0 || read.Load() != 2*keys || waited.Load() > most {
			t.Errorf("%s: %d of %d elements have waited, and the lookups are off by %d: %v", name, waited.Load(), read.Load(), sum.Load(), err)
		}
	}
}

// The side input ends only after all of the main input is read.
func TestSourceContinuesWhileItsSideInputHasNothingToRead(t *testing.T) {
	const elements = 100_000
	var p model.Pipeline
	var read, looked atomic.Int64
	main := transforms.Map(readRandomKeys(&p, randomKeySource{n: elements, keys: 1}), func(model.KV[int64, int64]) int64 { return read.Add(1) })
	late := transforms.Read(&p, source.Source[int64](gatedKeySource{randomKeySource{n: 1, keys: 1}, func() bool { return read.Load() == elements }}))
	transforms.MapWith(main, transforms.AsSingleton(late), func(int64, int64) int64 { return looked.Add(1) })
	if _, err := (direct.Runner{Parallelism: 2, Logger: quietLogger}).Run(t.Context(), &p); err != nil || looked.Load() != elements {
		t.Errorf("%d elements have seen the side input: %v", looked.Load(), err)
	}
}

// A gatedKeySource is a source that emits nothing until its time function returns true.
type gatedKeySource struct {
	randomKeySource
	time func() bool
}

func (e gatedKeySource) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	r, err := e.randomKeySource.Open(ctx, s)
	return waitingReader{r, e.time}, err
}

type waitingReader struct {
	source.Reader[int64]
	time func() bool
}

func (r waitingReader) Read(ctx context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if !r.time() {
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	return r.Reader.Read(ctx, most, emit)
}

// No periodic checkpoint is ever due, so the tasks must request checkpoints in order to evict their keys.
func TestASideInputLargerThanItsMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const pause = 20 * time.Millisecond
	// A thousand keys take only a few scheduling steps. With so few keys, all lookups could finish before a checkpoint
	// allows any eviction.
	keys, fs := max(4000, scaledTestSize(16_000)), vfs.NewMem()
	for life, tasks := range []int{2, 3, 1} {
		var p model.Pipeline
		var wrong, looked atomic.Int64
		stop, began := make(chan struct{}), time.Now()
		main := randomKeySource{n: 1 << 40, keys: 2 * keys, waits: int64(life+1) * 1000}
		transforms.MapWith(transforms.Reshuffle(readRandomKeys(&p, main)), transforms.AsMap(timestampTriples(&p, randomKeySource{n: keys, keys: 1})),
			func(kv model.KV[int64, int64], side transforms.MapView[int64, int64]) int64 {
				var both sync.WaitGroup
				for k := kv.Key; k < kv.Key+2; k++ {
					both.Go(func() {
						if v, ok := side.Get(k); ok != (k < keys) || ok && v != 3*k || side.Len() != int(keys) {
							wrong.Add(1)
						}
					})
				}
				if both.Wait(); looked.Add(1) == 1000 {
					close(stop)
				}
				return 0
			})
		report, err := (direct.Runner{Parallelism: tasks, Logger: quietLogger, SourceBatch: 64, Stop: stop, Checkpoints: direct.Checkpoints{
			Dir: "state", Every: time.Hour, MinPause: pause, Memory: smallMemoryBudget,
		}.On(fs)}).Run(t.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) || wrong.Load() > 0 {
			t.Fatalf("with %d tasks, %d lookups were wrong: %v", tasks, wrong.Load(), err)
		}
		if c := report.Checkpoints; c.Paging.Loaded < 100 || life == 0 && c.Taken < 2 {
			t.Errorf("with %d tasks, too little state was spilled: %+v", tasks, c)
		}
		// The minimum pause does not apply to the checkpoints taken at startup and at the stop.
		if taken, took := report.Checkpoints.Taken, time.Since(began); int64(taken) > int64(took/pause)+3 {
			t.Errorf("with %d tasks, %d checkpoints in %v left no pauses", tasks, taken, took)
		}
	}
}
