package sketches_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/transforms"
)

func ExampleQuantiles() {
	var p model.Pipeline
	var millis []int
	for i := range 1000 {
		millis = append(millis, i+1)
	}
	quantiles := transforms.CombineGlobally(transforms.CreateList(&p, millis), sketches.Quantiles[int](0.01, 0.5, 0.99))
	transforms.ForEach(quantiles, func(q []float64) { fmt.Printf("half in %.0f ms, and 99 %% in %.0f ms\n", q[0], q[1]) })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Output: half in 498 ms, and 99 % in 983 ms
}

func ExampleCountDistinct() {
	var p model.Pipeline
	visitors := transforms.Create(&p, "ann", "bob", "ann", "ann")
	transforms.ForEach(transforms.CombineGlobally(visitors, sketches.CountDistinct), func(n int64) { fmt.Println(n) })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Output: 2
}

// combineWithRoundTrip adds values to several accumulators, encodes and decodes them, and returns the merged result.
func combineWithRoundTrip[V, A, O any](t *testing.T, by model.Combiner[V, A, O], values []V) O {
	t.Helper()
	c, err := coder.For[A]()
	if err != nil {
		t.Fatal(err)
	}
	parts := make([]A, 7)
	for i := range parts {
		parts[i] = by.New()
	}
	for i, v := range values {
		parts[i%6] = by.Add(parts[i%6], v) // the last accumulator stays empty
	}
	all := by.New()
	for _, a := range parts {
		b, err := c.Append(nil, &a)
		if err != nil {
			t.Fatal(err)
		}
		var stored A
		rest, err := c.Decode(b, &stored)
		if err != nil || len(rest) > 0 {
			t.Fatalf("%v, and %d bytes are left", err, len(rest))
		}
		all = by.Merge(all, stored)
	}
	if first := by.Result(all); fmt.Sprint(first) != fmt.Sprint(by.Result(all)) {
		t.Errorf("Result returned %v, and then %v", first, by.Result(all))
	}
	return by.Result(all)
}

func TestDistinctIsClose(t *testing.T) {
	for _, n := range []int{0, 1, 10, 1000, 100_000, 1_000_000} {
		numbers, texts := make([]int, n), make([]string, n)
		for i := range n {
			numbers[i], texts[i] = i, fmt.Sprint("user ", i)
		}
		for what, got := range map[string]int64{"numbers": combineWithRoundTrip(t, sketches.CountDistinct[int](), numbers), "texts": combineWithRoundTrip(t, sketches.CountDistinct[string](), texts)} {
			if off := math.Abs(float64(got) - float64(n)); off > 0.03*float64(n) {
				t.Errorf("%d distinct %s were counted as %d", n, what, got)
			}
		}
	}
}

// A high quantile reflects a single outlier even if there are very few values.
func TestQuantilesOfFewValues(t *testing.T) {
	for _, c := range []struct {
		values   []float64
		p50, p99 float64
	}{{[]float64{100}, 100, 100}, {[]float64{300, 100}, 100, 300}, {[]float64{100, 500, 300}, 300, 500}, {[]float64{1, 2, 3, 4}, 2, 4}} {
		got := combineWithRoundTrip(t, sketches.Quantiles[float64](0.001, 0.5, 0.99)(), c.values)
		if math.Abs(got[0]/c.p50-1) > 0.002 || math.Abs(got[1]/c.p99-1) > 0.002 {
			t.Errorf("%v: the quantiles are %v, want %v and %v", c.values, got, c.p50, c.p99)
		}
	}
	hundred := make([]float64, 100)
	for i := range hundred {
		hundred[i] = float64(i + 1)
	}
	if got := combineWithRoundTrip(t, sketches.Quantiles[float64](0.001, 0.99)(), hundred); math.Round(got[0]) != 99 {
		t.Errorf("of 1 to 100, the quantile 0.99 is %v, want 99", got[0])
	}
}

func TestQuantilesAreClose(t *testing.T) {
	var rng *rand.Rand
	asked := []float64{0, 0.01, 0.5, 0.9, 0.999, 1}
	for name, draw := range map[string]func() float64{
		"normal":      func() float64 { return 1000 + 100*rng.NormFloat64() },
		"exponential": func() float64 { return rng.ExpFloat64() },
		"signed":      func() float64 { return rng.NormFloat64() },
		"constant":    func() float64 { return 7 },
	} {
		rng = rand.New(rand.NewPCG(1, 2))
		values := make([]float64, 50_001) // so that the ranks are whole numbers
		for i := range values {
			values[i] = draw()
		}
		got := combineWithRoundTrip(t, sketches.Quantiles[float64](0.01, asked...)(), values)
		slices.SortFunc(values, cmp.Compare)
		for i, q := range asked {
			want := values[int(q*float64(len(values)-1))]
			if math.Abs(got[i]-want) > 0.0101*math.Abs(want) {
				t.Errorf("%s: the quantile %v is %v, want %v", name, q, got[i], want)
			}
		}
	}
}

func TestMistakes(t *testing.T) {
	var p model.Pipeline
	numbers := transforms.Create(&p, 1.5)
	transforms.CombineGlobally(numbers, sketches.Quantiles[float64](1, 0.5))
	transforms.CombineGlobally(numbers, sketches.Quantiles[float64](0.01))
	transforms.CombineGlobally(numbers, sketches.Quantiles[float64](0.01, 99))
	err := p.Err()
	for _, want := range []string{"the accuracy is 1;", "no quantiles given", "write 0.99 for the 99th percentile"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestUnorderedValueFailsTheJob(t *testing.T) {
	var p model.Pipeline
	transforms.ForEach(transforms.CombineGlobally(transforms.Create(&p, 1, math.NaN()), sketches.Quantiles[float64](0.01, 0.5)), func([]float64) {})
	if err := direct.Run(t.Context(), &p); err == nil || !strings.Contains(err.Error(), "cannot add the value NaN") {
		t.Errorf("got %v", err)
	}
}
