package transforms_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// checkLoads sends each group of loads in one step. A lookup after the step must find the last load of the group.
func checkLoads[V any](t *testing.T, steps ...[]map[int]V) {
	t.Helper()
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	loads := streamtest.Input[map[int]V](script, "loads")
	lookups := streamtest.Input[int](script, "lookups")
	for i, step := range steps {
		loads.Add(0, step...)
		lookups.Add(0, i)
	}
	script.End()

	table := transforms.AsSingleton(reloads.Mark(transforms.Window(loads.Collection(), model.WindowingStrategy{
		Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding,
	})))
	transforms.MapWith(lookups.Collection(), table, func(i int, rows map[int]V) int {
		got := fmt.Sprintf("%#v", rows)
		want := fmt.Sprintf("%#v", steps[i][len(steps[i])-1])
		if got != want {
			t.Errorf("after step %d, the table is %s, want %s", i, got, want)
		}
		return i
	})
	streamtest.Run(t, &p, streamtest.Parallelism(3))
}

func TestLoadsOfOneStepDoNotMix(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	rows := map[int]int{}
	steps := make([][]map[int]int, 100)
	for i := range steps {
		for range 1 + random.IntN(4) {
			rows = maps.Clone(rows)
			rows[random.IntN(12)] = random.IntN(3)
			delete(rows, random.IntN(24))
			if random.IntN(30) == 0 {
				clear(rows)
			}
			steps[i] = append(steps[i], rows)
		}
	}
	checkLoads(t, steps...)
}

// Tasks share a map by its digest, so the digest must reflect every change that the comparison of rows detects.
func TestEveryChangeOfARowIsVisible(t *testing.T) {
	t.Run("NULL becomes empty", func(t *testing.T) {
		checkLoads(t, []map[int][]byte{{1: nil}}, []map[int][]byte{{1: {}}})
	})
	t.Run("a time in an unexported field", func(t *testing.T) {
		type date struct{ at time.Time }
		checkLoads(t, []map[int]date{{1: {time.Unix(1, 0).UTC()}}}, []map[int]date{{1: {time.Unix(2, 0).UTC()}}})
	})
}
