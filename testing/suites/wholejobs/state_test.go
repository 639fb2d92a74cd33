package wholejobs

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A basket collects the amounts of a shop, and emits their sum an hour after the last one.
type basket struct {
	sum      state.Value[int64]
	items    state.Bag[int64]
	counts   state.Map[int64, int]
	checkout state.EventTimer
	reminder state.ProcessingTimerFamily

	windows model.WindowFn
	leaks   bool
}

func newBasket() basket {
	return basket{
		sum:      state.NewValue[int64]("sum"),
		items:    state.NewBag[int64]("items"),
		counts:   state.NewMap[int64, int]("counts", state.ExpireAfterProcessingTime(time.Hour)),
		checkout: state.NewEventTimer("checkout"),
		reminder: state.NewProcessingTimerFamily("reminder"),
		windows:  windowing.Global{},
	}
}

func (b basket) Cells() []state.Cell {
	return []state.Cell{b.sum, b.items, b.counts, b.checkout, b.reminder}
}

func (b basket) Process(_ context.Context, e *transforms.Keyed[string, int64], _ transforms.Output[amount]) error {
	b.sum.Set(e, b.sum.Get(e)+e.Value)
	b.items.Add(e, e.Value)
	b.counts.Put(e, e.Value, b.counts.Get(e, e.Value)+1)
	b.checkout.Set(e, e.Timestamp.Add(time.Hour))
	b.reminder.SetAfter(e, "mail", time.Minute)
	return nil
}

func (b basket) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[amount]) error {
	if f.Timer != b.checkout.Name() {
		return nil
	}
	out.Emit(model.KVOf(f.Key, b.sum.Get(f)))
	b.sum.Clear(f)
	if !b.leaks {
		b.items.Clear(f)
	}
	return nil
}

func (basket) OnWindowExpiration(context.Context, *transforms.Firing[string], transforms.Output[amount]) error {
	return nil
}

func readAmounts(p *model.Pipeline) model.PCollection[amount] {
	options := message.Options[Order]{
		EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(time.UnixMilli(o.Millis)) },
		Watermarks: source.BoundedOutOfOrderness(time.Second).FollowClock(time.Minute),
	}
	orders := message.Read(p, kafkaio.Source(topicNamed("orders")), options, model.Name("orders"))
	return transforms.Map(orders, func(o Order) amount { return model.KVOf(o.Shop, o.Cents) }, model.Name("amounts"))
}

func (b basket) run(t testing.TB, script func(*streamtest.Job, *streamtest.RawSource, *streamtest.State[string]), opts ...streamtest.Option) {
	// The cells of b are those of the test.
	program := newBasket()
	program.leaks = b.leaks
	build := func(p *model.Pipeline) error {
		amounts := transforms.Window(readAmounts(p), model.WindowingStrategy{Windows: b.windows})
		transforms.Print(transforms.ParDoKeyed(amounts, program, model.Name("baskets")), model.Name("sums"))
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		streamtest.ReplaceSink[amount](job, "sums")
		script(job, streamtest.ReplaceRawSource(job, "orders", 1), streamtest.StateOf[string](job, "baskets", b.Cells()...))
	}, opts...)
}

func TestAScriptReadsCellsAndTimers(t *testing.T) {
	b := newBasket()
	b.run(t, func(job *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
		sum := streamtest.ValueCell(baskets, b.sum)
		counts := streamtest.MapCell(baskets, b.counts)
		baskets.WantKeys(t)

		orders.Send(0, order("north", 5, 0), order("north", 5, 0), order("south", 1, 0))
		baskets.WantKeys(t, "north", "south")
		sum.Want(t, "north", 10)
		sum.Want(t, "east")
		streamtest.ListCell(baskets, b.items).Want(t, "north", 5, 5)
		counts.Want(t, "north", model.KVOf(int64(5), 2))
		baskets.WantTimers(t, "north",
			streamtest.Timer{Name: "checkout", At: hour(1)},
			streamtest.Timer{Name: "reminder", Tag: "mail", At: midnight.Add(time.Minute)})

		// A job that is down shows its latest checkpoint.
		orders.Send(0, order("north", 2, 0))
		job.Crash()
		sum.Want(t, "north", 10)
		job.Restart()
		sum.Want(t, "north", 12)

		job.Elapse(2 * time.Hour)
		counts.Want(t, "north")
		job.WantNoState(t)
	}, streamtest.Parallelism(3))
}

