package transforms_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This example computes how much each customer spent in the hour leading up to each payment.
func ExampleCombineOver() {
	var p model.Pipeline
	payments := streamtest.NewStream[model.KV[string, int]](&p).
		Add(50*60*second, model.KVOf("ann", 30)).
		Add(0, model.KVOf("ann", 10)).
		Add(70*60*second, model.KVOf("ann", 5)).
		End()

	spent := transforms.CombineOver(payments, transforms.Preceding{Time: time.Hour}, transforms.Sum)
	transforms.Print(spent)
	runExample(&p)
	// Output:
	// ann: {10 10}
	// ann: {30 40}
	// ann: {5 35}
}

// Totals reset at midnight in New York.
func ExampleCombineOver_sinceMidnight() {
	newYork, err := time.LoadLocation("America/New_York")
	if err != nil {
		fmt.Println(err)
		return
	}
	at := func(day, hour int) model.Timestamp {
		return model.TimestampOf(time.Date(2024, time.March, day, hour, 0, 0, 0, newYork))
	}
	var p model.Pipeline
	sales := streamtest.NewStream[model.KV[string, int]](&p).
		Add(at(9, 9), model.KVOf("tea", 3)).
		Add(at(9, 23), model.KVOf("tea", 4)).
		Add(at(10, 0), model.KVOf("tea", 1)).
		Add(at(10, 23), model.KVOf("tea", 2)).
		End()

	transforms.Print(transforms.CombineOver(sales, transforms.Preceding{Window: windowing.Days{Zone: newYork}}, transforms.Sum))
	runExample(&p)
	// Output:
	// tea: {3 3}
	// tea: {4 7}
	// tea: {1 1}
	// tea: {2 3}
}

// A late payment gets its own result and corrects the result of the next payment. The result of a much later payment is
// unchanged.
func TestALateElementCorrectsLaterResults(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	s := orderScript(&p).
		Add(10*second, buy("tea", 1)).
		Add(30*second, buy("tea", 2)).
		Add(90*second, buy("tea", 4)).
		Watermark(100*second).
		Add(20*second, buy("tea", 10)). // of the earlier results, updates only the one at 30 s
		Add(35*second, buy("salt", 7)).
		Watermark(160*second).
		Add(99*second, buy("tea", 100)). // 61 s late
		End()
	over := transforms.CombineOver(s, transforms.Preceding{Time: time.Minute, Lateness: 80 * time.Second}, transforms.Sum, late.To())
	results := streamtest.Capture(transforms.Map(transforms.Changes(over), func(c transforms.Change[model.KV[string, transforms.Pair[int, int]]]) string {
		return fmt.Sprintf("%v %v %v", c.Kind, c.Old, c.New)
	}))
	var log []string
	streamtest.Replay(t, &p, func(testing.TB) {
		log = nil
		for _, e := range results.Elements() {
			log = append(log, fmt.Sprintf("%d s: %s", e.Timestamp/second, e.Value))
		}
	})
	wantChanges(t, log,
		"10 s: insert : {0 0} tea: {1 1}",
		"30 s: insert : {0 0} tea: {2 3}",
		"90 s: insert : {0 0} tea: {4 6}", // includes the value at 30 s, exactly a minute earlier
		"30 s: update tea: {2 3} tea: {2 13}",
		"20 s: insert : {0 0} tea: {10 11}",
		"35 s: insert : {0 0} salt: {7 7}",
		"99 s: insert : {0 0} tea: {100 104}")
}

func TestAnElementThatIsTooLateForCombineOver(t *testing.T) {
	for _, lateness := range []time.Duration{0, 10 * time.Second} {
		var p model.Pipeline
		var late model.LateData[order]
		s := orderScript(&p).Add(40*second, buy("tea", 1)).Watermark(60*second).Add(49*second, buy("tea", 2)).End()
		over := transforms.CombineOver(s, transforms.Preceding{Time: time.Minute, Lateness: lateness}, transforms.Sum, late.To())
		sums := streamtest.Capture(asLines(over))
		dropped := streamtest.CaptureDropped(late.Collection())
		streamtest.Replay(t, &p, func(t testing.TB) {
			sums.Want(t, "tea: {1 1}")
			dropped.WantDropped(t, streamtest.TooLate(buy("tea", 2)))
		})
	}
}

// The maximum sum per key stays correct downstream of a CombineOver that emits corrections.
func TestCombineOverIsFollowedByATable(t *testing.T) {
	var p model.Pipeline
	s := orderScript(&p).Add(10*second, buy("tea", 5)).Add(20*second, buy("tea", -3)).Watermark(30*second).Add(0, buy("tea", -1)).End()
	over := transforms.CombineOver(s, transforms.Preceding{Time: time.Minute, Lateness: time.Minute}, transforms.Sum)
	sums := transforms.Map(over, func(kv model.KV[string, transforms.Pair[int, int]]) order { return buy(kv.Key, kv.Value.B) })
	highest := transforms.CombinePerKey(sums, transforms.Max)
	wantChanges(t, changesOf(t, &p, highest), "insert : 0 tea: 5; ", "update tea: 5 tea: 4; ")
}

