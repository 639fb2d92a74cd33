package transforms_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// All customers are saved before the first order is processed.
func ExampleWait() {
	var p model.Pipeline
	customers := transforms.Create(&p, "ann", "bob", "cid")
	orders := transforms.Create(&p, "tea for bob")

	var known atomic.Int64 // simulates a database
	saved := transforms.Map(customers, func(string) int64 { return known.Add(1) })
	checked := transforms.Map(transforms.Wait(orders, saved), func(order string) string {
		return fmt.Sprintf("%s, one of %d customers", order, known.Load())
	})

	printAll(checked)
	// Output: tea for bob, one of 3 customers
}

// A window's orders are released when the other input's watermark passes that window, regardless of that input's
// elements. Later windows do not wait for earlier ones.
func TestWaitIsPerWindow(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	orders, signal := streamtest.Input[order](s, "orders"), streamtest.Input[order](s, "signal")
	orders.Add(10*second, buy("ann", 1))
	orders.Add(70*second, buy("bob", 2))
	signal.Add(20*second, buy("", 0)) // an element does not mark the signal's window as complete
	signal.Watermark(60 * second)     // step 4
	signal.Watermark(120 * second)
	orders.Add(80*second, buy("cid", 3))
	s.End()
	passed := streamtest.Capture(transforms.Wait(byMinute(orders.Collection(), 0), byMinute(signal.Collection(), 0)))
	streamtest.Run(t, &p)
	got := ""
	for _, e := range passed.Elements() {
		got += fmt.Sprint("step ", e.Step, ": ", e.Value, "; ")
	}
	if want := "step 4: ann: 1; step 5: bob: 2; step 6: cid: 3; "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Early panes of the other collection do not release the waiting elements.
func TestWaitIgnoresTriggers(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	orders, rows := streamtest.Input[order](s, "orders").Bounded(), streamtest.Input[order](s, "rows").Bounded()
	orders.Add(10*second, buy("ann", 1))
	rows.Add(20*second, buy("ann", 1))
	rows.Add(30*second, buy("ann", 2))
	s.End() // step 4
	passed := streamtest.Capture(transforms.Wait(orders.Collection(), transforms.Table(rows.Collection())))
	streamtest.Run(t, &p)
	if e := passed.Elements(); len(e) != 1 || e[0].Step != 4 {
		t.Errorf("%v; want one element in step 4", e)
	}
}
