package recipes

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// The names of the rules that Fraud reads. Their values are in cents.
const (
	MaxPayment = "max payment"
	MaxHourly  = "max hourly"
)

// Fraud checks payments, keyed by card, against a table of rules that may change while the job runs. It declines a payment above
// MaxPayment at once. An hour after a card's first other payment, it reports the card if that hour's total is above MaxHourly.
func Fraud(payments, rules model.PCollection[model.KV[string, int]]) (reported, declined model.PCollection[model.KV[string, int]]) {
	check := &fraudCheck{
		rules:    transforms.AsMap(transforms.Table(rules)),
		payments: state.NewOrderedList[int]("payments"),
		review:   state.NewEventTimer("review"),
	}
	reported = transforms.ParDoKeyed(payments, check, transforms.WithSide(check.rules), check.declined.To(), model.Name("fraud"))
	return reported, check.declined.Collection()
}

type fraudCheck struct {
	rules    transforms.Side[transforms.MapView[string, int]]
	declined transforms.SideOutput[model.KV[string, int]]
	payments state.OrderedList[int]
	review   state.EventTimer
}

func (f *fraudCheck) Cells() []state.Cell { return []state.Cell{f.payments, f.review} }

func (f *fraudCheck) Process(_ context.Context, e *transforms.Keyed[string, int], _ transforms.Output[model.KV[string, int]]) error {
	if limit, ok := transforms.SideValue(e, f.rules).Get(MaxPayment); ok && e.Value > limit {
		f.declined.Emit(e, model.KVOf(e.Key, e.Value))
		return nil
	}
	f.payments.Add(e, e.Timestamp, e.Value)
	f.scheduleReview(e)
	return nil
}

func (f *fraudCheck) OnTimer(_ context.Context, t *transforms.Firing[string], out transforms.Output[model.KV[string, int]]) error {
	total := 0
	for _, cents := range f.payments.Range(t, model.MinTimestamp, t.At) {
		total += cents
	}
	if limit, ok := transforms.SideValue(t, f.rules).Get(MaxHourly); ok && total > limit {
		out.Emit(model.KVOf(t.Key, total))
	}
	f.payments.ClearRange(t, model.MinTimestamp, t.At)
	f.scheduleReview(t)
	return nil
}

func (f *fraudCheck) scheduleReview(s state.Scope) {
	if first, ok := f.payments.Earliest(s); ok {
		f.review.Set(s, first.Add(time.Hour))
	}
}