// An overCase is a combiner paired with a naive reference implementation.
type overCase struct {
	name string
	over func(c orders, by transforms.Preceding) model.PCollection[string]
	of   func(values []int) any
}

func overCaseOf[A, O any](name string, by func() model.Combiner[int, A, O], of func([]int) any) overCase {
	return overCase{name, func(c orders, over transforms.Preceding) model.PCollection[string] {
		return transforms.Map(transforms.CombineOver(c, over, by), func(kv model.KV[string, transforms.Pair[int, O]]) string {
			return fmt.Sprint(kv.Key, " ", kv.Value.A, ": ", kv.Value.B)
		})
	}, of}
}

var overCases = []overCase{
	overCaseOf("sum", transforms.Sum[int], func(vs []int) any { return totalOf(vs) }),
	overCaseOf("mean", transforms.Mean[int], func(vs []int) any { return float64(totalOf(vs)) / float64(len(vs)) }),
	{"sum of floats", func(c orders, over transforms.Preceding) model.PCollection[string] {
		floats := transforms.Map(c, func(o order) model.KV[string, float64] { return model.KVOf(o.Key, float64(o.Value)) })
		return transforms.Map(transforms.CombineOver(floats, over, transforms.Sum), func(kv model.KV[string, transforms.Pair[float64, float64]]) string {
			return fmt.Sprint(kv.Key, " ", kv.Value.A, ": ", kv.Value.B)
		})
	}, func(vs []int) any { return float64(totalOf(vs)) }},
	overCaseOf("sum of a field", transforms.Field(func(n int) float64 { return float64(n) }, transforms.Sum[float64]), func(vs []int) any { return float64(totalOf(vs)) }),
	overCaseOf("max", transforms.Max[int], func(vs []int) any { return slices.Max(vs) }),
	overCaseOf("top", transforms.Top(3, cmp.Compare[int]), func(vs []int) any {
		slices.Sort(vs)
		slices.Reverse(vs)
		return vs[:min(len(vs), 3)]
	}),
}

func totalOf(vs []int) (sum int) {
	for _, v := range vs {
		sum += v
	}
	return sum
}

// For any order and lateness, the unretracted results equal those of a loop over all elements.
func TestCombineOverWithRandomScripts(t *testing.T) {
	type element struct {
		at  model.Timestamp
		key string
		n   int
	}
	rapid.Check(t, func(rt *rapid.T) {
		over := transforms.Preceding{Lateness: time.Duration(rapid.SampledFrom([]int{0, 15, 60}).Draw(rt, "lateness")) * time.Second}
		size := rapid.IntRange(1, 40).Draw(rt, "size")
		counts := func(then, at model.Timestamp) bool { return then <= at && then >= at-model.Timestamp(size)*second }
		if rapid.Bool().Draw(rt, "windows") {
			over.Window = windowing.Fixed{Size: time.Duration(size) * time.Second}
			counts = func(then, at model.Timestamp) bool {
				return then <= at && then/second/model.Timestamp(size) == at/second/model.Timestamp(size)
			}
		} else {
			over.Time = time.Duration(size) * time.Second
		}
		var p model.Pipeline
		script := orderScript(&p)
		var came []element
		watermark := model.Timestamp(0)
		for i := range rapid.IntRange(1, 50).Draw(rt, "steps") {
			at := max(0, watermark+model.Timestamp(rapid.IntRange(-30, 30).Draw(rt, "at"))*second)
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
				continue
			}
			e := element{at, rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key"), i * 7 % 11}
			script.Add(at, buy(e.key, e.n))
			if at.Add(over.Lateness) >= watermark {
				came = append(came, e)
			}
		}
		c := drawOne(rt, "combiner", overCases)
		results := streamtest.Capture(c.over(script.End(), over))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		left, want := map[string]int{}, map[string]int{}
		for _, e := range results.Elements() {
			line := fmt.Sprint(e.Timestamp/second, " s ", e.Value)
			if e.Pane.Retraction {
				left[line]--
			} else {
				left[line]++
			}
			if left[line] < 0 {
				rt.Fatalf("%s was retracted but never emitted", line)
			}
		}
		maps.DeleteFunc(left, func(_ string, n int) bool { return n == 0 })
		for _, e := range came {
			var values []int
			for _, other := range came {
				if other.key == e.key && counts(other.at, e.at) {
					values = append(values, other.n)
				}
			}
			want[fmt.Sprint(e.at/second, " s ", e.key, " ", e.n, ": ", c.of(values))]++
		}
		if !maps.Equal(left, want) {
			rt.Fatalf("%s over %+v:\ngot  %v\nwant %v", c.name, over, left, want)
		}
	})
}
