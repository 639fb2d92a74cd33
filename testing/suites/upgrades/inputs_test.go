package upgrades

import (
	"context"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// addSides emits 100 times the number of a key's elements, plus the key's value in each side input.
func addSides(in rows, sides ...rows) rows {
	opts := []model.Option{model.Name("lookup")}
	var views []transforms.Side[transforms.MapView[int64, int64]]
	for _, side := range sides {
		view := transforms.AsMap(side)
		views = append(views, view)
		opts = append(opts, transforms.WithSide(view))
	}
	count := state.NewValue[int64]("count")
	return transforms.DoKeyed(in, []state.Cell{count}, func(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[row]) error {
		count.Set(e, count.Get(e)+1)
		result := 100 * count.Get(e)
		for _, view := range views {
			value, _ := transforms.SideValue(e, view).Get(e.Key)
			result += value
		}
		out.Emit(model.KVOf(e.Key, result))
		return nil
	}, opts...)
}

func TestAnAddedSideInputHasTheRowsOfItsTable(t *testing.T) {
	for _, rebuild := range []string{"", "lookup"} {
		for before := range 2 {
			w := newWorld(t)
			version := func(sides int) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					tables := []rows{w.table(p, "prices"), w.table(p, "fees")}
					w.upsert(addSides(w.stream(p, "sales"), tables[:sides]...), "bills")
				}
			}
			w.add("prices", 1, 8)
			w.add("fees", 1, 30)
			w.add("sales", 1, 0)
			w.mustRun(version(before))

			w.redeploy()
			w.runner.Checkpoints.Rebuild = rebuild
			wantText(t, w.diff(version(2)).String(), "it has a new input")
			w.add("sales", 1, 0)
			w.ended = true
			w.mustRun(version(2))
			w.db("bills").want(1, 238)
		}
	}
}

func TestASideInputThatIsAddedOverAStreamIsPartial(t *testing.T) {
	w := newWorld(t)
	version := func(sides int) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			hours := model.WindowingStrategy{Windows: hourlyRetracting.Windows}
			streams := []rows{transforms.Window(w.stream(p, "prices"), hours)}
			addSides(transforms.Window(w.stream(p, "sales"), hours), streams[:sides]...)
		}
	}
	w.add("prices", 1, 8)
	w.mustRun(version(0))
	wantText(t, w.diff(version(1)).String(), "partial: its results are complete only")
}

func TestAnAggregationWithTheNameOfAFunctionIsFilled(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 8)
	w.mustRun(func(p *model.Pipeline) {
		mapRows(w.table(p, "orders"), func(r row) row { return r }, model.Name("result"))
	})
	w.redeploy()
	w.mustRun(func(p *model.Pipeline) { w.upsert(sum(w.table(p, "orders"), "result"), "sums") })
	w.db("sums").want(1, 8)
}
