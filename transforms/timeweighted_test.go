package transforms_test

import (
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

// The oven is at 10 degrees for 45 minutes, and at 50 degrees for half an hour.
func ExampleTimeWeightedMean() {
	var p model.Pipeline
	oven := streamtest.NewStream[model.KV[string, int]](&p).
		Add(0, model.KVOf("oven", 10)).
		Add(2700*second, model.KVOf("oven", 50)).
		End()

	printTimes(transforms.TimeWeightedMean(oven, transforms.Grid{Every: time.Hour, MaxGap: 45 * time.Minute}))
	// Output:
	// 00:59 oven: 20
	// 01:59 oven: 50
}

// referenceTimeWeightedMeans is a reference implementation of TimeWeightedMean for one key.
func referenceTimeWeightedMeans(values []timedValue, every, most model.Timestamp) (out []timedValue) {
	slices.SortFunc(values, func(a, b timedValue) int { return int(a.at - b.at) })
	for from := model.Timestamp(0); from <= 2000*second; from += every {
		sum, all := 0.0, 0.0
		for i, v := range values {
			until := min(v.at+most, from+every)
			if i+1 < len(values) {
				until = min(until, values[i+1].at)
			}
			if d := float64(until - max(v.at, from)); d > 0 {
				sum += v.v * d
				all += d
			}
		}
		if all > 0 {
			out = append(out, timedValue{from + every - 1, sum / all})
		}
	}
	return out
}

// For any input, TimeWeightedMean matches the reference implementation, and no output is late.
func TestTimeWeightedMeanWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		c, came := drawIrregularSeries(rt, &p)
		every, most := rapid.IntRange(1, 40).Draw(rt, "every"), rapid.IntRange(1, 40).Draw(rt, "most")
		grid := transforms.Grid{Every: time.Duration(every) * time.Second, MaxGap: time.Duration(most) * time.Second}
		wantTimes(t, rt, &p, transforms.TimeWeightedMean(c, grid), came, func(values []timedValue) []timedValue {
			return referenceTimeWeightedMeans(values, model.Timestamp(every)*second, model.Timestamp(most)*second)
		})
	})
}

// drawIrregularSeries returns a stream of values at random times, and the same values grouped by key. No value is late.
func drawIrregularSeries(rt *rapid.T, p *model.Pipeline) (model.PCollection[model.KV[string, float64]], map[string][]timedValue) {
	script := streamtest.NewStream[model.KV[string, float64]](p)
	came := map[string][]timedValue{}
	watermark := model.Timestamp(0)
	for i := range rapid.IntRange(1, 40).Draw(rt, "steps") {
		at := watermark + model.Timestamp(rapid.IntRange(0, 25).Draw(rt, "at"))*second
		if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
			watermark = at
			script.Watermark(watermark)
			continue
		}
		key := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key")
		v := float64(i * rapid.SampledFrom([]int{-1, 1}).Draw(rt, "sign"))
		script.Add(at, model.KVOf(key, v))
		came[key] = slices.DeleteFunc(came[key], func(v timedValue) bool { return v.at == at }) // of values with equal timestamps, the last wins
		came[key] = append(came[key], timedValue{at, v})
	}
	return script.End(), came
}

// wantTimes runs p and checks that c contains the result of compute for each key's values, and that no output is late.
func wantTimes(t *testing.T, rt *rapid.T, p *model.Pipeline, c model.PCollection[model.KV[string, float64]], came map[string][]timedValue, compute func([]timedValue) []timedValue) {
	all := streamtest.Capture(c)
	each := transforms.Window(transforms.Keys(c), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
	counted := streamtest.Capture(transforms.Count(each))
	streamtest.Run(t, p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
	got := map[string][]timedValue{}
	for _, e := range all.Elements() {
		got[e.Value.Key] = append(got[e.Value.Key], timedValue{e.Timestamp, e.Value.Value})
	}
	for key, values := range came {
		slices.SortFunc(got[key], func(a, b timedValue) int { return int(a.at - b.at) })
		if want := compute(values); !slices.Equal(got[key], want) {
			rt.Fatalf("%s: got %v, want %v of %v", key, got[key], want, values)
		}
	}
	if n := len(all.Elements()); len(counted.Elements()) != n {
		rt.Fatalf("of %d results, %d were on time", n, len(counted.Elements()))
	}
}
