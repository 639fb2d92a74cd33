package value

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestSmallDivisionsEqualBigOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	edges := []int64{1, -1, 2, 3, 10, 9999, 10000, 1e18, math.MaxInt64, math.MinInt64}
	operand := func() Value {
		n := int64(random.Uint64()) >> random.IntN(64)
		if n == 0 || random.IntN(4) == 0 {
			n = edges[random.IntN(len(edges))]
		}
		return Value{N: n, Aux: random.Int32N(9)}
	}
	for range 50_000 {
		a := operand()
		b := operand()
		scale := random.Int32N(40)
		if got, ok := divideSmall(a, b, scale); ok && got != divideBig(a, b, scale) {
			t.Fatalf("%v / %v is %v, want %v", a, b, got, divideBig(a, b, scale))
		}

		weight, group := leadingGroup(a)
		wantWeight, wantGroup := leadingGroup(Value{S: strconv.FormatInt(a.N, 10), Aux: a.Aux})
		if weight != wantWeight || group != wantGroup {
			t.Fatalf("the leading group of %v is %d at %d, want %d at %d", a, group, weight, wantGroup, wantWeight)
		}
	}
}
