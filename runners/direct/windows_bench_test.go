//go:build bench

package direct_test

import (
	"context"
	"flag"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var manyWindows = flag.Int("many-windows", 400_000, "how many windows BenchmarkManyWindows has")

// BenchmarkManyWindows opens 400,000 windows, one per element, which expire as the watermark passes them. It runs with
// and without a state directory, and reports the ratio of the two durations.
func BenchmarkManyWindows(b *testing.B) {
	elements := make(timed, *manyWindows)
	for i := range elements {
		elements[i] = timedKey{at: model.Timestamp(i) * 1_000, key: int64(i % 10)}
	}
	run := func(c direct.Checkpoints) time.Duration {
		var p model.Pipeline
		keys := transforms.Window(transforms.Read(&p, source.Source[int64](elements)), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Millisecond}})
		transforms.Count(keys)
		begun := time.Now()
		if _, err := (direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: c}).Run(context.Background(), &p); err != nil {
			b.Fatal(err)
		}
		return time.Since(begun)
	}
	var memory, durable time.Duration
	for b.Loop() {
		memory += run(direct.Checkpoints{})
		durable += run(direct.Checkpoints{Dir: b.TempDir(), Every: 100 * time.Millisecond})
	}
	b.ReportMetric(memory.Seconds()/float64(b.N), "s_in_memory")
	b.ReportMetric(durable.Seconds()/float64(b.N), "s_with_state_directory")
	b.ReportMetric(float64(durable)/float64(memory), "x_of_memory")
}

// BenchmarkALargeWindowFires fires a window with one million or four million keys in a single scheduling step, and
// sends all results to one sink writer. It reports the ratio of the per-key times. A ratio of 1 means that the cost per
// key is independent of the backlog.
func BenchmarkALargeWindowFires(b *testing.B) {
	run := func(keys int) time.Duration {
		var p model.Pipeline
		counts := transforms.Count((&numbers{n: keys}).read(&p))
		transforms.Write(transforms.Map(counts, func(kv model.KV[int, int64]) int { return kv.Key }), &recordingSink{shards: 1})
		begun := time.Now()
		if _, err := (direct.Runner{Parallelism: 2, Logger: quietLogger}).Run(context.Background(), &p); err != nil {
			b.Fatal(err)
		}
		return time.Since(begun)
	}
	var one, four time.Duration
	for b.Loop() {
		one += run(1_000_000)
		four += run(4_000_000)
	}
	b.ReportMetric(one.Seconds()/float64(b.N), "s_for_1M")
	b.ReportMetric(float64(four)/4/float64(one), "x_for_each_of_4M")
}
