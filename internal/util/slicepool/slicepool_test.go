package slicepool

import (
	"slices"
	"testing"
)

func TestGrowingAndDiscardingSlicesDoesNotAllocate(t *testing.T) {
	var p Pool[string]
	allocs := testing.AllocsPerRun(10, func() {
		s := p.Get(2)
		for len(s) < MaxCap {
			if len(s) == cap(s) {
				s = p.Grow(s, len(s)+1)
			}
			s = append(s, "element")
		}
		p.Put(s)
	})
	if allocs > 0 {
		t.Errorf("each round allocates %v times", allocs)
	}
	if s := p.Get(MaxCap); len(s) > 0 || slices.Contains(s[:cap(s)], "element") {
		t.Errorf("a reused slice still holds %q", s[:cap(s)])
	}
}

func TestPoolMemoryIsLimited(t *testing.T) {
	var p Pool[[1024]byte]
	for range 10 {
		for _, n := range []int{0, 1, 3, MaxCap, 2 * MaxCap} {
			p.Put(make([][1024]byte, n))
		}
	}
	if got := len(slices.Concat(p.free[:]...)); got != maxBytesPerCapacity/(MaxCap*1024) {
		t.Errorf("the pool holds %d slices, want %d", got, maxBytesPerCapacity/(MaxCap*1024))
	}
}
