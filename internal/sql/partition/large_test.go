package partition

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

func column(k value.Kind) *expr.Expr { return expr.Of(&expr.Column{Type: k.Type()}) }

// tiedRows returns rows with a sort key, another column and a position. Some lack the position, as an earlier release has
// stored them.
func tiedRows() (rows []value.Row) {
	rng := rand.New(rand.NewPCG(1, 2))
	kinds := []value.Kind{value.BigInt, value.BigInt, value.Text}
	keys := []value.Value{value.Null, {N: -1}, {N: 0}, {N: 256}}
	positions := []value.Value{value.Null, {S: ""}, {S: "0"}, {S: "00"}, {S: "1"}}
	for range 10_000 {
		values := []value.Value{keys[rng.IntN(len(keys))], {N: rng.Int64N(300)}, positions[rng.IntN(len(positions))]}
		width := 2 + min(rng.IntN(4), 1)
		rows = append(rows, value.RowOf(kinds[:width], values[:width]...))
	}
	return rows
}

func TestALargePartitionHasTheResultsOfASortInMemory(t *testing.T) {
	var checker expr.Checker
	key, other := column(value.BigInt), column(value.BigInt)
	lead := aggregate.NewWindowCall(&checker, syntax.Pos{}, "lead", []*expr.Expr{other}, aggregate.Frame{})
	e := aggregate.NewEvaluator(&checker, []*aggregate.WindowCall{lead}, []aggregate.SortKey{{Expr: key, Desc: true}}, []*expr.Expr{key, other})
	e.FollowPosition(column(value.Text))

	rows := tiedRows()
	var want []value.Row
	e.Evaluate(slices.SortedFunc(slices.Values(rows), e.Compare), func(row, results value.Row) { want = append(want, row, results) })

	for name, dir := range map[string]string{"with temporary files": t.TempDir(), "without": filepath.Join(t.TempDir(), "missing")} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TMPDIR", dir)
			spool := NewSpool()
			defer spool.Close()
			for _, row := range rows {
				spool.Add(row)
			}

			const budget = Budget(64 << 10)
			if _, fits := budget.Collect(spool.All()); fits {
				t.Fatal("the partition is not large")
			}
			var got []value.Row
			SortAndEvaluate(e, budget, spool.All(), func(row, results value.Row) { got = append(got, row, results) })
			if !slices.Equal(got, want) {
				t.Error("the rows or their results differ")
			}
		})
	}
}
