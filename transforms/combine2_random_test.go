package transforms_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Aggregates computed in a single pass match those computed by simple loops. When late values change the first
// aggregation, the second one processes retractions: its sum and count subtract the old value, and its maximum is
// recomputed.
func TestAggregatesOfOnePass(t *testing.T) {
	thorough.LimitCases(t, 25)
	type part struct {
		key    string
		window model.Window
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		ten := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}, Lateness: 15 * time.Second, Panes: model.Retracting}
		thirty := ten
		thirty.Windows = windowing.Fixed{Size: 30 * time.Second}
		parts := map[part][]int{}
		watermark := model.MinTimestamp
		for range rapid.IntRange(1, 25).Draw(rt, "steps") {
			at := model.Timestamp(rapid.IntRange(0, 50).Draw(rt, "at")) * second
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
				continue
			}
			o := buy(rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key"), rapid.IntRange(-9, 9).Draw(rt, "value"))
			script.Add(at, o)
			for _, w := range unexpiredWindows(ten, at, watermark) {
				parts[part{o.Key, w}] = append(parts[part{o.Key, w}], o.Value)
			}
		}
		all := map[model.Window][]int{}
		for of, values := range parts {
			w := thirty.Windows.AssignWindows(nil, of.window.Start)[0]
			all[w] = append(all[w], 100*addedUp(values)+slices.Max(values))
		}
		wantTwo, wantThree := map[model.Window]string{}, map[model.Window]string{}
		for w, values := range all {
			wantTwo[w] = fmt.Sprint(addedUp(values), len(values))
			wantThree[w] = fmt.Sprint(slices.Max(values), wantTwo[w])
		}

		first := transforms.CombinePerKey(transforms.Window(script.End(), ten), transforms.Combine2(
			transforms.Sum[int], transforms.Max[int], func(sum, greatest int) int { return 100*sum + greatest }))
		two := transforms.Combine2(transforms.Sum[int], transforms.Counting[int], func(sum int, n int64) string { return fmt.Sprint(sum, n) })
		three := transforms.Combine2(transforms.Max[int], two, func(greatest int, others string) string { return fmt.Sprint(greatest, others) })
		values := transforms.Values(transforms.Window(first, thirty))
		gotTwo, gotThree := streamtest.Capture(transforms.CombineGlobally(values, two)), streamtest.Capture(transforms.CombineGlobally(values, three))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		if got := lastOfWindows(gotTwo); !maps.Equal(got, wantTwo) {
			rt.Fatalf("two aggregates: got %v, want %v", got, wantTwo)
		}
		if got := lastOfWindows(gotThree); !maps.Equal(got, wantThree) {
			rt.Fatalf("three aggregates: got %v, want %v", got, wantThree)
		}
	})
}

func addedUp(values []int) (sum int) {
	for _, v := range values {
		sum += v
	}
	return sum
}

// lastOfWindows returns the value of each window's last pane.
func lastOfWindows(c *streamtest.Captured[string]) map[model.Window]string {
	last := map[model.Window]string{}
	for _, e := range c.Elements() {
		if !e.Pane.Retraction {
			last[e.Window] = e.Value
		}
	}
	return last
}
