package transforms_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// drawWindows draws a strategy with non-merging windows.
func drawWindows(rt *rapid.T, panes ...model.PaneMode) model.WindowingStrategy {
	return model.WindowingStrategy{
		Windows:  drawOne(rt, "windows", []model.WindowFn{windowing.Fixed{Size: 10 * time.Second}, windowing.Sliding{Size: 20 * time.Second, Every: 10 * time.Second}}),
		Lateness: time.Duration(rapid.SampledFrom([]int{0, 10}).Draw(rt, "lateness")) * time.Second,
		Panes:    drawOne(rt, "panes", panes),
	}
}

// unexpiredWindows returns the windows of an element that have not expired at the given watermark.
func unexpiredWindows(s model.WindowingStrategy, at, watermark model.Timestamp) []model.Window {
	return slices.DeleteFunc(s.Windows.AssignWindows(nil, at), func(w model.Window) bool { return w.End.Add(s.Lateness) <= watermark })
}

// For any trigger and pane mode, Distinct emits each element once per window, when the first pane that contains it
// fires.
func TestDistinctWithRandomScripts(t *testing.T) {
	type once struct {
		value  int
		window model.Window
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := streamtest.NewStream[int](&p)
		strategy := drawWindows(rt, model.Discarding, model.Accumulating, model.Retracting)
		early := rapid.Bool().Draw(rt, "early")
		if early {
			each := triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}
			strategy.Trigger = triggers.AfterWatermark{Early: each, Late: each}
		}
		want := map[once]int{} // the step at which each result is expected
		watermark := model.MinTimestamp
		steps := rapid.IntRange(1, 25).Draw(rt, "steps")
		watermarks := make([]model.Timestamp, steps+1) // after each step
		for step := 1; step <= steps; step++ {
			at := model.Timestamp(rapid.IntRange(0, 50).Draw(rt, "at")) * second
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
			} else {
				value := rapid.IntRange(0, 2).Draw(rt, "value")
				script.Add(at, value)
				for _, w := range unexpiredWindows(strategy, at, watermark) {
					if _, came := want[once{value, w}]; !came {
						want[once{value, w}] = step
					}
				}
			}
			watermarks[step] = watermark
		}
		for o, step := range want {
			for !early && step <= steps && watermarks[step] < o.window.End {
				step++
			}
			want[o] = step
		}

		distinct := streamtest.Capture(transforms.Distinct(transforms.Window(script.End(), strategy)))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		got := map[once]int{}
		for _, e := range distinct.Elements() {
			got[once{e.Value, e.Window}] = e.Step
		}
		if n := len(distinct.Elements()); !maps.Equal(got, want) || n != len(want) {
			rt.Fatalf("got %d elements, at the steps %v; want %v", n, got, want)
		}
	})
}
