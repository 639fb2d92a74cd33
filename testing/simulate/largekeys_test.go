package simulate_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// largeKeyPipelines have keys with enough state that most simulated processes checkpoint them incrementally, as
// journals.
var largeKeyPipelines = []pipeline{
	{name: "state cells reordered by an upgrade", build: collected(true), later: collected(false)},
	{name: "state cells in many windows", build: func(p *model.Pipeline) {
		s := model.WindowingStrategy{Windows: windowing.Fixed{Size: 15 * time.Second}, Lateness: 40 * time.Second, Panes: model.Discarding}
		simulate.Output(transforms.ParDoKeyed(transforms.Window(readSightings(p, inOneSplit(120, 2)), s), newCollector(false)))
	}},
	{
		name:  "sessions across an upgrade",
		build: sessionsOf(func(s sighting) tallyV1 { return tallyV1{N: int32(s.N), Last: s.Word} }, func(t tallyV1) int { return int(t.N) }),
		later: sessionsOf(func(s sighting) tallyV2 { return tallyV2{N: int64(s.N)} }, func(t tallyV2) int { return int(t.N) }),
	},
}

// sessionsOf returns a pipeline that converts sightings to values of type V and groups them in long sessions.
func sessionsOf[V any](value func(sighting) V, number func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		values := transforms.Map(readSightings(p, inOneSplit(120, 3)), func(kv model.KV[string, sighting]) model.KV[string, V] {
			return model.KVOf(kv.Key, value(kv.Value))
		})
		listNumbers(transforms.Window(values, in(windowing.Sessions{Gap: 12 * time.Second})), number)
	}
}

func collected(early bool) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		simulate.Output(transforms.ParDoKeyed(readSightings(p, inOneSplit(120, 1)), newCollector(early)))
	}
}

// A collector emits its entire state for each element. Its earlier version declares its state cells in a different
// order.
type collector struct {
	all    state.Bag[int]
	recent state.Map[int, int]
	early  bool
}

func newCollector(early bool) *collector {
	return &collector{state.NewBag[int]("all"), state.NewMap[int, int]("recent"), early}
}

func (c *collector) Cells() []state.Cell {
	if c.early {
		return []state.Cell{c.recent, c.all}
	}
	return []state.Cell{c.all, c.recent}
}

func (c *collector) Process(_ context.Context, e *transforms.Keyed[string, sighting], out transforms.Output[string]) error {
	n := e.Value.N
	c.all.Add(e, n)
	c.recent.Put(e, n%11, n)
	c.recent.Remove(e, n%7)
	line := fmt.Sprint(slices.Collect(c.all.All(e)))
	for k, v := range c.recent.All(e) {
		line += fmt.Sprint(" ", k, ":", v)
	}
	out.Emit(line)
	return nil
}
