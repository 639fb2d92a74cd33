package simulate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// nearJoinInterval is the join interval of the pairs that all versions of the simulated joins emit.
var nearJoinInterval = transforms.Within{Before: 3 * time.Second, After: 5 * time.Second}

// JoinWithin stores its elements in time slices that are half as long as its interval. A version with a different
// interval therefore restores slices of one length and adds slices of another length between them. All versions filter
// their pairs to the near interval, so their results are identical.
func TestSimulatedJoinsWithinAreExactlyOnce(t *testing.T) {
	far := transforms.Within{Before: 20 * time.Second, After: 30 * time.Second}
	for i, c := range []struct {
		name         string
		first, later transforms.Within
	}{
		{"the same interval", nearJoinInterval, nearJoinInterval},
		{"a shorter interval", far, nearJoinInterval},
		{"a longer interval", nearJoinInterval, far},
	} {
		t.Run(c.name, func(t *testing.T) {
			opts := []simulate.Option{
				simulate.Seeds((simulate.Schedules() + 7) / 8), simulate.From(uint64(100+i) * 1_000_000), simulate.Upgrade(sightingsWithin(c.later)),
			}
			if *simulate.ReplayFlag != "" {
				opts = append(opts, simulate.Replay(*simulate.ReplayFlag))
			}
			simulate.Run(t, sightingsWithin(c.first), opts...)
		})
	}
}

// sightingsWithin joins two inputs, of which the second ends earlier.
func sightingsWithin(within transforms.Within) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		pairs := transforms.JoinWithin(readSightings(p, sightings(60, 1)), readSightings(p, sightings(30, 2)), within, func(word string, a, b sighting) string {
			if later := b.At.Sub(a.At); later < -nearJoinInterval.Before || later > nearJoinInterval.After {
				return ""
			}
			return fmt.Sprintf("%s: %d and %d", word, a.N, b.N)
		})
		simulate.Output(transforms.Filter(pairs, func(pair string) bool { return pair != "" }))
	}
}
