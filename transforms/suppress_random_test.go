package transforms_test

import (
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// Each emitted row is the table's current row at that moment. The final rows equal those of the table.
func TestSuppressOfRandomTables(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := drawTables(rt, &p, time.Hour)
		few := transforms.Suppress(transforms.UpsertTable(s.inputs[0].Collection(), time.Hour), triggers.AfterCount{N: rapid.Int64Range(1, 5).Draw(rt, "changes")})
		sent := streamtest.Capture(transforms.Changes(few))
		streamtest.Capture(pricesOnly(s.inputs[1].Collection()))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		rows := map[string]int{}
		for _, c := range sent.Elements() {
			key := max(c.Value.Old.Key, c.Value.New.Key)
			if was, some := rows[key]; some != (c.Value.Kind != transforms.Insert) || was != c.Value.Old.Value {
				rt.Fatalf("step %d: %v, and the rows are %v", c.Step, c.Value, rows)
			}
			now, some := s.rows[c.Step-1][0][key]
			if some != (c.Value.Kind != transforms.Delete) || now != c.Value.New.Value {
				rt.Fatalf("step %d: %v, and the table has %v", c.Step, c.Value, s.rows[c.Step-1][0])
			}
			if delete(rows, key); some {
				rows[key] = now
			}
		}
		if want := s.rows[len(s.rows)-1][0]; !maps.Equal(rows, want) {
			rt.Fatalf("in the end, the rows are %v, want %v", rows, want)
		}
	})
}
