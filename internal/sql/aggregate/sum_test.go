package aggregate

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
)

func TestRunningSumsAreExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var parts [2]value.Value
		var want value.Value
		for i := range 50 {
			v := value.Value{N: int64(random.Uint64()) >> random.IntN(4), Aux: random.Int32N(int32(1 + i/20))}
			times := []int64{1, 1, 1, -1, 3}[random.IntN(5)]
			addNumeric(&parts[i%2], v, times)
			want = value.AddNumeric(want, value.MulNumeric(v, value.Value{N: times}))

			merged := parts[0]
			addNumeric(&merged, parts[1], 1)
			if got := settled(merged); got != want {
				t.Fatalf("the sum is %v, want %v", got, want)
			}
		}
	}
}

func TestALargeSumDoesNotAllocate(t *testing.T) {
	sum := value.Value{S: "100000000000000000000", Aux: 2}
	allocations := testing.AllocsPerRun(100, func() {
		addNumeric(&sum, value.Value{N: 5, Aux: 2}, 1)
		addNumeric(&sum, value.Value{N: 5, Aux: 1}, -1)
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
