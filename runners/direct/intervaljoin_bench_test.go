//go:build bench && unix

package direct_test

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var joinRecords = flag.Int64("join-records", 250_000, "records per hour of event time in BenchmarkIntervalJoin, across both inputs; there is one key per five records")

// BenchmarkIntervalJoin joins elements of two streams that are at most ten minutes apart. The streams span 1, 4 and 16
// hours of event time, at the same rate. For each length it reports the throughput, the peak live heap, and the ratio
// of that peak to the one-hour peak; a ratio of 1 means that state does not grow with stream length. The peak is
// measured in a second job with frequent garbage collection. Otherwise a longer job would appear larger only because
// its heap is sampled more often.
func BenchmarkIntervalJoin(b *testing.B) {
	for _, durable := range []bool{false, true} {
		b.Run(fmt.Sprintf("state directory %t", durable), func(b *testing.B) {
			lengths := []int64{1, 4, 16}
			cpu, peak := make([]time.Duration, len(lengths)), make([]uint64, len(lengths))
			for b.Loop() {
				for i, hours := range lengths {
					r := direct.Runner{Logger: quietLogger, Parallelism: 2}
					if durable {
						r.Checkpoints = direct.Checkpoints{Dir: b.TempDir(), Every: time.Second, Memory: 64 << 30}
					}
					cpu[i] += joinHours(b, r, hours)
					if durable {
						r.Checkpoints.Dir = b.TempDir()
					}
					stop := watchLiveHeap()
					joinHours(b, r, hours)
					peak[i] = max(peak[i], stop())
				}
			}
			for i, hours := range lengths {
				b.ReportMetric(float64(int64(b.N)*hours**joinRecords)/cpu[i].Seconds()/1e6, fmt.Sprintf("M/CPU-s_%dh", hours))
				b.ReportMetric(float64(peak[i])/(1<<20), fmt.Sprintf("MB_%dh", hours))
				if i > 0 {
					b.ReportMetric(float64(peak[i])/float64(peak[0]), fmt.Sprintf("x_of_memory_%dh", hours))
				}
			}
		})
	}
}

// joinHours joins two streams that span the given number of hours. It returns the CPU time used.
func joinHours(b *testing.B, r direct.Runner, hours int64) time.Duration {
	each := *joinRecords / 2
	keys := randomKeySource{keys: *joinRecords / 5}
	stream := func(p *model.Pipeline, salt int64) numbered {
		numbers := roundRobinSource{hours * each, model.Timestamp(time.Hour.Microseconds() / each)}
		return transforms.KeyBy(transforms.Read(p, source.Source[int64](numbers)), func(i int64) int64 { return keys.keyOf(2*i + salt) })
	}
	var p model.Pipeline
	within := transforms.Within{Before: 10 * time.Minute, After: 10 * time.Minute}
	discard(transforms.JoinWithin(stream(&p, 0), stream(&p, 1), within, sumOfBoth))
	used := cpuTime()
	if _, err := r.Run(context.Background(), &p); err != nil {
		b.Fatal(err)
	}
	return cpuTime() - used
}

// watchLiveHeap samples the live heap, with GOGC set to 10 so that collections are frequent. The stop function returns
// the peak.
func watchLiveHeap() (stop func() uint64) {
	liveHeap() // collect the garbage of earlier benchmarks
	usual := debug.SetGCPercent(10)
	done, most := make(chan struct{}), make(chan uint64)
	go func() {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		var peak uint64
		for {
			metrics.Read(live)
			peak = max(peak, live[0].Value.Uint64())
			select {
			case <-done:
				most <- peak
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	return func() uint64 {
		debug.SetGCPercent(usual)
		close(done)
		return <-most
	}
}
