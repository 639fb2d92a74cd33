package timestats

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
)

func TestCostsEqualANaiveCount(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		allowed := time.Duration(random.IntN(20)) * time.Second
		var source Source
		var all []model.Timestamp
		seen, delays := EmptyRange(), DelayHistogram{Allowed: model.Timestamp(allowed.Microseconds())}
		for i := range model.Timestamp(500) {
			at := (i - model.Timestamp(random.ExpFloat64()*float64(seed))) * second
			seen.Add(at)
			delays.Add(seen.Latest - at)
			all = append(all, seen.Latest-at)
			if i%7 == 2 {
				source.Report(SplitLocation{}, seen, &delays)
			}
		}
		costs := source.OutOfOrdernessStats("", allowed).LateElementCounts()
		for _, c := range costs {
			var want int64
			for _, delay := range all {
				if delay.Sub(0) > c.Allowed {
					want++
				}
			}
			if c.Late != want {
				t.Fatalf("seed %d: with %v, %d are late, want %d", seed, c.Allowed, c.Late, want)
			}
		}
		if costs[0].Allowed != allowed || costs[len(costs)-1].Late != 0 {
			t.Fatalf("seed %d: the costs %v do not range from %v to no late elements", seed, costs, allowed)
		}
	}
}
