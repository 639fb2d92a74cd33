package tables

import (
	"iter"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// The value of an order is its customer. The joins give each order the value of that customer.

func joinOrders(orders, customers rows) rows {
	byCustomer := transforms.Map(orders, func(r row) row { return model.KVOf(r.Value, r.Key) })
	return transforms.Join(byCustomer, customers, func(_, order, value int64) row { return model.KVOf(order, value) })
}

func joinOrdersByForeignKey(orders, customers rows) rows {
	return transforms.JoinByForeignKey(orders, customers, func(_, customer int64) int64 { return customer }, func(_, _, value int64) int64 { return value })
}

// changeOfACustomer returns a table of n orders, and one of their only customer, whose value changes from 1 to 2 at the time 2.
func changeOfACustomer(p *model.Pipeline, n int64) (orders, customers rows) {
	script := streamtest.NewScript(p)
	left := streamtest.Input[upsert](script, "orders")
	right := streamtest.Input[upsert](script, "customers")
	var all []upsert
	for order := range n {
		all = append(all, model.KVOf(order, new(int64(0))))
	}
	left.Add(0, all...)
	right.Add(1, model.KVOf(int64(0), new(int64(1))))
	right.Add(2, model.KVOf(int64(0), new(int64(2))))
	script.End()
	return transforms.UpsertTable(left.Collection(), time.Hour), transforms.UpsertTable(right.Collection(), time.Hour)
}

func total(c rows) rows {
	return transforms.CombinePerKey(transforms.Map(c, func(r row) row { return model.KVOf(int64(0), r.Value) }), transforms.Sum)
}

// The total goes from n to 2n. No total between those omits an order.
func TestALargeChangeIsAppliedInPartsThatKeepEachRow(t *testing.T) {
	const n = 20_000
	var p model.Pipeline
	got := streamtest.Capture(total(joinOrders(changeOfACustomer(&p, n))))
	streamtest.Run(t, &p)

	var totals []int64
	for _, e := range got.Elements() {
		if e.Timestamp == 2 && !e.Pane.Retraction {
			totals = append(totals, e.Value.Value)
		}
	}
	if len(totals) != 3 || totals[0] != n+8192 || totals[1] != n+2*8192 || totals[2] != 2*n {
		t.Errorf("the totals after the change are %v", totals)
	}
}

func TestAForeignKeyJoinReachesAllOrdersOfALargeCustomer(t *testing.T) {
	const n = 100_000
	var p model.Pipeline
	var sum atomic.Int64
	transforms.ForEach(transforms.Changes(joinOrdersByForeignKey(changeOfACustomer(&p, n))), func(c transforms.Change[row]) {
		sum.Add(c.New.Key*c.New.Value - c.Old.Key*c.Old.Value)
	})
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	if want := int64(n * (n - 1)); sum.Load() != want {
		t.Errorf("the sum of order times value is %d, want %d", sum.Load(), want)
	}
}

func TestFewResultsOfALargeChangeAreInTransit(t *testing.T) {
	const n = 300_000
	var p model.Pipeline
	var sent, received, most atomic.Int64
	joined := joinOrders(changeOfACustomer(&p, n))
	leaving := transforms.Map(joined, func(r row) row {
		most.Store(max(most.Load(), sent.Add(1)-received.Load()))
		return r
	})
	transforms.Map(transforms.Reshuffle(leaving), func(r row) row {
		received.Add(1)
		return r
	})
	if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	if received.Load() != 3*n || most.Load() > n/3 {
		t.Errorf("%d results and retractions have arrived, and up to %d were in transit", received.Load(), most.Load())
	}
}

// Each change of the right table replaces 100 rows in one update, and each of those has 100 partners.
func TestLargeChangesSurviveCrashesAndSpilling(t *testing.T) {
	hundredfold := func(p *model.Pipeline, versions int64) rows {
		var changes []simulate.Timed[upsert]
		for version := range versions {
			changes = append(changes, simulate.At(model.Timestamp(version), model.KVOf(int64(0), new(1+version))))
		}
		table := transforms.UpsertTable(transforms.Read(p, simulate.Stream[upsert]{Events: changes}), time.Hour)
		return transforms.FlatMap(table, func(r row) iter.Seq[row] { return slices.Values(slices.Repeat([]row{r}, 100)) })
	}
	simulate.Run(t, func(p *model.Pipeline) {
		simulate.Output(total(transforms.Join(hundredfold(p, 1), hundredfold(p, 3), paired)), simulate.Rows)
	}, simulate.Seeds(3))
}
