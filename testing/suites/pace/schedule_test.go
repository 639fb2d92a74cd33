package pace

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

type row = model.KV[string, int]
type rows = model.PCollection[row]

// An event is an element of one of two inputs.
type event struct {
	input, second int
	row           row
}

func at(second int) model.Timestamp { return streamtest.At(time.Duration(second) * time.Second) }

// randomEvents returns events that are slightly out of order, with ties, bursts and gaps. Their values are distinct.
func randomEvents(r *rand.Rand) (events []event) {
	now := 10
	for _, value := range r.Perm(10 + r.IntN(40)) {
		now += []int{0, 0, 0, 1, 1, 2, 7}[r.IntN(7)]
		key := []string{"a", "a", "b", "c"}[r.IntN(4)]
		events = append(events, event{r.IntN(3) / 2, now - r.IntN(4), model.KVOf(key, value)})
	}
	return events
}

// reordered returns the events in a random order. If keepTies is set, those with equal timestamps keep their order.
func reordered(r *rand.Rand, events []event, keepTies bool) []event {
	bySecond := map[int][]event{}
	rank := map[event]int{}
	spread := []int{1, 8, 1000}[r.IntN(3)]
	for _, e := range events {
		bySecond[e.second] = append(bySecond[e.second], e)
		rank[e] = e.second + r.IntN(spread)
	}
	out := slices.SortedStableFunc(slices.Values(events), func(a, b event) int { return cmp.Compare(rank[a], rank[b]) })
	if keepTies {
		for i, e := range out {
			out[i] = bySecond[e.second][0]
			bySecond[e.second] = bySecond[e.second][1:]
		}
	}
	return out
}

// A schedule is one way in which the events arrive. No event is late.
type schedule struct {
	events []event
	// batch is the number of events between two advances of the watermark and the clock.
	batch, tasks int
	// lastWatermark is the second that the watermark reaches before the input ends.
	lastWatermark int
}

func (s schedule) inputs(p *model.Pipeline) (a, b rows) {
	script := streamtest.NewScript(p)
	streams := []*streamtest.Stream[row]{streamtest.Input[row](script, "a"), streamtest.Input[row](script, "b")}
	watermark := 0
	for i, e := range s.events {
		streams[e.input].Add(at(e.second), e.row)
		if (i+1)%s.batch != 0 && i+1 < len(s.events) {
			continue
		}
		next := s.lastWatermark
		for _, later := range s.events[i+1:] {
			next = min(next, later.second)
		}
		if next > watermark {
			script.Watermark(at(next)).Elapse(at(next).Sub(at(watermark)))
			watermark = next
		}
	}
	script.End()
	return streams[0].Collection(), streams[1].Collection()
}
