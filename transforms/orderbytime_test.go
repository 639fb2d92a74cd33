package transforms_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Meter readings arrive in any order. The consumption is the difference from the previous reading.
func ExampleOrderByTime() {
	const hour = 60 * minute
	var p model.Pipeline
	readings := streamtest.NewStream[model.KV[string, int]](&p).
		Add(2*hour, model.KVOf("kitchen", 120)).
		Add(1*hour, model.KVOf("kitchen", 100)).
		Add(3*hour, model.KVOf("kitchen", 125)).
		End()
	inOrder := transforms.OrderByTime(readings, nil)

	last := state.NewValue[int]("last")
	used := transforms.DoKeyed(inOrder, []state.Cell{last}, func(_ context.Context, e *transforms.Keyed[string, int], out transforms.Output[string]) error {
		if before := last.Get(e); before > 0 {
			out.Emit(fmt.Sprintf("hour %d: %d", e.Timestamp/hour, e.Value-before))
		}
		last.Set(e, e.Value)
		return nil
	})

	printAll(used)
	// Unordered output:
	// hour 2: 20
	// hour 3: 5
}

// Values for two keys arrive in random order, interleaved with watermarks. A downstream DoKeyed sees each key's values
// in order, except for late ones.
func TestValuesAreInOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := streamtest.NewStream[model.KV[string, int]](&p)
		passed := 0
		want := map[string][]int{}
		for range rapid.IntRange(1, 30).Draw(rt, "steps") {
			if rapid.IntRange(0, 4).Draw(rt, "kind") == 0 {
				passed += rapid.IntRange(0, 10).Draw(rt, "rise")
				s.Watermark(model.Timestamp(passed) * second)
				continue
			}
			at, key := passed+rapid.IntRange(0, 20).Draw(rt, "at"), rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key")
			value := 1000*at + len(want[key])
			s.Add(model.Timestamp(at)*second, model.KVOf(key, value))
			want[key] = append(want[key], value)
		}
		c := s.End()
		if rapid.Bool().Draw(rt, "windows") {
			c = transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Lateness: time.Duration(rapid.IntRange(0, 1).Draw(rt, "lateness")) * time.Minute, Panes: model.Discarding})
		}
		list := state.NewBag[int]("list")
		lists := transforms.DoKeyed(transforms.OrderByTime(c, drawOne(rt, "ties", []func(a, b int) int{nil, cmp.Compare[int]})), []state.Cell{list}, func(_ context.Context, e *transforms.Keyed[string, int], out transforms.Output[model.KV[string, []int]]) error {
			list.Add(e, e.Value)
			out.Emit(model.KVOf(e.Key, slices.Collect(list.All(e))))
			return nil
		})
		longest := streamtest.Capture(lists)
		streamtest.Run(t, &p)
		got := map[string][]int{}
		for _, e := range longest.Elements() {
			if len(e.Value.Value) > len(got[e.Value.Key]) {
				got[e.Value.Key] = e.Value.Value
			}
		}
		for key, values := range want {
			if slices.Sort(values); !slices.Equal(got[key], values) {
				rt.Fatalf("%s: got %v, want %v", key, got[key], values)
			}
		}
	})
}

// The second value is emitted once the watermark passes it. The third is late, so it is emitted immediately.
func TestLateValuesAreEmittedImmediately(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(20*second, model.KVOf("a", 20)).
		Add(10*second, model.KVOf("a", 10)).
		Watermark(15*second).
		Watermark(30*second).
		Add(5*second, model.KVOf("a", 5)).
		End()
	k := streamtest.Capture(transforms.OrderByTime(s, nil))
	streamtest.Run(t, &p)
	got := ""
	for _, e := range k.Elements() {
		got += fmt.Sprint("step ", e.Step, ": ", e.Value, "; ")
	}
	if want := "step 3: a: 10; step 4: a: 20; step 5: a: 5; "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
