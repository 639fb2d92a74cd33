//go:build !race

package pipeline

import (
	"runtime"
	"testing"

	"github.com/millrace/millrace/testing/nexmark"
)

// TestEventsAreNotAllocated compares the allocations for n and 2n events, which cancels out the fixed cost of a job.
func TestEventsAreNotAllocated(t *testing.T) {
	// Eight of every hundred events reach the join of q8, most of them with a distinct key. For each key, the join keeps
	// a slice on each side.
	for q, most := range map[nexmark.Query]float64{nexmark.Q1: 0.01, nexmark.Q5: 0.01, nexmark.Q8: 0.06} {
		t.Run(string(q), func(t *testing.T) {
			mallocs := func(n int64) float64 {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				if _, err := Generated.Run(t.Context(), q, nexmark.Config{Events: n, Parallelism: 2}); err != nil {
					t.Fatal(err)
				}
				runtime.ReadMemStats(&after)
				return float64(after.Mallocs - before.Mallocs)
			}
			const n = 1_000_000
			once, twice := mallocs(n), mallocs(2*n)
			if each := (twice - once) / n; each > most {
				t.Errorf("%.4f objects are allocated for each event, want at most %g", each, most)
			}
		})
	}
}
