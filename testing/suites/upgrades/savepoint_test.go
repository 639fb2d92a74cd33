package upgrades

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
)

// writeTable replaces the rows of the table "orders table" with savepoint.Write, and makes the result the state directory.
func (w *world) writeTable(fromState bool, all []row) {
	w.t.Helper()
	to := savepoint.Target{Dir: filepath.Join(w.t.TempDir(), "written"), Transform: "orders table/Rows"}
	if fromState {
		from, err := savepoint.Open(w.runner.Checkpoints.Dir)
		if err != nil {
			w.t.Fatal(err)
		}
		defer from.Close()
		to.From = from
	}
	var p model.Pipeline
	savepoint.Write(transforms.CreateList(&p, all), to, func(c rows) { upsertTable(c, "orders table") })
	if _, err := (direct.Runner{Logger: w.runner.Logger}).Run(w.t.Context(), &p); err != nil {
		w.t.Fatal(err)
	}
	w.runner.Checkpoints.Dir = to.Dir
}

func totalOfOrders(w *world) func(*model.Pipeline) {
	return func(p *model.Pipeline) { w.upsert(total(w.table(p, "orders"), "total"), "total") }
}

func TestTheConsumersOfAWrittenTableAreFilled(t *testing.T) {
	w := newWorld(t)
	w.writeTable(false, []row{{Key: 1, Value: 100}, {Key: 2, Value: 50}})
	w.add("orders", 3, 5, 1, 60)
	w.mustRun(totalOfOrders(w))
	w.db("total").want(0, 115)
}

// A restart of an unchanged executable checks only a sample of a large table.
func TestTheConsumersOfARepairedTableAreRebuilt(t *testing.T) {
	const n = 100_001
	w := newWorld(t)
	for i := range int64(n) {
		w.add("orders", i, 1)
	}
	w.mustRun(totalOfOrders(w))
	w.writeTable(true, append([]row{{Key: 0, Value: 11}}, w.events["orders"][1:]...))
	w.mustRun(totalOfOrders(w))
	w.db("total").want(0, n+10)
}

func TestADrainAtTheStartOfAnUpgradeCompletesTheRebuild(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 100, 2, 50)
	w.mustRun(func(p *model.Pipeline) { w.upsert(w.table(p, "orders"), "orders copy") })
	w.add("orders", 3, 5)
	var p model.Pipeline
	orders := upsertTable(transforms.Read(&p, &feed{events: w.events["orders"], read: make(chan struct{}, 1)}, model.Name("orders")), "orders table")
	w.upsert(orders, "orders copy")
	w.upsert(total(orders, "total"), "total")
	job := w.runner.Start(t.Context(), &p)
	if _, err := job.StopWithSavepoint(t.Context(), "last", true); err != nil {
		t.Error(err)
		job.Stop()
	}
	if _, err := job.Wait(); err != nil {
		t.Fatal(err)
	}
	var sum int64
	for _, r := range w.db("orders copy").rows() {
		sum += r.Value
	}
	w.db("total").want(0, sum)
}
