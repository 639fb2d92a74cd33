package keyedsides

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/internal/testutil/onkafka"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	pair   = model.KV[string, int]
	output = transforms.Output[string]
)

var kv = model.KVOf[string, int]

func second(n int) model.Timestamp { return streamtest.At(time.Duration(n) * time.Second) }

// A summer emits the sum of a key with its limit: five seconds after an element, and when the window expires. It logs each
// element to a side output.
type summer struct {
	limits  *transforms.Side[transforms.MapView[string, int]]
	log     transforms.SideOutput[string]
	sum     state.Value[int]
	timer   state.EventTimer
	clock   state.ProcessingTimer
	noTimer bool
	byClock bool
}

func (f *summer) Cells() []state.Cell { return []state.Cell{f.sum, f.timer, f.clock} }

func (f *summer) describe(s state.Scope, key string, n int) string {
	limit := -1
	if f.limits != nil {
		limit, _ = transforms.SideValue(s, *f.limits).Get(key)
	}
	return fmt.Sprintf("%s %d/%d", key, n, limit)
}

func (f *summer) Process(_ context.Context, e *transforms.Keyed[string, int], _ output) error {
	if e.Value < 0 {
		return errors.New("negative amount")
	}
	f.sum.Set(e, f.sum.Get(e)+e.Value)
	f.log.Emit(e, f.describe(e, e.Key, e.Value))
	if f.byClock {
		f.clock.SetAfter(e, time.Hour)
	} else if !f.noTimer {
		f.timer.Set(e, e.Timestamp.Add(5*time.Second))
	}
	return nil
}

func (f *summer) OnTimer(_ context.Context, t *transforms.Firing[string], out output) error {
	out.Emit(t.Timer + " " + f.describe(t, t.Key, f.sum.Get(t)))
	return nil
}

func (f *summer) OnWindowExpiration(_ context.Context, t *transforms.Firing[string], out output) error {
	out.Emit("end " + f.describe(t, t.Key, f.sum.Get(t)))
	return nil
}

func (f summer) apply(amounts model.PCollection[pair], opts ...model.Option) (sums, log model.PCollection[string]) {
	f.sum, f.timer, f.clock = state.NewValue[int]("sum"), state.NewEventTimer("timer"), state.NewProcessingTimer("clock")
	opts = append(opts, f.log.To(), model.Name("sums"))
	if f.limits != nil {
		opts = append(opts, transforms.WithSide(*f.limits))
	}
	return transforms.ParDoKeyed(amounts, &f, opts...), f.log.Collection()
}

func limitedBy(limits model.PCollection[pair]) summer {
	return summer{limits: new(transforms.AsMap(limits))}
}

func inWindows(c model.PCollection[pair], fn model.WindowFn) model.PCollection[pair] {
	return transforms.Window(c, model.WindowingStrategy{Windows: fn})
}

var tenSeconds = windowing.Fixed{Size: 10 * time.Second}

func onEachRunner(t *testing.T, p *model.Pipeline, check func(t *testing.T)) {
	for name, runner := range map[string]streamtest.Option{
		"direct":    streamtest.Parallelism(3),
		"contracts": streamtest.CheckContracts(),
		"blocks":    streamtest.RunBy(blockengine.Engine{}.Run),
		"kafka":     streamtest.RunBy(onkafka.Run),
	} {
		t.Run(name, func(t *testing.T) {
			streamtest.Run(t, p, runner)
			check(t)
		})
	}
}

func TestTimersReadTheCurrentRules(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	amounts, limits := streamtest.Input[pair](s, "amounts"), streamtest.Input[pair](s, "limits")
	limits.Add(0, kv("a", 10), kv("b", 11))
	amounts.Add(second(1), kv("a", 1), kv("b", 2))
	limits.Add(second(2), kv("a", 20))
	s.Watermark(second(7))
	limits.Add(second(8), kv("a", 30))
	s.End()
	sums, log := limitedBy(transforms.Table(limits.Collection())).apply(amounts.Collection())
	gotSums, gotLog := streamtest.Capture(sums), streamtest.Capture(log)
	onEachRunner(t, &p, func(t *testing.T) {
		gotLog.Want(t, "a 1/10", "b 2/11")
		gotSums.Want(t, "timer a 1/20", "timer b 2/11", "end a 1/30", "end b 2/11")
	})
}

