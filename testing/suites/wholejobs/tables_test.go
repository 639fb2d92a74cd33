package wholejobs

import (
	"database/sql"
	"testing"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func mirrorWithFee(fee int64) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		slot := pgio.ShareSlot(p, pgio.Options{URL: "postgres://localhost:1", Slot: "shop"}, model.Name("slot"))
		db, err := sql.Open("pgx", "postgres://localhost:1")
		for _, table := range []string{"orders", "returns"} {
			rows := pgio.SharedTable(slot, table, func(o Order) string { return o.Shop }, model.Name(table))
			totals := transforms.Map(transforms.Values(rows), func(o Order) Total { return Total{Shop: o.Shop, Cents: o.Cents + fee} })
			sqlio.Mirror(totals, db, sqlio.MirrorOptions{Table: "total_" + table, Key: []string{"shop"}}, model.Name("write "+table))
		}
		return err
	}
}

func TestAnUpgradeCorrectsAMirror(t *testing.T) {
	streamtest.RunJob(t, mirrorWithFee(0), func(job *streamtest.Job) {
		orders := streamtest.ReplaceSource[Order](job, "orders")
		returns := streamtest.ReplaceSource[Order](job, "returns")
		ordered := streamtest.ReplaceSink[Total](job, "total_orders")
		returned := streamtest.ReplaceSink[Total](job, "total_returns")

		orders.Add(Order{Shop: "north", Cents: 5}, Order{Shop: "south", Cents: 1}, Order{Shop: "north", Cents: 7})
		returns.Add(Order{Shop: "east", Cents: 2})
		orders.Delete(Order{Shop: "south"})
		job.Checkpoint()
		ordered.Want(t, Total{Shop: "north", Cents: 7})

		job.Upgrade(mirrorWithFee(100))
		job.Checkpoint()
		ordered.Want(t, Total{Shop: "north", Cents: 107})
		returned.Want(t, Total{Shop: "east", Cents: 102})
	}, streamtest.CheckVariations(), streamtest.CheckContracts())
}
