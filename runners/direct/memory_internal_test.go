package direct

import (
	"math"
	"testing"
)

func TestDefaultMemoryFollowsTheContainerLimit(t *testing.T) {
	for limit, want := range map[int64]int64{math.MaxInt64: DefaultMemory, 4 << 30: DefaultMemory, 1 << 30: 384 << 20, 512 << 20: 128 << 20, 128 << 20: 16 << 20} {
		if got := defaultStateMemoryForLimit(limit); got != want {
			t.Errorf("with a limit of %d MiB: got %d MiB, want %d MiB", limit>>20, got>>20, want>>20)
		}
	}
}
