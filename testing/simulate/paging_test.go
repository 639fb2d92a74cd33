package simulate_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// spillingPipelines have window state that exceeds the memory budget of most simulated processes, and groups that are
// saved in chunks. Each word occurs in only one split, so the order of its values is also compared.
var spillingPipelines = []pipeline{
	{name: "large groups in sliding windows", build: func(p *model.Pipeline) {
		sliding := windowing.Sliding{Size: time.Minute, Every: 30 * time.Second}
		listNumbers(transforms.Window(readSightings(p, inOneSplit(120, 1)), in(sliding)), func(s sighting) int { return s.N })
	}},
	{name: "large groups with late elements", build: func(p *model.Pipeline) {
		s := model.WindowingStrategy{Windows: windowing.Fixed{Size: 20 * time.Second}, Panes: model.Accumulating, Lateness: time.Hour}
		groups := transforms.GroupByKey(transforms.Window(stragglers(p, 90, 5), s))
		simulate.Output(transforms.Map(groups, func(g model.KV[string, iter.Seq[sighting]]) model.KV[string, int64] {
			sum := int64(0)
			for s := range g.Value {
				sum += int64(s.N)
			}
			return model.KVOf(g.Key, sum)
		}), simulate.Latest(wordOf))
	}},
	{
		name:  "large groups across an upgrade",
		build: groupedAs(func(s sighting) tallyV1 { return tallyV1{N: int32(s.N), Last: s.Word} }, func(t tallyV1) int { return int(t.N) }),
		later: groupedAs(func(s sighting) tallyV2 { return tallyV2{N: int64(s.N)} }, func(t tallyV2) int { return int(t.N) }),
	},
	{name: "a join of large groups", build: func(p *model.Pipeline) {
		long := in(windowing.Fixed{Size: 40 * time.Second})
		a, b := transforms.Window(readSightings(p, inOneSplit(80, 2)), long), transforms.Window(readSightings(p, inOneSplit(50, 3)), long)
		simulate.Output(transforms.CoGroup(a, b, func(word string, a, b []sighting, emit func(string)) { emit(fmt.Sprint(word, a, b)) }))
	}},
	{name: "sums of many keys with a downstream stage", build: func(p *model.Pipeline) {
		numbers := transforms.FlatMap(transforms.Values(readSightings(p, sightings(40, 4))), func(s sighting) iter.Seq[model.KV[int, int]] {
			var list []model.KV[int, int]
			for k := range 6 {
				list = append(list, model.KVOf((5*s.N+k)%24, s.N))
			}
			return slices.Values(list)
		})
		sliding := in(windowing.Sliding{Size: 16 * time.Second, Every: 4 * time.Second})
		simulate.Output(transforms.Reshuffle(transforms.CombinePerKey(transforms.Window(numbers, sliding), transforms.Sum[int])))
	}},
	{name: "JoinWithin", build: sightingsWithin(nearJoinInterval)},
	{
		name:  "JoinWithin of long lists across an upgrade",
		build: longLists(func(s sighting) tallyV1 { return tallyV1{N: int32(s.N), Last: s.Word} }, func(t tallyV1) int { return int(t.N) }),
		later: longLists(func(s sighting) tallyV2 { return tallyV2{N: int64(s.N)} }, func(t tallyV2) int { return int(t.N) }),
	},
}

// longLists returns a pipeline that joins keys with many elements per time slice. After an upgrade, the stored and
// inline chunks of a key have different schemas.
func longLists[V any](value func(sighting) V, number func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		values := transforms.Map(readSightings(p, sightings(90, 7)), func(kv model.KV[string, sighting]) model.KV[string, V] {
			return model.KVOf(kv.Key, value(kv.Value))
		})
		within := transforms.Within{Before: 40 * time.Second, After: 30 * time.Second}
		few := transforms.Filter(readSightings(p, sightings(90, 8)), func(kv model.KV[string, sighting]) bool { return kv.Value.N%4 == 0 })
		simulate.Output(transforms.JoinWithin(values, few, within, func(word string, a V, b sighting) string {
			return fmt.Sprintf("%s: %d and %d", word, number(a), b.N)
		}))
	}
}

// listNumbers groups c by key and outputs the numbers of each group, in order.
func listNumbers[V any](c model.PCollection[model.KV[string, V]], number func(V) int) {
	simulate.Output(transforms.Map(transforms.GroupByKey(c), func(g model.KV[string, iter.Seq[V]]) string {
		var numbers []int
		for v := range g.Value {
			numbers = append(numbers, number(v))
		}
		return fmt.Sprint(g.Key, numbers)
	}))
}

// groupedAs returns a pipeline that converts sightings to values of type V and groups them. After an upgrade, the
// chunks of one key have different schemas.
func groupedAs[V any](value func(sighting) V, number func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		values := transforms.Map(readSightings(p, inOneSplit(100, 6)), func(kv model.KV[string, sighting]) model.KV[string, V] {
			return model.KVOf(kv.Key, value(kv.Value))
		})
		listNumbers(transforms.Window(values, in(windowing.Fixed{Size: time.Minute})), number)
	}
}

// Each timer firing fills the outbox, so the task pauses, and the next timer is already due when it resumes.
func TestAlwaysDueTimersDoNotStarveTheInput(t *testing.T) {
	// Use one task, with a batch size and mailbox capacity of one. The stages are scheduled at random, as if each had its
	// own worker.
	const schedule = "0@0 setup 1 128; 0@1 shuffle 1000000 1"
	simulate.Run(t, func(p *model.Pipeline) {
		in := transforms.Read(p, simulate.Stream[string]{Events: slices.Repeat(events(1, 1), 8), Partitions: 1})
		beats := transforms.ParDoKeyed(byWord(in), &heartbeatDoFn{next: state.NewProcessingTimer("next")})
		simulate.Output(transforms.Filter(transforms.Reshuffle(beats), func(s string) bool { return s != "" }))
	}, simulate.Replay(schedule))
}

// A heartbeatDoFn forwards its elements. Between elements, a timer emits empty strings slightly faster than they can be
// consumed at one message per scheduling step.
type heartbeatDoFn struct {
	next  state.ProcessingTimer
	beats int // the number of timer firings since the last element
}

const heartbeatInterval = 450 * time.Microsecond

func (h *heartbeatDoFn) Cells() []state.Cell { return []state.Cell{h.next} }

func (h *heartbeatDoFn) Process(_ context.Context, e *transforms.Keyed[string, string], out transforms.Output[string]) error {
	h.beats = 0
	h.next.Set(e, state.Now(e).Add(heartbeatInterval))
	out.Emit(e.Value)
	return nil
}

func (h *heartbeatDoFn) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	if h.beats++; h.beats > 10_000 {
		return errors.New("the task takes no more input")
	}
	h.next.Set(f, state.Now(f).Add(heartbeatInterval))
	for range 4 {
		out.Emit("")
	}
	return nil
}

func (*heartbeatDoFn) OnWindowExpiration(context.Context, *transforms.Firing[string], transforms.Output[string]) error {
	return nil
}
