package transforms_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleSpreadHotKeys() {
	var p model.Pipeline
	sales := transforms.Create(&p, model.KVOf("tea", 1), model.KVOf("tea", 2), model.KVOf("salt", 5))
	prices := transforms.Create(&p, model.KVOf("tea", 30), model.KVOf("salt", 4))

	spreadSales, spreadPrices := transforms.SpreadHotKeys(sales, prices)
	printAll(transforms.Join(spreadSales, spreadPrices, func(what transforms.KeyPart[string], pieces, price int) string {
		return fmt.Sprintf("%d of %s for %d", pieces, what.Key, pieces*price)
	}))
	// Unordered output:
	// 1 of tea for 30
	// 2 of tea for 60
	// 5 of salt for 20
}

// ordersForKey returns n elements with the given key and the values first, first+1, and so on.
func ordersForKey(key string, first, n int) (all []order) {
	for i := range n {
		all = append(all, buy(key, first+i))
	}
	return all
}

func TestAHotKeyIsSpreadOverTheTasks(t *testing.T) {
	const n = 2000
	var p model.Pipeline
	s, a, b := salesAndPrices(&p)
	a.Add(10*second, ordersForKey("hot", 0, n)...)
	for i := range 50 {
		a.Add(10*second, buy(fmt.Sprint(i), i))
	}
	b.Add(10*second, buy("hot", 1))
	s.End()
	as, bs := transforms.SpreadHotKeys(byMinute(a.Collection(), 0), byMinute(b.Collection(), 0))
	keyAndPart := func(kv model.KV[transforms.KeyPart[string], int]) order { return buy(kv.Key.Key, int(kv.Key.Part)) }
	lefts, rights := streamtest.Capture(transforms.Map(as, keyAndPart)), streamtest.Capture(transforms.Map(bs, keyAndPart))
	streamtest.Run(t, &p, streamtest.Parallelism(4))
	sizes := map[int]int{}
	for _, e := range lefts.Elements() {
		switch key, part := e.Value.Key, e.Value.Value; {
		case key == "hot":
			sizes[part]++
		case part != 0:
			t.Errorf("the key %s is not hot, and has a part %d", key, part)
		}
	}
	for part, size := range sizes {
		if size > n/3 {
			t.Errorf("part %d has %d of %d elements", part, size, n)
		}
	}
	if copies := len(rights.Elements()); copies != len(sizes) {
		t.Errorf("%d copies of the right element went to %d parts", copies, len(sizes))
	}
}

// Transforms that keep all elements in their windows are allowed between SpreadHotKeys and a join. Any transform is
// allowed once the original keys are restored.
func TestTransformsBetweenSpreadHotKeysAndAJoin(t *testing.T) {
	type part = model.KV[transforms.KeyPart[string], int]
	between := map[string]func(model.PCollection[part]) model.PCollection[part]{
		"Async": func(c model.PCollection[part]) model.PCollection[part] {
			return transforms.Async(c, transforms.Calls{AtOnce: 2}, func(_ context.Context, kv part) (part, error) { return kv, nil })
		},
		"LimitRate": func(c model.PCollection[part]) model.PCollection[part] {
			return transforms.LimitRate(c, 1_000_000, time.Second)
		},
		"Flatten of all partitions": func(c model.PCollection[part]) model.PCollection[part] {
			parts := transforms.Partition(c, 2, func(kv part) int { return kv.Value % 2 })
			return transforms.Flatten(parts...)
		},
		"WithTimestamps": func(c model.PCollection[part]) model.PCollection[part] {
			return transforms.WithTimestamps(c, func(part) model.Timestamp { return 200 * second })
		},
	}
	whole := func(k transforms.KeyPart[string]) string { return k.Key }
	for name, transform := range between {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			s, a, b := salesAndPrices(&p)
			a.Add(10*second, ordersForKey("hot", 0, 200)...)
			b.Add(10*second, buy("hot", 1), buy("cold", 2))
			s.End()
			as, bs := byMinute(a.Collection(), 0), byMinute(b.Collection(), 0)
			want := streamtest.Capture(joinedAs("FullJoin", as, bs, func(k string) string { return k }))
			spreadA, spreadB := transforms.SpreadHotKeys(as, bs)
			got := streamtest.Capture(joinedAs("FullJoin", transform(spreadA), spreadB, whole))

			some := transforms.Filter(spreadA, func(kv part) bool { return kv.Value > 190 })
			again := transforms.Map(some, func(kv part) order { return buy(kv.Key.Key, kv.Value) })
			few := streamtest.Capture(joinedAs("FullJoin", again, bs, func(k string) string { return k }))
			streamtest.Run(t, &p, streamtest.Parallelism(3))
			wantSameUnordered(t, "results", values(got), values(want))
			if n := len(few.Elements()); n != 10 {
				t.Errorf("the join by whole keys has %d results, want 9 pairs and one without a match", n)
			}
		})
	}
}

