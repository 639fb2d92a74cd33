package examples_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type (
	Invoice struct {
		Order string
		Cents int
	}
	Receipt struct{ Order string }
)

type paymentDeadline struct {
	open state.Value[Invoice]
	paid state.Value[bool]
	due  state.EventTimer
}

func (d paymentDeadline) Cells() []state.Cell { return []state.Cell{d.open, d.paid, d.due} }

func (d paymentDeadline) ProcessLeft(_ context.Context, e *transforms.Keyed[string, Invoice], _ transforms.Output[Invoice]) error {
	if !d.paid.Get(e) {
		d.open.Set(e, e.Value)
		d.due.Set(e, e.Timestamp.Add(15*time.Minute))
	}
	return nil
}

func (d paymentDeadline) ProcessRight(_ context.Context, e *transforms.Keyed[string, Receipt], _ transforms.Output[Invoice]) error {
	d.paid.Set(e, true) // the invoice may still follow
	d.open.Clear(e)
	d.due.Clear(e) // cancels the timer
	return nil
}

func (d paymentDeadline) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[Invoice]) error {
	out.Emit(d.open.Get(f))
	d.open.Clear(f)
	return nil
}

// unpaidOrders returns the invoices that have no receipt within 15 minutes.
func unpaidOrders(invoices model.PCollection[Invoice], receipts model.PCollection[Receipt]) model.PCollection[Invoice] {
	left := transforms.KeyBy(invoices, func(i Invoice) string { return i.Order })
	right := transforms.KeyBy(receipts, func(r Receipt) string { return r.Order })
	return transforms.CoParDoKeyed(transforms.OrderByTime(left, nil), transforms.OrderByTime(right, nil), paymentDeadline{
		open: state.NewValue[Invoice]("open"),
		paid: state.NewValue[bool]("paid", state.ExpireAfterEventTime(time.Hour)),
		due:  state.NewEventTimer("due"),
	})
}

func TestUnpaidOrders(t *testing.T) {
	at := streamtest.At // a time after midnight
	var p model.Pipeline
	invoices := streamtest.NewStream[Invoice](&p).
		Add(at(time.Minute), Invoice{"prepaid", 100}, Invoice{"paid", 200}).
		Add(at(time.Minute), Invoice{"at the deadline", 300}, Invoice{"never paid", 400}).
		End()
	receipts := streamtest.NewStream[Receipt](&p).
		Add(at(0), Receipt{"prepaid"}).
		Add(at(5*time.Minute), Receipt{"paid"}).
		Add(at(16*time.Minute), Receipt{"at the deadline"}).
		End()

	streamtest.Collect(t, unpaidOrders(invoices, receipts)).Want(t, Invoice{"at the deadline", 300}, Invoice{"never paid", 400})
}
