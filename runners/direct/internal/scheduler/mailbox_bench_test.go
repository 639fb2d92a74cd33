//go:build bench

package scheduler

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/engine"
)

// Up to a million messages are taken in small batches. The time must be linear in their number rather than quadratic.
func BenchmarkMailbox(b *testing.B) {
	for _, n := range []int{10_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var taken []engine.Message
			for b.Loop() {
				var m mailbox
				for range n {
					m.put(engine.Message{})
				}
				for m.len() > 0 {
					taken = m.take(taken[:0], min(m.len(), 8))
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/message")
		})
	}
}
