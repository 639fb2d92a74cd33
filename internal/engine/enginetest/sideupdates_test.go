package enginetest

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A readLoggingScript is a script that records the elements it reads, in order.
type readLoggingScript struct {
	script
	log func(number)
}

func (l *readLoggingScript) Open(ctx context.Context, split source.Split) (source.Reader[number], error) {
	r, err := l.script.Open(ctx, split)
	return loggedReader{r, l.log}, err
}

type loggedReader struct {
	source.Reader[number]
	log func(number)
}

func (r loggedReader) Read(ctx context.Context, limit int, emit func(*number, model.Timestamp)) (source.Status, error) {
	return r.Reader.Read(ctx, limit, func(n *number, at model.Timestamp) {
		r.log(*n)
		emit(n, at)
	})
}

// An update describes a changing side input, and its expected contents given the elements read so far.
type update struct {
	name string
	view func(model.PCollection[number]) transforms.Side[[]number]
	want func(read []number) []number
}

// triggered puts c into the global window, with a pane for each element.
func triggered(c model.PCollection[number], panes model.PaneMode) model.PCollection[number] {
	return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: panes})
}

func all(read []number) []number { return read }

// sumsPerKey returns the sum of each key.
func sumsPerKey(read []number) (sums []number) {
	byKey := map[int]int{}
	for _, n := range read {
		byKey[n.Key] += n.Value
	}
	for k, sum := range byKey {
		sums = append(sums, model.KVOf(k, sum))
	}
	return sums
}

var sideUpdates = []update{
	{"accumulating", func(c model.PCollection[number]) transforms.Side[[]number] {
		return transforms.AsIterable(triggered(c, model.Accumulating))
	}, all},
	{"discarding", func(c model.PCollection[number]) transforms.Side[[]number] {
		return transforms.AsIterable(triggered(c, model.Discarding))
	}, func(read []number) []number { return read[len(read)-1:] }},
	{"retracting sums", func(c model.PCollection[number]) transforms.Side[[]number] {
		return transforms.AsIterable(transforms.CombinePerKey(triggered(c, model.Retracting), transforms.Sum))
	}, sumsPerKey},
	{"retracting sums, rewindowed", func(c model.PCollection[number]) transforms.Side[[]number] {
		sums := transforms.CombinePerKey(triggered(c, model.Retracting), transforms.Sum)
		return transforms.AsIterable(triggered(sums, model.Retracting))
	}, sumsPerKey},
	{"updates of many rows", func(c model.PCollection[number]) transforms.Side[[]number] {
		lists := transforms.CombineGlobally(triggered(c, model.Retracting), transforms.Top(1000, func(a, b number) int { return cmp.Compare(a.Value, b.Value) }))
		return transforms.AsIterable(transforms.FlatMap(lists, slices.Values[[]number]))
	}, all},
}

// TestUpdatedSideInputsAgreeWithReference runs a main input with changing side inputs, one element at a time. Each main
// input element waits for the first side input element, and observes all side input elements that were read before it.
func TestUpdatedSideInputsAgreeWithReference(t *testing.T) {
	for i := range *cases / 60 {
		seed := *firstSeed + uint64(i)
		for _, u := range sideUpdates {
			if err := u.check(seed); err != nil {
				t.Fatalf("seed %d, %s: %v", seed, u.name, err)
			}
		}
		if err := checkMap(seed); err != nil {
			t.Fatalf("seed %d, map: %v", seed, err)
		}
	}
}

func (u update) check(seed uint64) error {
	return checkUpdates(seed, u.view, func(n []number) []number { return slices.Clone(n) }, u.want)
}

// checkMap checks a map side input downstream of an aggregation, where each pane replaces the previous pane of its key.
func checkMap(seed uint64) error {
	return checkUpdates(seed, func(c model.PCollection[number]) transforms.Side[transforms.MapView[int, int]] {
		return transforms.AsMap(transforms.CombinePerKey(triggered(c, model.Accumulating), transforms.Sum))
	}, func(m transforms.MapView[int, int]) (list []number) {
		for k, v := range m.All() {
			if again, ok := m.Get(k); !ok || again != v {
				panic("a map that does not agree with itself")
			}
			list = append(list, model.KVOf(k, v))
		}
		return list
	}, sumsPerKey)
}

func checkUpdates[S any](seed uint64, view func(model.PCollection[number]) transforms.Side[S], read func(S) []number, want func([]number) []number) error {
	rng := rand.New(rand.NewPCG(seed, 5))
	var p model.Pipeline
	var sideRead []number
	due := map[int][]number{} // the side input contents that each main element should see
	got := map[int][]number{}
	var waiting []int
	main := &readLoggingScript{script{splits: [][]event{drawEventsWithoutWatermarks(rng)}}, func(n number) {
		if len(sideRead) == 0 {
			waiting = append(waiting, n.Value)
			return
		}
		due[n.Value] = want(sideRead)
	}}
	side := &readLoggingScript{script{splits: [][]event{drawEventsWithoutWatermarks(rng), drawEventsWithoutWatermarks(rng)}}, func(n number) {
		sideRead = append(sideRead, n)
		for _, v := range waiting {
			due[v] = want(sideRead)
		}
		waiting = nil
	}}
	out := transforms.MapWith(transforms.Read(&p, main), view(transforms.Read(&p, side)), func(n number, s S) int {
		got[n.Value] = read(s)
		return n.Value
	})
	transforms.ForEachElement(out, func(context.Context, model.Element[int]) error { return nil })
	l := layout{parallelism: 1 + rng.IntN(4), batch: 1 + rng.IntN(6), groups: 128, limit: 1, pulled: rng.IntN(2) == 0}
	h, err := newHarness(&p, l, rng)
	if err != nil {
		return err
	}
	if err := h.run(true); err != nil {
		return err
	}
	for _, v := range waiting { // these elements were still waiting when the side input ended empty
		due[v] = nil
	}
	less := func(a, b number) bool { return fmt.Sprint(a) < fmt.Sprint(b) }
	if diff := gocmp.Diff(due, got, cmpopts.SortSlices(less), cmpopts.EquateEmpty()); diff != "" {
		return fmt.Errorf("what is seen (-want +got):\n%s", diff)
	}
	return nil
}

// drawEventsWithoutWatermarks returns random elements without watermarks.
func drawEventsWithoutWatermarks(rng *rand.Rand) (events []event) {
	for i := range rng.IntN(10) {
		events = append(events, event{at: 0, key: rng.IntN(3), value: i})
	}
	return events
}

// TestRetractionAndReplacementAreVisibleTogether runs a main input with a side input that is the running count of
// another collection. In any scheduling order, each element observes exactly one number.
func TestRetractionAndReplacementAreVisibleTogether(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 6))
		var events []event
		for i := range 40 {
			events = append(events, event{at: 0, value: i})
		}
		var p model.Pipeline
		main, side := transforms.Read(&p, &script{splits: [][]event{events}}), transforms.Read(&p, &script{splits: [][]event{events}})
		sums := transforms.CombinePerKey(triggered(side, model.Retracting), transforms.Sum)
		transforms.MapWith(main, transforms.AsIterable(sums), func(_ number, sums []number) int {
			if len(sums) != 1 {
				t.Errorf("seed %d: saw %v", seed, sums)
			}
			return 0
		})
		h, err := newHarness(&p, layout{parallelism: 1 + rng.IntN(3), batch: 1 + rng.IntN(6), groups: 128, limit: 5}, rng)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.run(false); err != nil {
			t.Fatal(err)
		}
	}
}
