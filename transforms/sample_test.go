package transforms_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleSample() {
	var p model.Pipeline
	words := transforms.Create(&p, "to", "be", "or", "not", "to", "be")
	two := transforms.Sample(words, 2)

	printAll(transforms.Map(two, func(words []string) int { return len(words) }))
	// Output: 2
}

func ExampleSamplePerKey() {
	var p model.Pipeline
	paid := transforms.Create(&p, model.KVOf("ann", 120), model.KVOf("bob", 80), model.KVOf("ann", 120))

	printAll(transforms.SamplePerKey(paid, 5)) // each key has fewer than 5 values, so all are returned
	// Unordered output:
	// ann: [120 120]
	// bob: [80]
}

// Each of 4000 keys has the same ten values, with the same timestamp. Every value, and every pair of values, is sampled
// about equally often.
func TestSamplesAreUniform(t *testing.T) {
	const keys, values, n = 4000, 10, 3
	var p model.Pipeline
	var all []order
	for i := range keys * values {
		all = append(all, buy(fmt.Sprint(i%keys), i/keys))
	}
	samples := streamtest.Capture(transforms.SamplePerKey(transforms.Create(&p, all...), n))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	firsts, pairs := make([]int, values), make([]int, values*values)
	for _, e := range samples.Elements() {
		drawn := e.Value.Value
		firsts[drawn[0]]++
		slices.Sort(drawn)
		for i, a := range drawn {
			for _, b := range drawn[i+1:] {
				pairs[values*a+b]++
			}
		}
	}
	pairs = slices.DeleteFunc(pairs, func(n int) bool { return n == 0 })
	wantUniformCounts(t, "firsts", firsts, values, keys)
	wantUniformCounts(t, "pairs", pairs, values*(values-1)/2, keys*n*(n-1)/2)
}

// wantUniformCounts uses a chi-squared test to check that counts, which sum to total, are spread evenly over the given number of
// groups.
func wantUniformCounts(t *testing.T, what string, counts []int, groups, total int) {
	t.Helper()
	mean, chi := float64(total)/float64(groups), 0.0
	for _, c := range counts {
		chi += (float64(c) - mean) * (float64(c) - mean) / mean
	}
	// The statistic has a mean of groups-1 and a standard deviation of about sqrt(2*groups).
	if most := float64(groups) + 5*math.Sqrt(2*float64(groups)); len(counts) != groups || chi > most {
		t.Errorf("%s: %v; chi-squared is %.0f, of at most %.0f, over %d of %d groups", what, counts, chi, most, len(counts), groups)
	}
}

// Equal elements are sampled independently. A quarter of the input is "yes", and so is about a quarter of the sample.
func TestEqualElementsAreSampledIndependently(t *testing.T) {
	const all, n = 20000, 1000
	answers := make([]string, all)
	for i := range answers {
		answers[i] = "no"
		if i%4 == 0 {
			answers[i] = "yes"
		}
	}
	for _, tasks := range []int{1, 2, 5} {
		var p model.Pipeline
		yeses := streamtest.Capture(transforms.Map(transforms.Sample(transforms.Create(&p, answers...), n), func(sample []string) (yes int) {
			for _, a := range sample {
				if a == "yes" {
					yes++
				}
			}
			return yes
		}))
		streamtest.Run(t, &p, streamtest.Parallelism(tasks))
		if yes := yeses.Elements()[0].Value; yes < 180 || yes > 320 { // five standard deviations are 67
			t.Errorf("with %d tasks, %d of %d are yes, want about %d", tasks, yes, n, n/4)
		}
	}
}

// Even if windows merge or overlap, a sample contains n of its window's elements, or all of them if there are fewer.
func TestSamplesWithRandomScripts(t *testing.T) {
	type event struct {
		at model.Timestamp
		n  int
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		came := map[string][]event{}
		watermark := model.Timestamp(0)
		for i := range rapid.IntRange(1, 30).Draw(rt, "steps") {
			at := watermark + model.Timestamp(rapid.IntRange(0, 200).Draw(rt, "at"))*second
			if rapid.IntRange(0, 4).Draw(rt, "kind") == 0 {
				watermark = at
				script.Watermark(watermark)
				continue
			}
			key := rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "key")
			script.Add(at, buy(key, i))
			came[key] = append(came[key], event{at, i})
		}
		n := rapid.IntRange(1, 5).Draw(rt, "n")
		windows := drawOne(rt, "windows", []model.WindowFn{
			windowing.Fixed{Size: time.Minute},
			windowing.Sliding{Size: time.Minute, Every: 20 * time.Second},
			windowing.Sessions{Gap: 30 * time.Second},
		})
		samples := streamtest.Capture(transforms.SamplePerKey(transforms.Window(script.End(), model.WindowingStrategy{Windows: windows}), n))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		for _, e := range samples.Elements() {
			var all []int
			for _, o := range came[e.Value.Key] {
				if e.Window.Start <= o.at && o.at < e.Window.End {
					all = append(all, o.n)
				}
			}
			drawn := slices.Compact(slices.Sorted(slices.Values(e.Value.Value)))
			if len(drawn) != len(e.Value.Value) || len(drawn) != min(n, len(all)) {
				rt.Fatalf("%v %s: drew %v, want %d of %v", e.Window, e.Value.Key, e.Value.Value, n, all)
			}
			for _, v := range drawn {
				if !slices.Contains(all, v) {
					rt.Fatalf("%v %s: drew %d, which is not among %v", e.Window, e.Value.Key, v, all)
				}
			}
		}
	})
}

// A sample of a table contains only rows that are still in the table: first tea, and finally salt.
func TestSampleOfATable(t *testing.T) {
	var p model.Pipeline
	cheap := transforms.Filter(transforms.Table(prices(&p)), func(v model.KV[string, int]) bool { return v.Value < 4 })
	steps := changesOf(t, &p, transforms.Map(transforms.Sample(cheap, 1), func(rows []model.KV[string, int]) model.KV[string, int] {
		return model.KVOf(fmt.Sprint(len(rows)), rows[0].Value)
	}))
	wantChanges(t, steps, "insert : 0 1: 3; ", "update 1: 3 1: 1; ")
}

// A hundred of a thousand rows are sampled. When one row then changes, at most one element of the sample changes.
func TestSampleOfATableIsSteady(t *testing.T) {
	var p model.Pipeline
	rows := streamtest.NewStream[order](&p)
	for i := range 1000 {
		rows.Add(model.Timestamp(i)*second, buy(fmt.Sprint(i), 0))
	}
	rows.Add(1000*second, buy("500", 1))
	samples := streamtest.Capture(transforms.Sample(transforms.Table(rows.End()), 100))
	streamtest.Run(t, &p)
	var panes [][]order
	for _, e := range samples.Elements() {
		if !e.Pane.Retraction {
			panes = append(panes, e.Value)
		}
	}
	last, before := panes[len(panes)-1], panes[len(panes)-2]
	same := 0
	for _, row := range last {
		if slices.Contains(before, row) {
			same++
		}
	}
	if len(last) != 100 || same < 99 {
		t.Errorf("%d of %d rows stayed", same, len(last))
	}
}
