package direct_test

import (
	"context"
	"errors"
	"iter"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// keyedInts is the collection type used by the spilling tests and benchmarks.
type keyedInts = model.PCollection[model.KV[int64, int64]]

func sumBy(windows model.WindowFn) func(keyedInts) keyedInts {
	return func(c keyedInts) keyedInts {
		return transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy{Windows: windows}), transforms.Sum[int64])
	}
}

func groupBy(s model.WindowingStrategy) func(keyedInts) keyedInts {
	return func(c keyedInts) keyedInts {
		return transforms.Map(transforms.GroupByKey(transforms.Window(c, s)), func(g model.KV[int64, iter.Seq[int64]]) model.KV[int64, int64] {
			sum := int64(0)
			for v := range g.Value {
				sum += v
			}
			return model.KVOf(g.Key, sum)
		})
	}
}

func joinWithin(a, b keyedInts, reach time.Duration) keyedInts {
	return transforms.JoinWithin(a, b, transforms.Within{Before: reach, After: reach}, func(k, a, b int64) model.KV[int64, int64] { return model.KVOf(k, a+b) })
}

// A keyAtTime identifies a result by its key and timestamp.
type keyAtTime struct {
	at  model.Timestamp
	key int64
}

// writeResults packs each result into one number and writes it to b. ForEach is unsuitable: if a stop interrupts a slow
// window, the next job repeats the calls made after the checkpoint.
func writeResults(b *book, c keyedInts) {
	transforms.Write(transforms.MapElement(c, func(e model.Element[model.KV[int64, int64]]) int {
		return int(e.Timestamp)<<40 | int(e.Value.Key)<<24 | int(e.Value.Value)
	}), b)
}

// committedSums adds up the values that writeResults has committed for each key and time.
func committedSums(b *book) map[keyAtTime]int64 {
	sums := map[keyAtTime]int64{}
	for _, batch := range b.committed {
		for _, n := range batch {
			sums[keyAtTime{model.Timestamp(n >> 40), int64(n >> 24 & 0xffff)}] += int64(n & 0xffffff)
		}
	}
	return sums
}

// Each job is stopped twice, and resumes with a different parallelism. The memory budget fits a few hundred keys.
func TestWindowsLargerThanTheirMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	d := randomKeySource{n: scaledTestSize(32_000), keys: 6000}
	quarter := time.Duration(d.n/4) * time.Microsecond
	for name, build := range map[string]func(keyedInts) keyedInts{
		"a sum in fixed windows":   sumBy(windowing.Fixed{Size: 2 * quarter}),
		"a sum in sliding windows": sumBy(windowing.Sliding{Size: 3 * quarter, Every: quarter}),
		"groups":                   groupBy(model.WindowingStrategy{Windows: windowing.Sliding{Size: 2 * quarter, Every: quarter}}),
		"groups with lateness":     groupBy(model.WindowingStrategy{Windows: windowing.Fixed{Size: quarter}, Lateness: time.Hour, Panes: model.Accumulating}),
		"JoinWithin":               func(c keyedInts) keyedInts { return joinWithin(c, c, quarter) },
	} {
		t.Run(name, func(t *testing.T) {
			inMemory, spilled := &book{}, &book{}
			var p model.Pipeline
			writeResults(inMemory, build(readRandomKeys(&p, d)))
			if _, err := (direct.Runner{Logger: quietLogger}).Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			fs, evicted := vfs.NewMem(), int64(0)
			for life, err := 0, runners.ErrStopped; err != nil; life++ {
				if !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				var p model.Pipeline
				var report runners.Report
				stop, read, d := make(chan struct{}), int64(0), d
				d.closed = stop
				writeResults(spilled, build(transforms.KeyBy(transforms.Read(&p, source.Source[int64](d)), func(k int64) int64 {
					if read++; read == d.n*2/5 {
						close(stop)
					}
					return k
				})))
				report, err = direct.Runner{Parallelism: 1 + (life+1)%3, Logger: quietLogger, SourceBatch: 64, Stop: stop, Checkpoints: direct.Checkpoints{
					Dir: "state", Every: 20 * time.Millisecond, Memory: scaledTestSize(1 << 17),
				}.On(fs)}.Run(t.Context(), &p)
				evicted += report.Checkpoints.Paging.Evicted
			}
			if got, want := committedSums(spilled), committedSums(inMemory); len(want) == 0 || !maps.Equal(got, want) {
				t.Errorf("%d results, which differ from the %d in memory", len(got), len(want))
			}
			if evicted == 0 {
				t.Error("nothing was evicted")
			}
		})
	}
}

