package wholejobs

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/windowing"
)

func TestAScriptPresetsState(t *testing.T) {
	b := newBasket()
	b.run(t, func(job *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
		sums := streamtest.ReplaceSink[amount](job, "sums")

		baskets.Preset(func(shop string, s state.Scope) {
			b.sum.Set(s, 100)
			b.checkout.Set(s, model.TimestampOf(hour(1)))
		}, "north", "south")
		streamtest.ValueCell(baskets, b.sum).Want(t, "south", 100)
		orders.Send(0, order("north", 5, 0))
		job.Elapse(2 * time.Hour)
		sums.Want(t, amount{Key: "north", Value: 105}, amount{Key: "south", Value: 100})
		job.WantNoState(t)
	}, streamtest.Parallelism(3))
}

func TestAPresetReplacesAllStateOnTheJobsClock(t *testing.T) {
	b := newBasket()
	b.run(t, func(job *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
		orders.Send(0, order("north", 5, 0))
		job.Elapse(10 * time.Minute)
		baskets.Preset(func(_ string, s state.Scope) {
			b.counts.Put(s, 1, 1)
			b.reminder.SetAfter(s, "mail", time.Minute)
		}, "south")
		job.Crash()
		job.Restart()
		baskets.WantKeys(t, "south")
		baskets.WantTimers(t, "south", streamtest.Timer{Name: "reminder", Tag: "mail", At: job.Now().Add(time.Minute)})
		job.Elapse(2 * time.Hour)
		job.WantNoState(t)

		orders.Send(0, order("east", 5, 3))
		baskets.Preset(nil)
		job.WantNoState(t)
	})
}

func TestMistakesInAPreset(t *testing.T) {
	b := newBasket()
	preset := func(b basket, set func(string, state.Scope)) func(testing.TB) {
		return func(t testing.TB) {
			b.run(t, func(_ *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
				orders.Send(0, order("north", 5, 2))
				baskets.Preset(set, "south")
			})
		}
	}
	wantFailure(t, preset(b, func(_ string, s state.Scope) { b.checkout.Set(s, model.TimestampOf(hour(1))) }), "already passed a timer")

	misspelled := newBasket()
	misspelled.sum = state.NewValue[int64]("total")
	wantFailure(t, preset(misspelled, nil), `"total"`, "the saved cells are")

	b.windows = windowing.Fixed{Size: 4 * time.Hour}
	wantFailure(t, preset(b, nil), `"baskets" has windows`)
}
