package transforms_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// The last pane of each key and window contains the same values, including late ones, as a loop over all inputs.
func TestCoGroupsWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	type group struct {
		key    string
		window model.Window
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := streamtest.NewScript(&p)
		inputs := make([]*streamtest.Stream[order], rapid.IntRange(3, 5).Draw(rt, "inputs"))
		for i := range inputs {
			inputs[i] = streamtest.Input[order](script, fmt.Sprint("input ", i))
		}
		strategy := drawWindows(rt, model.Accumulating, model.Retracting)
		lists := map[group][][]int{}
		watermark := model.MinTimestamp
		for n := range rapid.IntRange(1, 25).Draw(rt, "steps") {
			at := model.Timestamp(rapid.IntRange(0, 50).Draw(rt, "at")) * second
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
				continue
			}
			i, key := rapid.IntRange(0, len(inputs)-1).Draw(rt, "input"), rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key")
			inputs[i].Add(at, buy(key, n))
			for _, w := range unexpiredWindows(strategy, at, watermark) {
				g := group{key, w}
				if lists[g] == nil {
					lists[g] = make([][]int, len(inputs))
				}
				lists[g][i] = append(lists[g][i], n)
			}
		}
		script.End()
		var windowed []orders
		for _, in := range inputs {
			windowed = append(windowed, transforms.Window(in.Collection(), strategy))
		}
		grouped := streamtest.Capture(coGrouped(windowed))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		got, want := map[group]string{}, map[group]string{}
		for _, e := range grouped.Elements() {
			if !e.Pane.Retraction {
				key, values, _ := strings.Cut(e.Value, " ")
				got[group{key, e.Window}] = values
			}
		}
		for g, values := range lists {
			want[g] = fmt.Sprint(values)
		}
		if !maps.Equal(got, want) {
			rt.Fatalf("got %v, want %v", got, want)
		}
	})
}

// coGrouped formats each key with its sorted values from each input.
func coGrouped(c []orders) model.PCollection[string] {
	text := func(key string, emit func(string), lists ...[]int) {
		for _, list := range lists {
			slices.Sort(list)
		}
		emit(key + " " + fmt.Sprint(lists))
	}
	switch len(c) {
	case 3:
		return transforms.CoGroup3(c[0], c[1], c[2], func(key string, a, b, c []int, emit func(string)) { text(key, emit, a, b, c) })
	case 4:
		return transforms.CoGroup4(c[0], c[1], c[2], c[3], func(key string, a, b, c, d []int, emit func(string)) { text(key, emit, a, b, c, d) })
	}
	return transforms.CoGroup5(c[0], c[1], c[2], c[3], c[4], func(key string, a, b, c, d, e []int, emit func(string)) { text(key, emit, a, b, c, d, e) })
}
