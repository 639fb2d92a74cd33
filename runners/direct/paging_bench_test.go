//go:build bench && unix

package direct_test

import (
	"context"
	"flag"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	memoryShare = flag.Int64("memory-share", 10, "the ratio of state size to memory budget in BenchmarkStateLargerThanMemory")
	pagingEvery = flag.Duration("paging-every", 5*time.Second, "the checkpoint interval in BenchmarkStateLargerThanMemory")
)

// BenchmarkStateLargerThanMemory counts four million elements over a million keys, first with a memory budget for all
// keys, then with a tenth of it. It reports the ratio of the second throughput to the first, in elements per
// CPU-second, and how far the process grew beyond its limit. Once compressed, most small keys fit in the smaller
// budget; with -memory-share 40, most are spilled to disk.
func BenchmarkStateLargerThanMemory(b *testing.B) {
	for _, skew := range []struct {
		name string
		by   float64
	}{{"zipf 1.2", 1.2}, {"zipf 1.01", 1.01}, {"even", 0}} {
		for _, kind := range []struct {
			name  string
			build func(keyedInts) keyedInts
		}{
			{"count by DoFn", func(c keyedInts) keyedInts { return transforms.ParDoKeyed(c, newCountPerKeyFn()) }},
			{"count by session", sumBy(windowing.Sessions{Gap: 2 * time.Second})},
			{"count by fixed window", sumBy(windowing.Fixed{Size: 2 * time.Second})},
			{"count by sliding window", sumBy(windowing.Sliding{Size: 2 * time.Second, Every: 500 * time.Millisecond})},
			{"group by fixed window", groupBy(model.WindowingStrategy{Windows: windowing.Fixed{Size: 2 * time.Second}})},
			{"published table", func(c keyedInts) keyedInts { queries.Publish(c, "latest"); return c }},
			{"JoinWithin", func(c keyedInts) keyedInts { // the other input's keys are uniform, to limit the number of joined pairs
				return joinWithin(c, readRandomKeys(c.Pipeline(), randomKeySource{n: 4_000_000, keys: 1_000_003}), 500*time.Millisecond)
			}},
			{"JoinWithin of like sides", func(c keyedInts) keyedInts { // the inputs have different hot keys, to limit the number of joined pairs
				return joinWithin(c, readRandomKeys(c.Pipeline(), randomKeySource{n: 4_000_000, keys: 1_000_003, skew: skew.by, shift: 500_000}), 500*time.Millisecond)
			}},
		} {
			b.Run(kind.name+", "+skew.name, func(b *testing.B) {
				var ratio, wall, beyond float64
				run := func(memory int64) (cpu, took time.Duration, r runners.CheckpointReport, grown int64) {
					var p model.Pipeline
					transforms.ForEachElement(kind.build(readRandomKeys(&p, randomKeySource{n: 4_000_000, keys: 1_000_000, skew: skew.by})),
						func(context.Context, model.Element[model.KV[int64, int64]]) error { return nil })
					debug.FreeOSMemory()
					stop := watchMemory()
					begun, used := time.Now(), cpuTime()
					report, err := (direct.Runner{Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: *pagingEvery, Memory: memory}}).Run(context.Background(), &p)
					if err != nil {
						b.Fatal(err)
					}
					return cpuTime() - used, time.Since(begun), report.Checkpoints, stop()
				}
				for b.Loop() {
					all, allTook, report, _ := run(64 << 30)
					room := max(report.Paging.Most / *memoryShare, 1<<20)
					some, someTook, paged, grown := run(room)
					b.Logf("all in memory: %v, at most %d MB; with %d MB: %v, %+v", all, report.Paging.Most>>20, room>>20, some, paged)
					ratio += float64(all) / float64(some)
					wall += float64(allTook) / float64(someTook)
					beyond = max(beyond, float64(grown-room)/(1<<20))
				}
				b.ReportMetric(ratio/float64(b.N), "x_of_rate")
				b.ReportMetric(wall/float64(b.N), "x_of_wall_rate")
				b.ReportMetric(beyond, "MB-beyond")
			})
		}
	}
}

// cpuTime returns the CPU time of the process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// watchMemory samples the growth of the process's resident memory. The stop function returns the peak.
func watchMemory() (stop func() int64) { return watchGrowth(residentBytes) }

func watchGrowth(bytes func() int64) (stop func() int64) {
	done := make(chan struct{})
	before := bytes()
	var most atomic.Int64
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
				most.Store(max(most.Load(), bytes()-before))
			}
		}
	}()
	return func() int64 {
		close(done)
		return most.Load()
	}
}

// residentBytes returns the resident size of the process, or 0 without /proc.
func residentBytes() int64 {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(b))
	pages, _ := strconv.ParseInt(fields[1], 10, 64)
	return pages * int64(os.Getpagesize())
}
