//go:build bench

package loop

import (
	"testing"

	"github.com/millrace/millrace/testing/nexmark"
)

// BenchmarkLoops measures events per second of wall time, with two workers. Run
// cmd/nexmark to measure events per CPU-second.
func BenchmarkLoops(b *testing.B) {
	for _, l := range loops {
		b.Run(l.name, func(b *testing.B) {
			c := nexmark.Config{Events: 2_000_000, Parallelism: 2}
			for b.Loop() {
				if _, err := l.run(b.Context(), c); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(c.Events)*float64(b.N)/b.Elapsed().Seconds(), "events/s")
		})
	}
}
