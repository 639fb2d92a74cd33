package aggregate

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model/coder"
)

// The partition is stored and restored at random, and starts with the counted values of an earlier release.
func TestASlidingMaximumEqualsThatOfItsRows(t *testing.T) {
	const preceding = 7
	bigint := value.BigInt.Type()
	call := &Call{name: "max", Type: bigint, arg: expr.Const(bigint, value.Null), kernel: maxKernel}
	call.compare = value.Order{Type: bigint, Desc: true}.Comparer()
	call.pickFirst(unchanged)
	frame := Frame{ByRows: true, From: Bound{Rows: -preceding}}
	e := NewEvaluator(nil, []*WindowCall{OverFrame(call, frame)}, nil, nil)
	partitions, err := coder.For[Partition]()
	if err != nil {
		t.Fatal(err)
	}

	random := rand.New(rand.NewPCG(1, 1))
	var p Partition
	var all []value.Value
	for i := range 2000 {
		v := value.Value{N: random.Int64N(20)}
		if random.IntN(2) == 0 {
			v = value.Null
		}
		all = append(all, v)
		want := value.Null
		for _, v := range all[max(0, i-preceding):] {
			if !v.Null && (want.Null || v.N > want.N) {
				want = v
			}
		}

		e.calls[0].hasCandidates = i >= 100
		e.Append(&p, []value.Row{value.RowOf([]value.Kind{value.BigInt}, v)}, func(_, results value.Row) {
			if got := results.Get(0); got != want {
				t.Fatalf("row %d: got %v, want %v", i, got, want)
			}
		})
		if i != 99 && random.IntN(10) > 0 {
			continue
		}
		stored, err := partitions.Append(nil, &p)
		if err != nil {
			t.Fatal(err)
		}
		p = Partition{}
		if _, err := partitions.Decode(slices.Clip(stored), &p); err != nil {
			t.Fatal(err)
		}
	}
}
