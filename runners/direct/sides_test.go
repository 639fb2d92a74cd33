package direct_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// times returns the times of d, which are 0, 1, 2 and so on. Each is the key of three times itself.
func times(p *model.Pipeline, d draws) keyedInts {
	return transforms.MapElement(transforms.Read(p, source.Source[int64](d)), func(e model.Element[int64]) model.KV[int64, int64] {
		return model.KVOf(int64(e.Timestamp), 3*int64(e.Timestamp))
	})
}

// No checkpoint is ever due, so the tasks have to ask for those that let their keys leave memory.
func TestASideInputLargerThanItsMemory(t *testing.T) {
	const pause = 20 * time.Millisecond
	// A few steps take a thousand keys. With no more, all lookups could be over before a checkpoint lets any key leave.
	keys, fs := max(4000, long(16_000)), vfs.NewMem()
	for life, tasks := range []int{2, 3, 1} {
		var p model.Pipeline
		var wrong, looked atomic.Int64
		stop, began := make(chan struct{}), time.Now()
		main := draws{n: 1 << 40, keys: 2 * keys, waits: int64(life+1) * 1000}
		transforms.MapWith(transforms.Reshuffle(keyedDraws(&p, main)), transforms.AsMap(times(&p, draws{n: keys, keys: 1})),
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
		report, err := (direct.Runner{Parallelism: tasks, Logger: quietly, SourceBatch: 64, Stop: stop, Checkpoints: direct.Checkpoints{
			Dir: "state", Every: time.Hour, MinPause: pause, Memory: little,
		}.On(fs)}).Run(t.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) || wrong.Load() > 0 {
			t.Fatalf("with %d tasks, %d lookups were wrong: %v", tasks, wrong.Load(), err)
		}
		if c := report.Checkpoints; c.Paging.Loaded < 100 || life == 0 && c.Taken < 2 {
			t.Errorf("with %d tasks, hardly anything was paged: %+v", tasks, c)
		}
		// The pause does not hold for those at the start and at the stop.
		if taken, took := report.Checkpoints.Taken, time.Since(began); int64(taken) > int64(took/pause)+3 {
			t.Errorf("with %d tasks, %d checkpoints in %v left no pauses", tasks, taken, took)
		}
	}
}
