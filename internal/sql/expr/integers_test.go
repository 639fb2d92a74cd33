package expr

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestDivisionByAConstantIsExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	divisors := []int64{3, 7, 1000, 86_400_000, math.MaxInt64}
	for shift := 2; shift < 63; shift++ {
		divisors = append(divisors, 1<<(shift-1), 1<<shift-1, 1<<shift+1, 2+random.Int64N(1<<shift))
	}
	for _, by := range divisors {
		d, _ := constantDivisor(Int(by))
		last := math.MaxInt64 / by * by
		for _, n := range []int64{0, 1, by - 1, by, -by, last - 1, last, math.MaxInt64, math.MinInt64, random.Int64()} {
			if got := d.divide(n); got != n/by {
				t.Errorf("%d / %d is %d, want %d", n, by, got, n/by)
			}
		}
	}
}
