package heapgoal

import "testing"

func TestTheHeapGrowsToTheLimitButAlwaysByAQuarter(t *testing.T) {
	for live, want := range map[int64]int{0: 100, 600: 100, 800: 50, 1000: 25, 5000: 25} {
		if got := percentFor(live, 1200); got != want {
			t.Errorf("with %d of 1200 bytes live, the heap may grow by %d%%, want %d%%", live, got, want)
		}
	}
}