func TestAScriptReadsOneWindow(t *testing.T) {
	b := newBasket()
	b.windows = windowing.Sliding{Size: 4 * time.Hour, Every: 2 * time.Hour}
	b.run(t, func(_ *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
		orders.Send(0, order("north", 5, 0))
		latest := model.Window{Start: model.TimestampOf(hour(0)), End: model.TimestampOf(hour(4))}
		baskets.WantKeys(t, "north")
		streamtest.ValueCell(baskets, b.sum).Want(t, "north", 5, 5)
		streamtest.ValueCell(baskets.InWindow(latest), b.sum).Want(t, "north", 5)
	})
}

func TestALeakIsListed(t *testing.T) {
	b := newBasket()
	b.leaks = true
	wantFailure(t, func(t testing.TB) {
		b.run(t, func(job *streamtest.Job, orders *streamtest.RawSource, _ *streamtest.State[string]) {
			orders.Send(0, order("north", 5, 0))
			job.Elapse(3 * time.Hour)
			orders.Send(0, order("south", 1, 3))
			job.WantNoState(t, "baskets")
		})
	}, `state_test.go:`, `"baskets", at the watermark`, "key \"north\"\n    cell \"items\": [5]\n", `timer "checkout" at 2025-01-01`, `(tag "mail")`)
}

func TestAnOpenWindowIsState(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, shop{}.build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[Total](job, "totals")
			streamtest.ReplaceRawSource(job, "orders", 1).Send(0, order("north", 5, 0))
			job.WantNoState(t)
		})
	}, `"sums"`, `key "north" in the window`, "value: 5", `"in order"`)
}

func TestATransformWhoseInputHasEndedCannotBeChecked(t *testing.T) {
	build := func(p *model.Pipeline) error {
		transforms.Print(readAmounts(p))
		ended := transforms.Create(p, amount{Key: "north"})
		transforms.OrderByTime(ended, nil, model.Name("in order"))
		return nil
	}
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			streamtest.ReplaceRawSource(job, "orders", 1)
			job.WantNoState(t, "in order")
		})
	}, `"in order": the end of the input`)
}

func TestMistakesInReadingState(t *testing.T) {
	b := newBasket()
	type scope struct {
		t       testing.TB
		job     *streamtest.Job
		baskets *streamtest.State[string]
	}
	for want, script := range map[string]func(scope){
		"does not have the expected keys":           func(s scope) { s.baskets.WantKeys(s.t) },
		"does not have the expected timers":         func(s scope) { s.baskets.WantTimers(s.t, "north") },
		`the expected values for the key "north"`:   func(s scope) { streamtest.ValueCell(s.baskets, b.sum).Want(s.t, "north", 6) },
		`the transforms with state are ["baskets"]`: func(s scope) { streamtest.StateOf[string](s.job, "basket").Keys() },
		"cannot be read as int":                     func(s scope) { streamtest.StateOf[int](s.job, "baskets").Keys() },
		"the saved cells are":                       func(s scope) { streamtest.StateOf[string](s.job, "baskets", state.NewValue[int64]("total")).Keys() },
		"pass it to StateOf":                        func(s scope) { streamtest.ValueCell(s.baskets, state.NewValue[int64]("sum")).Values("north") },
		`no transform "amounts" with keyed state`:   func(s scope) { s.job.WantNoState(s.t, "amounts") },
		"advance the watermark instead":             func(s scope) { s.job.End(); s.job.WantNoState(s.t) },
		"call Restart first":                        func(s scope) { s.job.Crash(); s.baskets.Keys() },
	} {
		t.Run(want, func(t *testing.T) {
			wantFailure(t, func(t testing.TB) {
				b.run(t, func(job *streamtest.Job, orders *streamtest.RawSource, baskets *streamtest.State[string]) {
					orders.Send(0, order("north", 5, 0))
					script(scope{t, job, baskets})
				})
			}, want)
		})
	}
}
