package csvio

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

// Cells that differ only in one byte or in length are never confused.
func TestCachedStringsEqualTheirCells(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var c stringCache
	for range 3 * lookupsPerHitRateCheck {
		cell := bytes.Repeat([]byte{'a'}, random.IntN(20))
		if len(cell) > 0 {
			cell[random.IntN(len(cell))] = "ab\x00"[random.IntN(3)]
		}
		if got := c.stringOf(cell); got != string(cell) {
			t.Fatalf("stringOf(%q) = %q", cell, got)
		}
	}
	cell := []byte("shop-1")
	if allocs := testing.AllocsPerRun(10, func() { c.stringOf(cell) }); allocs > 0 {
		t.Errorf("a repeated cell allocates %v times", allocs)
	}
}

func TestStringCacheIsReleasedForAColumnOfUniqueValues(t *testing.T) {
	var c stringCache
	for i := range 2 * lookupsPerHitRateCheck {
		c.stringOf(fmt.Append(nil, "order-", i))
	}
	if c.sets != nil {
		t.Error("the cache still has its table")
	}
}
