//go:build unix

package direct_test

import (
	"context"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// BenchmarkOneLargeKey groups 200 MB under one key, with one checkpoint after another. It prints the longest pause of a task
// for a checkpoint, and how far the process grew, as a multiple of the values.
func BenchmarkOneLargeKey(b *testing.B) {
	const values, valueBytes = 1_000_000, 200
	for b.Loop() {
		var p model.Pipeline
		random, got := rand.NewChaCha8([32]byte{}), 0
		in := transforms.Map(transforms.Read(&p, source.Source[int64](draws{n: values, keys: 1})), func(k int64) model.KV[int64, []byte] {
			value := make([]byte, valueBytes)
			_, _ = random.Read(value)
			return model.KVOf(k, value)
		})
		groups := transforms.GroupByKey(transforms.Window(in, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}))
		transforms.ForEachElement(groups, func(_ context.Context, e model.Element[model.KV[int64, iter.Seq[[]byte]]]) error {
			for range e.Value.Value {
				got++
			}
			return nil
		})
		debug.FreeOSMemory()
		stop := watchMemory()
		report, err := direct.Runner{Logger: quietly, Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: 20 * time.Millisecond}}.Run(context.Background(), &p)
		if err != nil || got != values {
			b.Fatalf("%d values: %v", got, err)
		}
		b.ReportMetric(float64(stop())/(values*valueBytes), "x_of_values")
		b.ReportMetric(float64(report.Checkpoints.Taken), "checkpoints")
		b.ReportMetric(report.Checkpoints.LongestPause.Seconds()*1e3, "ms-longest-pause")
	}
}
