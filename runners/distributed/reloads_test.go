package distributed

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// loadNumbered returns a table in which each load deletes a row, changes one and adds one.
func loadNumbered(n int) map[int]int {
	rows := map[int]int{-1: n}
	for key := n; key < n+10; key++ {
		rows[key] = key
	}
	return rows
}

// A portable runner may retry a bundle, or read a split in another task, so a task's previous load is not a valid base.
func TestLookupsFindWholeLoadsThroughRetriesAndRestores(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	const lookups = 40
	for seed := range thorough.Size[uint64](2, 4) {
		versions := rowFeed(0, 40, time.Second, true)
		versions.splits = versions.splits[:1]

		var p model.Pipeline
		var l ledger
		loads := transforms.Map(numbers(&p, versions), func(kv model.KV[string, int]) map[int]int { return loadNumbered(kv.Value / 2) })
		table := transforms.AsSingleton(reloads.Mark(transforms.Window(loads, model.WindowingStrategy{
			Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding,
		})))
		keys := numbers(&p, rowFeed(0, lookups, 2*time.Second, true))
		transforms.Write(transforms.MapWith(keys, table, func(_ model.KV[string, int], rows map[int]int) string {
			if fmt.Sprint(rows) != fmt.Sprint(loadNumbered(rows[-1])) {
				return fmt.Sprint(rows)
			}
			return "whole"
		}), &l)

		if _, err := (story{restarts: 3}).byLuck(t, &p, seed, untilLines(&l, lookups)); err != nil {
			t.Fatalf("seed %d: %.300v", seed, err)
		}
		if got := slices.Compact(l.lines()); !slices.Equal(got, []string{"whole"}) {
			t.Errorf("seed %d: the lookups found %v", seed, got)
		}
	}
}