func values(c *streamtest.Captured[string]) (all []string) {
	for _, e := range c.Elements() {
		all = append(all, e.Value)
	}
	return all
}

// A drawnJoin is a join with random windows, for testing SpreadHotKeys.
type drawnJoin struct {
	transform string
	windows   model.WindowFn
}

func drawJoin(rt *rapid.T) drawnJoin {
	return drawnJoin{
		rapid.SampledFrom([]string{"Join", "LeftJoin", "FullJoin"}).Draw(rt, "transform"),
		drawOne(rt, "windows", []model.WindowFn{
			windowing.Fixed{Size: time.Minute}, windowing.Fixed{Size: 10 * time.Second}, windowing.Sliding{Size: 10 * time.Second, Every: 5 * time.Second},
		}),
	}
}

// joinedAs joins a and b. The name function formats a key for the results.
func joinedAs[K comparable](transform string, a, b model.PCollection[model.KV[K, int]], name func(K) string, opts ...model.Option) model.PCollection[string] {
	switch transform {
	case "LeftJoin":
		return transforms.LeftJoin(a, b, func(k K, a, b int, found bool) string { return paidOrNot(name(k), a, b, found) }, opts...)
	case "FullJoin":
		return transforms.FullJoin(a, b, func(k K, a, b int, inA, inB bool) string { return bothOrOne(name(k), a, b, inA, inB) }, opts...)
	}
	return transforms.Join(a, b, func(k K, a, b int) string { return paidOrNot(name(k), a, b, true) }, opts...)
}

// drawBursts builds a script from drawJoinSteps, in which some left elements are expanded into bursts.
func drawBursts(rt *rapid.T, p *model.Pipeline) (a, b orders) {
	s, left, right := salesAndPrices(p)
	for _, step := range drawJoinSteps(rt) {
		in, at := left, model.Timestamp(step.at)*second
		if step.right {
			in = right
		}
		switch {
		case step.advances:
			in.Watermark(at)
		case !step.right && rapid.IntRange(0, 3).Draw(rt, "burst") == 0:
			in.Add(at, ordersForKey(step.key, step.value*1000, 60)...)
		default:
			in.Add(at, buy(step.key, step.value*1000))
		}
	}
	s.End()
	return left.Collection(), right.Collection()
}

// TestSpreadHotKeysChangesNoResult compares joins with and without SpreadHotKeys, step by step.
func TestSpreadHotKeysChangesNoResult(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		join := drawJoin(rt)
		a, b := drawBursts(rt, &p)
		strategy := model.WindowingStrategy{Windows: join.windows}
		a, b = transforms.Window(a, strategy), transforms.Window(b, strategy)
		var late, lateRight model.LateData[order]
		var latePart model.LateData[model.KV[transforms.KeyPart[string], int]]

		want := streamtest.Capture(joinedAs(join.transform, a, b, func(k string) string { return k }, late.To()))
		as, bs := transforms.SpreadHotKeys(a, b, lateRight.To())
		got := streamtest.Capture(joinedAs(join.transform, as, bs, func(k transforms.KeyPart[string]) string { return k.Key }, latePart.To()))
		wantLate, gotRight := streamtest.Capture(late.Collection()), streamtest.Capture(lateRight.Collection())
		gotLeft := streamtest.Capture(transforms.Map(latePart.Collection(), func(l model.LateElement[model.KV[transforms.KeyPart[string], int]]) int { return l.Value.Value }))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.SampledFrom([]int{1, 3, 8}).Draw(rt, "parallelism")))

		wantSameUnordered(rt, "results", elementLines(got), elementLines(want))
		var dropped, wantDropped []int
		for _, e := range wantLate.Elements() {
			wantDropped = append(wantDropped, e.Value.Value.Value)
		}
		for _, e := range gotRight.Elements() {
			dropped = append(dropped, e.Value.Value.Value)
		}
		for _, e := range gotLeft.Elements() {
			dropped = append(dropped, e.Value)
		}
		wantSameUnordered(rt, "dropped", dropped, wantDropped)
	})
}

// elementLines formats the elements of c with their steps, windows and timestamps.
func elementLines(c *streamtest.Captured[string]) (lines []string) {
	for _, e := range c.Elements() {
		lines = append(lines, fmt.Sprint(joinResult(e.Step, int(e.Timestamp/second), e.Value), e.Window))
	}
	return lines
}
