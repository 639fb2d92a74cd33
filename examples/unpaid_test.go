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

type paymentDeadline struct {
	paid state.Value[bool]
	due  state.EventTimer
}

func (d paymentDeadline) Cells() []state.Cell { return []state.Cell{d.paid, d.due} }

func (d paymentDeadline) Process(_ context.Context, e *transforms.Keyed[string, bool], _ transforms.Output[string]) error {
	if isPayment := e.Value; isPayment {
		d.paid.Set(e, true) // the order may still follow
		d.due.Clear(e)      // cancels the timer
	} else if !d.paid.Get(e) {
		d.due.Set(e, e.Timestamp.Add(15*time.Minute))
	}
	return nil
}

func (d paymentDeadline) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(f.Key)
	return nil
}

// unpaidOrders returns the IDs of the orders that have no payment within 15 minutes. Both inputs contain order IDs.
func unpaidOrders(orders, payments model.PCollection[string]) model.PCollection[string] {
	events := transforms.Flatten(
		transforms.Map(orders, func(id string) model.KV[string, bool] { return model.KVOf(id, false) }),
		transforms.Map(payments, func(id string) model.KV[string, bool] { return model.KVOf(id, true) }),
	)
	return transforms.ParDoKeyed(transforms.OrderByTime(events, nil), paymentDeadline{
		paid: state.NewValue[bool]("paid", state.ExpireAfterEventTime(time.Hour)),
		due:  state.NewEventTimer("due"),
	})
}

func TestUnpaidOrders(t *testing.T) {
	at := streamtest.At // a time after midnight
	var p model.Pipeline
	orders := streamtest.NewStream[string](&p).
		Add(at(time.Minute), "prepaid", "paid", "at the deadline", "never paid").
		End()
	payments := streamtest.NewStream[string](&p).
		Add(at(0), "prepaid").
		Add(at(5*time.Minute), "paid").
		Add(at(16*time.Minute), "at the deadline").
		End()

	streamtest.Collect(t, unpaidOrders(orders, payments)).Want(t, "at the deadline", "never paid")
}
