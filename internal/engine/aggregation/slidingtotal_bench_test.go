//go:build bench && unix

package aggregation

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
)

// BenchmarkTotals runs the post-shuffle part of a sum over sliding windows, alternately with and without a running
// total. There is no source, sender or sink. It reports the ratio of the CPU time without the total to the CPU time
// with it. Depending on the case, the slices have the same keys, a random half of the keys, distinct keys, or only a
// few keys.
func BenchmarkTotals(b *testing.B) {
	const keys = 2000
	rng := rand.New(rand.NewPCG(1, 0))
	streams := []struct {
		name   string
		slices int
		keysOf func(slice int) []int
	}{
		{"same", 240, func(int) []int { return rng.Perm(keys) }},
		{"half", 240, func(int) []int { return rng.Perm(2 * keys)[:keys] }},
		{"own", 240, func(slice int) []int { return keysFrom(slice*keys, keys) }},
		{"sixteen", 10_000, func(int) []int { return keysFrom(0, 16) }},
		{"one", 20_000, func(int) []int { return []int{7} }},
	}
	for _, size := range []int{3, 5, 60} {
		for _, s := range streams {
			b.Run(fmt.Sprintf("slices=%d/keys=%s", size, s.name), func(b *testing.B) {
				var stream [][]int
				for slice := range s.slices {
					stream = append(stream, s.keysOf(slice))
				}
				var with, without time.Duration
				for b.Loop() {
					took, got := timeSlidingSum(b, stream, size, true)
					with += took
					took, want := timeSlidingSum(b, stream, size, false)
					if without += took; got != want {
						b.Fatalf("the panes add up to %d with the total, and to %d without", got, want)
					}
				}
				b.ReportMetric(without.Seconds()/with.Seconds(), "x_as_fast")
				b.ReportMetric(float64(with.Nanoseconds())/float64(b.N*len(stream)*len(stream[0])), "CPU-ns/row")
			})
		}
	}
}

// timeSlidingSum processes stream, which lists the keys of each slice. It returns the CPU time and the sum of all panes.
func timeSlidingSum(b *testing.B, stream [][]int, size int, total bool) (took time.Duration, sum int64) {
	used := cpuTime(b)
	g := newSlidingCombineFixture[int64](sliding(size, 1), exactSum{}, func(_ *model.Meta, kv *model.KV[int, int64]) { sum += kv.Value })
	if !total {
		g.runningTotal = nil // a wrapper that hides Unmerge would slow down Merge
	}
	for at, keys := range stream {
		g.add(model.Timestamp(at), 1, keys...)
		g.Advance(0, model.Timestamp(at+1))
	}
	return cpuTime(b) - used, sum
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
