package simulate_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// A burstCounter emits the number of a key's sightings after each second without one.
type burstCounter struct {
	count   state.Value[int]
	timeout state.EventTimer
}

func (b burstCounter) Cells() []state.Cell { return []state.Cell{b.count, b.timeout} }

func (b burstCounter) Process(_ context.Context, e *transforms.Keyed[string, sighting], _ transforms.Output[string]) error {
	b.count.Set(e, b.count.Get(e)+1)
	b.timeout.Set(e, e.Timestamp.Add(time.Second))
	return nil
}

func (b burstCounter) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(fmt.Sprintf("%s: %d until %v", f.Key, b.count.Get(f), f.At))
	b.count.Clear(f)
	return nil
}

func timeoutsInTimeOrder(p *model.Pipeline) {
	inOrder := transforms.OrderByTime(readSightings(p, sightings(80, 7)), nil)
	rekeyed := transforms.Map(inOrder, func(kv model.KV[string, sighting]) model.KV[string, sighting] {
		return model.KVOf(fmt.Sprint(kv.Value.N%2), kv.Value)
	})
	side := transforms.WithSide(transforms.AsIterable(transforms.Create(p, 1, 2, 3)))
	fn := burstCounter{state.NewValue[int]("count"), state.NewEventTimer("timeout")}
	for _, in := range []model.PCollection[model.KV[string, sighting]]{inOrder, rekeyed} {
		simulate.Output(transforms.ParDoKeyed(in, fn))
		simulate.Output(transforms.ParDoKeyed(in, fn, side))
	}
}

// A burstSpeller emits the order in which the sightings of two inputs have arrived, after each second without a left one.
type burstSpeller struct {
	inputs  state.Value[string]
	timeout state.EventTimer
}

func (b burstSpeller) Cells() []state.Cell { return []state.Cell{b.inputs, b.timeout} }

func (b burstSpeller) ProcessLeft(_ context.Context, e *transforms.Keyed[string, sighting], _ transforms.Output[string]) error {
	b.inputs.Set(e, b.inputs.Get(e)+"L")
	b.timeout.Set(e, e.Timestamp.Add(time.Second))
	return nil
}

func (b burstSpeller) ProcessRight(_ context.Context, e *transforms.Keyed[string, sighting], _ transforms.Output[string]) error {
	b.inputs.Set(e, b.inputs.Get(e)+"R")
	return nil
}

func (b burstSpeller) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(fmt.Sprintf("%s: %s until %v", f.Key, b.inputs.Get(f), f.At))
	b.inputs.Clear(f)
	return nil
}

func twoInputsInTimeOrder(p *model.Pipeline) {
	left := transforms.OrderByTime(readSightings(p, sightings(60, 7)), nil)
	right := transforms.OrderByTime(readSightings(p, sightings(60, 8)), nil)
	fn := burstSpeller{state.NewValue[string]("inputs"), state.NewEventTimer("timeout")}
	simulate.Output(transforms.CoParDoKeyed(left, right, fn))
	simulate.Output(transforms.CoParDoKeyed(left, right, fn, transforms.WithSide(transforms.AsIterable(transforms.Create(p, 1, 2, 3)))))
}
