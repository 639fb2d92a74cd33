//go:build bench && unix

package direct_test

import (
	"errors"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// BenchmarkSideInputLargerThanMemory loads a map of half a million keys into two tasks. It then resumes from that state
// and performs two million lookups, with a memory budget for all keys and with a tenth of it. It reports the ratio of
// the small-budget throughput to the full-budget throughput, by CPU time.
func BenchmarkSideInputLargerThanMemory(b *testing.B) {
	const keys, lookups = 500_000, 2_000_000
	run := func(dir string, memory int64, main randomKeySource, n int64) (time.Duration, runners.CheckpointReport) {
		var p model.Pipeline
		var looked, first atomic.Int64
		stop := make(chan struct{})
		transforms.MapWith(transforms.Reshuffle(readRandomKeys(&p, main)), transforms.AsMap(timestampTriples(&p, randomKeySource{n: keys, keys: 1})),
			func(kv model.KV[int64, int64], side transforms.MapView[int64, int64]) int64 {
				v, _ := side.Get(kv.Key)
				if v != 3*kv.Key {
					b.Errorf("%d has %d", kv.Key, v)
				}
				if i := looked.Add(1); i == n {
					first.Store(int64(cpuTime()) - first.Load())
					close(stop)
				} else if i == 1 && n > 1 { // exclude the restart from the measurement
					first.Store(int64(cpuTime()))
				}
				return v
			})
		debug.FreeOSMemory()
		first.Store(int64(cpuTime()))
		report, err := (direct.Runner{Parallelism: 2, Logger: quietLogger, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Memory: memory}}).Run(b.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) {
			b.Fatal(err)
		}
		return time.Duration(first.Load()), report.Checkpoints
	}
	for b.Loop() {
		all, some, main := b.TempDir(), b.TempDir(), randomKeySource{n: 1 << 40, keys: keys, waits: 1}
		inMemory, report := run(all, 64<<30, main, 1)
		room := report.Paging.Most / 10
		paged, report := run(some, room, main, 1)
		b.Logf("loading: %v in memory; with a budget of %d MB, %v; %+v", inMemory, room>>20, paged, report)
		b.ReportMetric(float64(inMemory)/float64(paged), "x_of_loading")
		b.ReportMetric(float64(report.Paging.Most)/float64(room), "x_of_memory")
		for _, skew := range []struct {
			name string
			by   float64
		}{{"zipf_1.2", 1.2}, {"zipf_1.01", 1.01}, {"even", 0}} {
			main.skew, main.waits = skew.by, main.waits+lookups
			inMemory, _ = run(all, 64<<30, main, lookups)
			paged, report = run(some, room, main, lookups)
			b.Logf("%s: %v in memory; with a tenth of the memory, %v; %+v", skew.name, inMemory, paged, report.Paging)
			b.ReportMetric(float64(inMemory)/float64(paged), "x_of_rate_"+skew.name)
		}
	}
}

// BenchmarkCheckpointOfASideInput checkpoints a map of 200,000 keys, and again after adding 200 more. It reports the
// bytes written each time, and the ratio of the bytes written by four tasks to those written by one.
func BenchmarkCheckpointOfASideInput(b *testing.B) {
	run := func(fs *meteredFS, tasks int, keys, more int64) int64 {
		var p model.Pipeline
		stop := make(chan struct{})
		side := transforms.Map(timestampTriples(&p, randomKeySource{n: 1 << 40, keys: 1, waits: keys}), func(kv model.KV[int64, int64]) model.KV[int64, int64] {
			if more--; more == 0 {
				close(stop)
			}
			return kv
		})
		transforms.MapWith(readRandomKeys(&p, randomKeySource{n: 2, keys: 1, waits: 1}), transforms.AsMap(side),
			func(model.KV[int64, int64], transforms.MapView[int64, int64]) int64 { return 0 })
		_, err := (direct.Runner{Parallelism: tasks, Logger: quietLogger, Stop: stop, Checkpoints: direct.Checkpoints{Dir: "state", Every: time.Hour}.On(fs)}).Run(b.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) {
			b.Fatal(err)
		}
		return fs.written.Swap(0)
	}
	for b.Loop() {
		fs := &meteredFS{FS: vfs.NewMem()}
		one, first := run(&meteredFS{FS: vfs.NewMem()}, 1, 200_000, 200_000), run(fs, 4, 200_000, 200_000)
		next := run(fs, 4, 200_200, 200)
		b.ReportMetric(float64(first), "B-first")
		b.ReportMetric(float64(next), "B-next")
		b.ReportMetric(float64(next)/float64(first), "x_of_first")
		b.ReportMetric(float64(first)/float64(one), "x_of_one_task")
	}
}

// A meteredFS counts the bytes that are written to new files.
type meteredFS struct {
	vfs.FS
	written atomic.Int64
}

type meteredFile struct {
	vfs.File
	written *atomic.Int64
}

func (m *meteredFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := m.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, &m.written}, nil
}

func (f meteredFile) Write(b []byte) (int, error) {
	f.written.Add(int64(len(b)))
	return f.File.Write(b)
}
