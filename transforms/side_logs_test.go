package transforms_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// For a table's changelog, the last change to arrive wins, unless changes can be reordered upstream.
func TestWinningChangeOfAChangelog(t *testing.T) {
	type row = model.KV[string, int]
	var p model.Pipeline
	table := transforms.UpsertTable(transforms.Create(&p, model.KV[string, *int]{Key: "tea"}), time.Hour)
	rowsOf := func(table model.PCollection[row]) model.PCollection[row] {
		return transforms.Map(transforms.Changes(table), func(c transforms.Change[row]) row { return c.New })
	}
	one := transforms.AsSingleton(transforms.Create(&p, 1))
	look := func(c model.PCollection[row]) model.PCollection[row] {
		return transforms.MapWith(c, one, func(kv row, _ int) row { return kv })
	}
	ask := func(c model.PCollection[row], unordered bool) model.PCollection[row] {
		return transforms.Async(c, transforms.Calls{AtOnce: 2, Unordered: unordered}, func(_ context.Context, kv row) (row, error) { return kv, nil })
	}
	log := rowsOf(table)
	for what, c := range map[string]struct {
		rows   model.PCollection[row]
		newest bool
	}{
		"the log":                       {log, true},
		"MapWith":                       {look(log), true},
		"Async":                         {look(ask(log, false)), true},
		"a table that was reshuffled":   {rowsOf(transforms.Reshuffle(table)), true},
		"Reshuffle":                     {transforms.Reshuffle(log), false},
		"MapWith after Reshuffle":       {look(transforms.Reshuffle(log)), false},
		"unordered Async":               {ask(log, true), false},
		"Flatten with a reshuffled log": {transforms.Flatten(log, transforms.Reshuffle(log)), false},
		"a table":                       {table, false},
	} {
		if got := transforms.ArrivalCounts(transforms.AsMap(c.rows)); got != c.newest {
			t.Errorf("%s: uses arrival order: %t, want %t", what, got, c.newest)
		}
	}
	if err := p.Err(); err != nil {
		t.Error(err)
	}
}