func TestWaitingElementsAreNotLateButLateOnesAre(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	amounts, limits := streamtest.Input[pair](s, "amounts"), streamtest.Input[pair](s, "limits")
	amounts.Add(second(1), kv("a", 1)).Add(second(2), kv("a", 2)).Add(second(11), kv("a", 4))
	amounts.Watermark(second(60))
	amounts.Add(second(3), kv("a", 8))
	limits.Add(second(5), kv("a", 10)).Watermark(second(10))
	limits.Add(second(15), kv("a", 20))
	s.End()

	var late model.LateData[pair]
	sums, _ := limitedBy(inWindows(limits.Collection(), tenSeconds)).apply(inWindows(amounts.Collection(), tenSeconds), late.To())
	counted := streamtest.Capture(transforms.Keys(transforms.Count(sums))) // would drop results behind the watermark
	dropped := streamtest.Capture(transforms.Map(late.Collection(), func(e model.LateElement[pair]) string { return fmt.Sprint(e.Value.Value) }))
	onEachRunner(t, &p, func(t *testing.T) {
		counted.Want(t, "timer a 3/10", "end a 3/10", "timer a 4/20", "end a 4/20")
		dropped.Want(t, "8")
	})
}

func TestSessionsReadSeveralSideInputs(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	amounts := streamtest.Input[pair](s, "amounts").Add(second(1), kv("a", 1)).Add(second(2), kv("a", 2)).Add(second(60), kv("a", 4))
	s.End()
	constant := func(n int) transforms.Side[int] { return transforms.AsSingleton(transforms.Create(&p, n)) }
	both, third := transforms.Both(constant(1), constant(2)), constant(3)
	seen := state.NewBag[int]("seen")
	got := streamtest.Capture(transforms.DoKeyed(inWindows(amounts.Collection(), windowing.Sessions{Gap: 5 * time.Second}), []state.Cell{seen},
		func(_ context.Context, e *transforms.Keyed[string, int], out output) error {
			seen.Add(e, e.Value)
			out.Emit(fmt.Sprint(seen.Len(e), transforms.SideValue(e, both), transforms.SideValue(e, third)))
			return nil
		}, transforms.WithSide(both), transforms.WithSide(third)))
	onEachRunner(t, &p, func(t *testing.T) { got.Want(t, "1 {1 2} 3", "2 {1 2} 3", "1 {1 2} 3") })
}

func TestMistakesInACall(t *testing.T) {
	var unattached transforms.SideOutput[string]
	for want, call := range map[string]func(s state.Scope, empty, other transforms.Side[int]){
		"pass transforms.WithSide":    func(s state.Scope, _, other transforms.Side[int]) { transforms.SideValue(s, other) },
		"singleton's window is empty": func(s state.Scope, empty, _ transforms.Side[int]) { transforms.SideValue(s, empty) },
		"pass its To()":               func(s state.Scope, _, _ transforms.Side[int]) { unattached.Emit(s, "") },
	} {
		var p model.Pipeline
		empty, other := transforms.AsSingleton(transforms.Create[int](&p)), transforms.AsSingleton(transforms.Create(&p, 1))
		streamtest.Capture(transforms.DoKeyed(transforms.Create(&p, kv("a", 1)), nil, func(_ context.Context, e *transforms.Keyed[string, int], _ output) error {
			call(e, empty, other)
			return nil
		}, transforms.WithSide(empty)))
		streamtest.WantError(t, &p, want)
	}
}

func TestConstructionErrors(t *testing.T) {
	var twice, stateless transforms.SideOutput[string]
	for want, build := range map[string]func(model.PCollection[pair]){
		"already in use":                    func(c model.PCollection[pair]) { summer{}.apply(c, twice.To(), twice.To()) },
		"a zero transforms.Side":            func(c model.PCollection[pair]) { summer{}.apply(c, transforms.WithSide(transforms.Side[int]{})) },
		"accept WithSide; use one of those": func(c model.PCollection[pair]) { transforms.Keys(c, transforms.WithSide(transforms.AsMap(c))) },
		"accept a SideOutput; use one of those": func(c model.PCollection[pair]) {
			transforms.Keys(c, stateless.To())
			stateless.Collection()
		},
		"is windowed; put the side input": func(c model.PCollection[pair]) {
			limitedBy(inWindows(c, tenSeconds)).apply(inWindows(c, windowing.Sessions{Gap: time.Second}))
		},
	} {
		var p model.Pipeline
		build(transforms.Create(&p, kv("a", 1)))
		if err := p.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
