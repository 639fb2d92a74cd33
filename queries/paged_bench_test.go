//go:build bench

package queries_test

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkRowsOnTheDisk queries a table built from a million changes, with a memory budget that fits all rows and one
// that fits only some.
func BenchmarkRowsOnTheDisk(b *testing.B) {
	for _, memory := range []int64{1 << 30, 64 << 20} {
		src := &gatedChangeSource{keys: 1_000_000, every: 5 * time.Second}
		job, table := src.publish(b.Context(), b.TempDir(), 2, memory)
		src.flow(b, job, table, 1_000_000)
		for _, rows := range []int{1, 100} {
			b.Run(fmt.Sprint(memory>>20, " MB, ", rows, " rows"), func(b *testing.B) {
				for n := int64(0); b.Loop(); n++ {
					var err error
					if key := src.change(n).Key; rows == 1 {
						_, _, err = table.Get(b.Context(), job, key)
					} else {
						_, err = table.From(b.Context(), job, key, rows)
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		stop(b, job)
	}
}
