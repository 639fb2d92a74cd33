package heapgoal

import "testing"

func TestTheHeapGrowsToTheLimitButAlwaysByAQuarter(t *testing.T) {
	for live, want := range map[int64]int{0: 100, 600: 100, 800: 50, 1000: 25, 5000: 25} {
		if got := (heap{live: live, scanned: live}).percentFor(1200); got != want {
			t.Errorf("with %d of 1200 bytes live, the heap may grow by %d%%, want %d%%", live, got, want)
		}
	}
}

func TestBuffersWithoutPointersDoNotDoubleTheHeap(t *testing.T) {
	const mib = 1 << 20
	for h, want := range map[heap]int{
		{live: 40 * mib}:                       100,
		{live: 200 * mib, scanned: 26 * mib}:   50,
		{live: 200 * mib, scanned: 100 * mib}:  100,
		{live: 2000 * mib, scanned: 100 * mib}: 25,
	} {
		if got := h.percentFor(8000 * mib); got != want {
			t.Errorf("%+v may grow by %d%%, want %d%%", h, got, want)
		}
	}
}
