package diagnostics

import (
	"testing"
	"time"
)

func TestBurstRate(t *testing.T) {
	const steady = -1
	for _, c := range []struct {
		name   string
		count  func(second int64) int64
		second int64
		want   float64
	}{
		{"before the first firing", func(s int64) int64 { return s / 60 * 120 }, 59, steady},
		{"at a firing", func(s int64) int64 { return s / 60 * 120 }, 120, 2},
		{"between firings", func(s int64) int64 { return s / 60 * 120 }, 170, 2},
		{"when a firing is overdue", func(s int64) int64 { return min(s, 120) / 60 * 120 }, 240, 1},
		{"continuous", func(s int64) int64 { return s }, 100, steady},
		{"continuous after a pause", func(s int64) int64 { return max(0, s-60) }, 100, steady},
		{"stalled after continuous input", func(s int64) int64 { return min(s, 60) }, 100, steady},
	} {
		var b burstRateEstimator
		var got float64
		for s := range c.second + 1 {
			got = b.update(time.Unix(1e9+s, 0), c.count(s), steady)
		}
		if got != c.want {
			t.Errorf("%s: the rate is %v, want %v", c.name, got, c.want)
		}
	}
}
