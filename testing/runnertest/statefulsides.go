package runnertest

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// scaledTotal is like totalAtTimer, but also emits each total times its factor to a side output.
type scaledTotal struct {
	totalAtTimer
	factors transforms.Side[transforms.MapView[string, int]]
	scaled  transforms.SideOutput[row]
}

func (d *scaledTotal) OnTimer(ctx context.Context, f *transforms.Firing[string], out transforms.Output[row]) error {
	factor, _ := transforms.SideValue(f, d.factors).Get(f.Key)
	d.scaled.Emit(f, model.KVOf(f.Key, factor*d.total.Get(f)))
	return d.totalAtTimer.OnTimer(ctx, f, out)
}

func timersReadASideInput(t *trial) {
	fn := &scaledTotal{
		totalAtTimer: totalAtTimer{state.NewValue[int]("total"), state.NewEventTimerFamily("due")},
		factors:      transforms.AsMap(t.read(boundedFeed("b=1", "a=10"))),
	}
	in := new(feed).add(1, "a=1 a=2").add(70, "b=4")
	totals := write(transforms.ParDoKeyed(t.read(in), fn, transforms.WithSide(fn.factors), fn.scaled.To()))
	scaled := write(fn.scaled.Collection())
	t.start()
	t.awaitRows(totals, "a=3 b=4")
	t.awaitRows(scaled, "a=30 b=4")
}
