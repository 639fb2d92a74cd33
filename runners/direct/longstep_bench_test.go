//go:build bench

package direct_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// BenchmarkLongStep fires a million keys at once, with a memory budget for about a tenth of them. Each result takes 20
// µs. It reports the longest checkpoint duration, its ratio to the duration of the watermark advance, and the peak
// memory use relative to the budget.
func BenchmarkLongStep(b *testing.B) {
	for name, keep := range emitAtEndTransforms {
		b.Run(name, func(b *testing.B) {
			var p model.Pipeline
			keyed := transforms.KeyBy(transforms.Read(&p, source.Source[int64](repeatingKeySource{1_000_000, 1})), func(k int64) int64 { return k })
			began := make(chan time.Time, 1)
			transforms.Map(keep(keyed), func(model.KV[int64, int64]) int {
				now := time.Now()
				select {
				case began <- now:
				default:
				}
				for time.Since(now) < 20*time.Microsecond {
				}
				return 0
			})
			memory := int64(64 << 20)
			if name == "a window" {
				memory /= 5
			}
			var longest time.Duration
			r := direct.Runner{Parallelism: 2, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: time.Second, Memory: memory}}
			r.ProgressEvery, r.Progress = 50*time.Millisecond, func(r runners.Report) { longest = max(longest, r.Checkpoints.Last) }
			report, err := r.Run(b.Context(), &p)
			if err != nil {
				b.Fatal(err)
			}
			step, c := time.Since(<-began), report.Checkpoints
			longest = max(longest, c.Last)
			b.ReportMetric(step.Seconds(), "s-step")
			b.ReportMetric(longest.Seconds(), "s-checkpoint")
			b.ReportMetric(float64(longest)/float64(step), "x_of_step")
			b.ReportMetric(float64(c.Paging.Most)/float64(c.Paging.Budget), "x_of_memory")
		})
	}
}
