package transforms_test

import (
	"fmt"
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

// Each element sees the side input for its window, regardless of which input arrives first.
func TestSideInputsWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := drawJoinScript(rt, &p, 0)
		windows := drawOne(rt, "windows", []model.WindowFn{windowing.Fixed{Size: 10 * time.Second}, windowing.Sliding{Size: 20 * time.Second, Every: 10 * time.Second}})
		main, side := transforms.Window(s.left, model.WindowingStrategy{Windows: windows}), transforms.Window(s.right, model.WindowingStrategy{Windows: windows})
		views := map[string]*streamtest.Captured[string]{
			"total": streamtest.Capture(formatWithSideInput(main, transforms.AsSingletonOr(transforms.CombineGlobally(transforms.Values(side), transforms.Sum), -1))),
			"keys":  streamtest.Capture(formatWithSideInput(main, transforms.AsIterable(transforms.Keys(side)))),
			"sums":  streamtest.Capture(formatWithSideInput(main, transforms.AsMap(transforms.CombinePerKey(side, transforms.Sum)))),
			"lists": streamtest.Capture(formatWithSideInput(main, transforms.AsMultimap(side))),
		}
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		want := map[string][]string{}
		for _, v := range s.came {
			if v.right {
				continue
			}
			for _, w := range windows.AssignWindows(nil, v.at) {
				for view, sees := range sideOf(s.came, w) {
					want[view] = append(want[view], fmt.Sprint(buy(v.key, v.n), " sees ", sees))
				}
			}
		}
		for view, k := range views {
			var got []string
			for _, e := range k.Elements() {
				got = append(got, e.Value)
			}
			wantSameUnordered(rt, view, got, want[view])
		}
	})
}

// sideOf returns the expected contents of each side input view for the right input's values in window w.
func sideOf(values []joinValue, w model.Window) map[string]string {
	total, keys, sums, lists := -1, []string{}, map[string]int{}, map[string][]int{}
	for _, v := range values {
		if !v.right || v.at < w.Start || v.at >= w.End {
			continue
		}
		total = max(total, 0) + v.n
		keys = append(keys, v.key)
		sums[v.key] += v.n
		lists[v.key] = append(lists[v.key], v.n)
	}
	slices.Sort(keys)
	return map[string]string{"total": fmt.Sprint(total), "keys": formatSideInput(keys), "sums": fmt.Sprint(sums), "lists": fmt.Sprint(lists)}
}
