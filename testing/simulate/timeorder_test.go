package simulate_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/timesort"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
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

func TestSimulatedSortersAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, []pipeline{
		{name: "ties", build: func(p *model.Pipeline) { sortedInstants(readSightings(p, sightings(120, 3))) }},
		{name: "late rows", build: func(p *model.Pipeline) { sortedInstants(stragglers(p, 120, 3)) }},
		{name: "order of ties", build: func(p *model.Pipeline) {
			latestFirst := func(a, b sighting) int { return cmp.Compare(b.N, a.N) }
			outputSuccessions(transforms.OrderByTime(readSightings(p, sightings(120, 3)), latestFirst))
		}},
	}, 4500)
}

// A checkpoint stores the waiting elements of a temporal join, even those that the watermark has just passed. They must not
// count as late, and later elements must not overtake them.
func TestSimulatedTemporalJoinsKeepTheOrderOfEachKey(t *testing.T) {
	joined := func(versions int, opts ...model.Option) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			elements := readSightings(p, distinctTimeSightings(400, 1))
			table := deleting(readSightings(p, distinctTimeSightings(versions, 3)))
			outputSuccessions(transforms.JoinAsOf(elements, table, func(word string, a sighting, b *sighting, found bool) model.KV[string, string] {
				if !found {
					b = &sighting{}
				}
				return model.KVOf(word, both(word, a, *b, found))
			}, opts...))
		}
	}
	simulatePipelines(t, []pipeline{
		{name: "many versions", build: joined(300)},
		{name: "few versions that expire", build: joined(40, transforms.ValidFor(6*time.Second))},
	}, 4600)
}

// sortedInstants has the transforms of SQL's OVER on a stream.
func sortedInstants(all model.PCollection[model.KV[string, sighting]]) {
	// A row is text that starts with its timestamp.
	rows := transforms.Do(all, func(_ context.Context, e model.Element[model.KV[string, sighting]], out transforms.Output[model.KV[string, string]]) error {
		out.Emit(model.KVOf(e.Value.Key, fmt.Sprint(int64(e.Timestamp), " ", e.Value.Value.N)))
		return nil
	})
	timeOf := func(row string) model.Timestamp {
		text, _, _ := strings.Cut(row, " ")
		at, _ := strconv.ParseInt(text, 10, 64)
		return model.Timestamp(at)
	}

	var late model.LateData[model.KV[string, string]]
	groups := transforms.GroupByKey(transforms.Window(rows, in(windowing.Fixed{Size: time.Microsecond})), late.To())
	timesort.InstallIntake[string](groups.Collection().Producer, timeOf)
	outputDropped(late.Collection())

	onTime := transforms.Map(groups, func(g model.KV[string, iter.Seq[string]]) model.KV[string, []string] {
		return model.KVOf(g.Key, slices.Collect(g.Value))
	})
	mergePeers := func(d *model.Definition) {
		d.Functions = append(d.Functions, plan.MergesTies{Merge: func(a, b []string) []string { return append(a, b...) }})
	}
	peers := transforms.OrderByTime(transforms.Window(onTime, in(windowing.Global{})), nil, mergePeers)
	outputSuccessions(transforms.Map(peers, func(g model.KV[string, []string]) model.KV[string, string] {
		return model.KVOf(g.Key, fmt.Sprint(slices.Sorted(slices.Values(g.Value))))
	}))
}

// outputSuccessions outputs each value with the previous one of its key.
func outputSuccessions[V any](c model.PCollection[model.KV[string, V]]) {
	last := state.NewValue[V]("last")
	simulate.Output(transforms.DoKeyed(c, []state.Cell{last}, func(_ context.Context, e *transforms.Keyed[string, V], out transforms.Output[string]) error {
		out.Emit(fmt.Sprintf("%s: %v after %v", e.Key, e.Value, last.Get(e)))
		last.Set(e, e.Value)
		return nil
	}))
}