// The end of the input closes a window whose results are sent to another stage.
func TestAWindowOnTheDiskFiresAsFastAsItsResultsAreTaken(t *testing.T) {
	d := randomKeySource{n: scaledTestSize(16_000), keys: 1 << 40}
	var p model.Pipeline
	var fired, waiting atomic.Int64
	sums := transforms.Map(sumBy(windowing.Fixed{Size: time.Hour})(readRandomKeys(&p, d)), func(kv model.KV[int64, int64]) model.KV[int64, int64] {
		fired.Add(1)
		return kv
	})
	taken := int64(0)
	transforms.ForEachElement(transforms.Reshuffle(sums), func(context.Context, model.Element[model.KV[int64, int64]]) error {
		waiting.Store(max(waiting.Load(), fired.Load()-taken))
		taken++
		return nil
	})
	driver := &lateCommitDriver{fs: &failingFS{FS: vfs.NewMem()}, now: time.Unix(1e9, 0)}
	r := direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: "state", Memory: 1 << 15}}
	if _, err := r.Run(env.WithDriver(t.Context(), driver), &p); err != nil {
		t.Fatal(err)
	}
	if limits := driver.Limits(); taken != d.n || waiting.Load() > int64(3*limits.Mailbox*limits.Batch) {
		t.Errorf("%d of %d results arrived, and up to %d were queued", taken, d.n, waiting.Load())
	}
}

// The group is well within the memory budget, so no memory warning would explain the wait.
func TestLogReportsThatAHugeGroupWaitsForACheckpoint(t *testing.T) {
	d, value := randomKeySource{n: 900_000, keys: 1}, int64(1)<<62+1 // each value encodes to 10 bytes
	var p model.Pipeline
	large := transforms.Map(readRandomKeys(&p, d), func(kv model.KV[int64, int64]) model.KV[int64, int64] { return model.KVOf(kv.Key, value) })
	got := sums(groupBy(model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})(large))
	log, driver := newCapturingLogger(), &lateCommitDriver{fs: &failingFS{FS: vfs.NewMem()}, now: time.Unix(1e9, 0), begins: true}
	r := direct.Runner{Parallelism: 1, Logger: log.Logger, Checkpoints: direct.Checkpoints{Dir: "state", Memory: 1 << 30}}
	if _, err := r.Run(env.WithDriver(t.Context(), driver), &p); err != nil || got[0] != d.n*value {
		t.Fatalf("the sums are %v: %v", got, err)
	}
	const line = `"a large group must be spilled to disk; the task waits until a checkpoint is durable" transform=GroupByKey task=0 times=1`
	if log.count(line) != 1 || log.count("the task waits") != 1 {
		t.Errorf("the log is\n%s", log.text())
	}
}

// One stage has many keys, and four other stages have one key each. An equal share of the memory budget would be too
// small for the first stage.
func TestTaskGetsMemoryThatOthersDoNotUse(t *testing.T) {
	d := randomKeySource{n: 1000, keys: 1 << 40}
	var p model.Pipeline
	in := readRandomKeys(&p, d)
	got := sums(transforms.ParDoKeyed(in, newCountPerKeyFn()))
	one := transforms.Map(in, func(model.KV[int64, int64]) model.KV[int64, int64] { return model.KVOf(int64(0), int64(1)) })
	for n := range 4 {
		sums(sumBy(windowing.Fixed{Size: time.Duration(1+n) * time.Hour})(one))
	}
	// Memory is measured after each step. The driver keeps steps short, so that the step that ends the input and
	// releases the state does not also add most of the keys.
	driver := &lateCommitDriver{fs: &failingFS{FS: vfs.NewMem()}, now: time.Unix(1e9, 0)}
	r := direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: "state", Memory: 1400 * d.n}}
	report, err := r.Run(env.WithDriver(t.Context(), driver), &p)
	if err != nil || !maps.Equal(got, d.want()) {
		t.Fatalf("%d keys were emitted: %v", len(got), err)
	}
	if paged := report.Checkpoints.Paging; paged.Evicted > 0 || paged.Most < paged.Budget/5 {
		t.Errorf("%+v", paged)
	}
}
