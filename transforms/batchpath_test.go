package transforms_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	trialNumbers = model.PCollection[int]
	trialPair    = model.KV[int, int]
)

func (x *batchTrial) numbers() trialNumbers { return transforms.Read(&x.Pipeline, trialSource{x}) }

func writeTrial[T any](x *batchTrial, c model.PCollection[T]) {
	transforms.Write(c, trialSink[T]{x: x})
}

var trialSeconds = model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}

// trialSums groups the numbers by remainder and computes an order-dependent sum.
func trialSums(c trialNumbers, keys int, s model.WindowingStrategy) model.PCollection[trialPair] {
	keyed := transforms.KeyBy(transforms.Window(c, s), func(i int) int { return i % keys })
	return transforms.Reduce(keyed, func(a, b int) int { return 3*a + b })
}

// trialSides returns two join inputs, keyed by remainder. The left input lacks some keys, and key 0 produces hundreds
// of pairs.
func trialSides(c trialNumbers, s model.WindowingStrategy) (left, right model.PCollection[trialPair]) {
	c = transforms.Window(c, s)
	left = transforms.KeyBy(transforms.Filter(c, func(i int) bool { return i%3 == 0 }), func(i int) int { return max(0, i%400-60) })
	return left, transforms.KeyBy(c, func(i int) int { return max(0, i%500-10) })
}

// trialJoin emits one number per joined pair, whose digits encode the key and both values.
func trialJoin(c trialNumbers, s model.WindowingStrategy) trialNumbers {
	left, right := trialSides(c, s)
	return transforms.Join(left, right, func(k, a, b int) int { return (k*10_000+a)*10_000 + b })
}

func trialThirds(i, out *int) bool {
	*out = *i / 3
	return *i%3 == 0
}

var batchScenarios = map[string]struct {
	build func(x *batchTrial, c trialNumbers)
	// n is the number of input elements. The default is 5000.
	n int
	// reads and writes are set if the source or the sink is called per element, although it supports batches.
	reads, writes bool
	anyOrder      bool
}{
	"straight into the sink": {build: func(x *batchTrial, c trialNumbers) { writeTrial(x, c) }},
	"filters and maps": {build: func(x *batchTrial, c trialNumbers) {
		some := transforms.Filter(c, func(i int) bool { return i%7 != 0 && i/400 != 3 }) // some batches are dropped entirely
		writeTrial(x, transforms.Map(transforms.FilterMap(some, trialThirds), func(i int) int { return -i }))
	}},
	"TryMap, FlatMap and Do": {build: func(x *batchTrial, c trialNumbers) {
		some := transforms.TryMap(c, func(_ context.Context, i int) (int, error) {
			if i%7 == 0 {
				return 0, transforms.ErrSkip
			}
			return i, nil
		})
		repeated := transforms.FlatMap(some, func(i int) iter.Seq[int] { // some elements fill several batches
			return slices.Values(slices.Repeat([]int{i}, []int{0, 1, 2, 300}[i%3+1/(1+i%1000)]))
		})
		writeTrial(x, transforms.Do(repeated, func(_ context.Context, e model.Element[int], out transforms.Output[string]) error {
			out.EmitAt(e.Timestamp+model.Timestamp(e.Value), fmt.Sprint(e.Value))
			return nil
		}))
	}},
	"dead letters": {anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		var bad transforms.DeadLetters[int]
		writeTrial(x, transforms.TryMap(c, func(_ context.Context, i int) (int, error) { return 1000 / (i % 50), nil }, bad.To()))
		writeTrial(x, bad.Collection())
	}},
	"a FlatMap that reuses the memory of its results": {writes: true, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, transforms.FlatMap(c, func(i int) iter.Seq[[]int] {
			return func(yield func([]int) bool) {
				for one := []int{i}; one[0] < i+3 && yield(one); one[0]++ {
				}
			}
		}))
	}},
	"a Do in overlapping windows": {reads: true, writes: true, build: func(x *batchTrial, c trialNumbers) {
		windows := transforms.Window(c, model.WindowingStrategy{Windows: windowing.Sliding{Size: 2 * time.Second, Every: time.Second}})
		writeTrial(x, transforms.MapElement(windows, func(e model.Element[int]) int64 { return int64(e.Window.End) }))
	}},
	"Flatten of branches": {anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, transforms.Flatten(c, transforms.FilterMap(c, trialThirds), transforms.Map(c, func(i int) int { return -i })))
	}},
	"each transform upstream of a per-element transform": {writes: true, anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		all := transforms.Flatten(transforms.Filter(c, func(i int) bool { return i%2 == 0 }), transforms.FilterMap(c, trialThirds), transforms.Map(c, func(i int) int { return -i }))
		writeTrial(x, transforms.Window(all, model.WindowingStrategy{Windows: windowing.Global{}}))
	}},
	"one branch without batch support": {reads: true, writes: true, build: func(x *batchTrial, c trialNumbers) {
		transforms.ForEach(c, func(int) {})
		writeTrial(x, c)
	}},
	"a sink after deferred window assignment": {reads: true, writes: true, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, transforms.Window(c, trialSeconds))
	}},
	"fixed windows that drop late elements": {build: func(x *batchTrial, c trialNumbers) { writeTrial(x, trialSums(c, 301, trialSeconds)) }},
	"late panes": {writes: true, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, trialSums(c, 301, model.WindowingStrategy{Windows: trialSeconds.Windows, Lateness: time.Second, Panes: model.Accumulating}))
	}},
	"windows with gaps": {build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, trialSums(c, 301, model.WindowingStrategy{Windows: windowing.Sliding{Size: 70 * time.Millisecond, Every: 100 * time.Millisecond}}))
	}},
	"more keys than combiner lifting buffers": {n: 70_000, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, transforms.Filter(trialSums(c, 66_000, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}), func(kv trialPair) bool { return kv.Key%50 == 0 }))
	}},
	"a join that drops late elements": {anyOrder: true, build: func(x *batchTrial, c trialNumbers) { writeTrial(x, trialJoin(c, trialSeconds)) }},
	"a join in windows that overlap, or have gaps": {anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		for _, every := range []time.Duration{300 * time.Millisecond, 700 * time.Millisecond} {
			writeTrial(x, trialJoin(c, model.WindowingStrategy{Windows: windowing.Sliding{Size: 600 * time.Millisecond, Every: every}}))
		}
	}},
	"sessions, which have no slices": {writes: true, build: func(x *batchTrial, c trialNumbers) {
		writeTrial(x, trialSums(c, 301, model.WindowingStrategy{Windows: windowing.Sessions{Gap: 400 * time.Millisecond}}))
	}},
	"a global combine, and a global count": {anyOrder: true, writes: true, build: func(x *batchTrial, c trialNumbers) {
		windows := transforms.Window(c, trialSeconds)
		writeTrial(x, transforms.CombineGlobally(windows, func() model.Combiner[int, int, int] { return trialResults{func(int) {}} }))
		writeTrial(x, transforms.Map(transforms.CombineGlobally(windows, transforms.Counting), func(n int64) int { return int(n) }))
	}},
	"JoinWithin": {writes: true, anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		keyed := transforms.KeyBy(c, func(i int) string { return fmt.Sprint(i % 100) })
		writeTrial(x, transforms.JoinWithin(keyed, keyed, transforms.Within{After: 250 * time.Millisecond}, func(_ string, a, b int) int { return a*10_000 + b }))
	}},
	"GroupByKey of combined results": {writes: true, build: func(x *batchTrial, c trialNumbers) {
		groups := transforms.GroupByKey(transforms.Map(trialSums(c, 301, trialSeconds), func(kv trialPair) trialPair { return model.KVOf(kv.Key%7, kv.Value*1000+kv.Key) }))
		writeTrial(x, transforms.Map(groups, func(kv model.KV[int, iter.Seq[int]]) []int { return slices.Collect(kv.Value) }))
	}},
	"a CoGroup that reuses the memory of its results": {writes: true, anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		left, right := trialSides(c, trialSeconds)
		writeTrial(x, transforms.CoGroup(left, right, func(_ int, _, bs []int, emit func([]int)) {
			one := make([]int, 1)
			for _, one[0] = range bs {
				emit(one)
			}
		}))
	}},
	"sliding counts, and the top of each window": {anyOrder: true, build: func(x *batchTrial, c trialNumbers) {
		windows := transforms.Window(c, model.WindowingStrategy{Windows: windowing.Sliding{Size: time.Second, Every: 200 * time.Millisecond}})
		counts := transforms.Count(transforms.Map(windows, func(i int) int { return i * i % 1009 }))
		writeTrial(x, counts)
		writeTrial(x, transforms.CombineGlobally(counts, transforms.Top(3, func(a, b model.KV[int, int64]) int {
			return cmp.Or(cmp.Compare(a.Value, b.Value), cmp.Compare(a.Key, b.Key))
		})))
	}},
}

func TestBatchesMatchSingleCalls(t *testing.T) {
	for name, s := range batchScenarios {
		t.Run(name, func(t *testing.T) {
			result := func(inRuns bool) (*batchTrial, []any) {
				x := &batchTrial{inRuns: inRuns, n: cmp.Or(s.n, 5000)}
				s.build(x, x.numbers())
				report, err := x.run(t)
				if err != nil {
					t.Fatal(err)
				}
				if s.anyOrder {
					slices.Sort(x.written)
				}
				return x, []any{report.Sources[0].Elements, report.Groupings, report.Sinks, report.Windowless}
			}
			single, wantCounts := result(false)
			runs, counts := result(true)
			if len(single.written) == 0 || !slices.Equal(single.written, runs.written) {
				t.Errorf("sink input differs (-single +batched):\n%.2000s", gocmp.Diff(single.written, runs.written))
			}
			if diff := gocmp.Diff(wantCounts, counts); diff != "" {
				t.Errorf("the reports differ (-single +batched):\n%s", diff)
			}
			if (runs.fills == 0) != s.reads || (runs.runsWritten == 0) != s.writes {
				t.Errorf("Fill was called %d times, and WriteAll %d times", runs.fills, runs.runsWritten)
			}
		})
	}
}

// If the batch path hashed a key differently from the single-element path, that key would have two results.
func TestBatchesHashIntegersLikeSingleCalls(t *testing.T) {
	x := &batchTrial{inRuns: true, n: 500}
	negative := func(i int) int { return -(i % 5) }
	singly := transforms.Map(transforms.Partition(x.numbers(), 1, func(int) int { return 0 })[0], negative)
	writeTrial(x, transforms.Count(transforms.Flatten(transforms.Map(x.numbers(), negative), singly)))
	if _, err := x.run(t); err != nil || x.fills == 0 || len(x.written) != 5 {
		t.Errorf("got %v, after %d calls of Fill: %v", err, x.fills, x.written)
	}
}

var errInBatch = errors.New("this one is bad")

// trialResults is a combiner that keeps the last value, and checks it when the window fires.
type trialResults struct{ check func(int) }

func (trialResults) New() int           { return 0 }
func (trialResults) Add(_, v int) int   { return v }
func (trialResults) Merge(_, b int) int { return b }
func (r trialResults) Result(a int) int { r.check(a); return a }

// checkedSlices are one-millisecond windows. When an upstream task requests the slice for a timestamp, they call check
// with the number that has that timestamp.
type checkedSlices struct {
	windowing.Fixed
	check func(int)
}

func (w checkedSlices) Slice(t model.Timestamp) model.Window {
	for i := range 500 {
		if trialTime(i) == t {
			w.check(i)
		}
	}
	return w.Fixed.Slice(t)
}

func sliceChecked(c trialNumbers, check func(int)) trialNumbers {
	return transforms.Window(c, model.WindowingStrategy{Windows: checkedSlices{windowing.Fixed{Size: time.Millisecond}, check}})
}

// groupSingly groups c and adds a second consumer without batch support, which forces element-by-element processing.
func groupSingly(c model.PCollection[trialPair]) {
	transforms.GroupByKey(c)
	transforms.ForEach(c, func(trialPair) {})
}

// failingBatchPipelines contains pipelines that call check with each number. The check function panics on one of the numbers.
var failingBatchPipelines = map[string]func(x *batchTrial, c trialNumbers, check func(int)){
	"Map": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.Map(c, func(i int) int { check(i); return i }))
	},
	"Filter": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.Filter(c, func(i int) bool { check(i); return i%2 == 0 }))
	},
	"FilterMap": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.FilterMap(c, func(i, out *int) bool { check(*i); return trialThirds(i, out) }))
	},
	"TryMap": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.TryMap(c, func(_ context.Context, i int) (_ int, err error) {
			defer func() { err, _ = recover().(error) }()
			check(i)
			return i, nil
		}))
	},
	"a Map downstream of a FlatMap": func(x *batchTrial, c trialNumbers, check func(int)) {
		thrice := transforms.FlatMap(c, func(i int) iter.Seq[int] { return slices.Values([]int{i, i, i}) })
		writeTrial(x, transforms.Map(thrice, func(i int) int { check(i); return i }))
	},
	"a Do that has emitted a full batch": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.Do(c, func(_ context.Context, e model.Element[int], out transforms.Output[int]) error {
			for range 1 + 128/(1+e.Value%200) {
				out.Emit(-1)
			}
			check(e.Value)
			return nil
		}))
	},
	"KeyBy in windows": func(x *batchTrial, c trialNumbers, check func(int)) {
		transforms.KeyBy(transforms.Window(c, trialSeconds), func(i int) int { check(i); return i })
	},
	"a per-element transform downstream of a batch": func(x *batchTrial, c trialNumbers, check func(int)) {
		transforms.ForEach(transforms.Map(c, func(i int) int { return i }), check)
	},
	"Reduce": func(x *batchTrial, c trialNumbers, check func(int)) {
		transforms.Reduce(transforms.KeyBy(c, func(int) int { return 7 }), func(a, b int) int { check(a); check(b); return b })
	},
	"a global combine": func(x *batchTrial, c trialNumbers, check func(int)) {
		transforms.CombineGlobally(c, transforms.Top(1, func(a, b int) int { check(a); return cmp.Compare(a, b) }))
	},
	"the result of a combiner": func(x *batchTrial, c trialNumbers, check func(int)) {
		writeTrial(x, transforms.CombinePerKey(transforms.KeyBy(c, func(i int) int { return i }), func() model.Combiner[int, int, int] { return trialResults{check} }))
	},
	"a join function after earlier results were emitted": func(x *batchTrial, c trialNumbers, check func(int)) {
		keyed := transforms.KeyBy(c, func(i int) int { return i })
		writeTrial(x, transforms.Join(keyed, transforms.Flatten(keyed, keyed, keyed), func(k, _, _ int) int { check(k); return k }))
	},
	"a sink downstream of a join": func(x *batchTrial, c trialNumbers, check func(int)) {
		x.put = func(v any) error { check(v.(int)); return nil }
		keyed := transforms.KeyBy(c, func(i int) int { return i })
		writeTrial(x, transforms.Join(keyed, keyed, func(k, _, _ int) int { return k }))
	},
	"a per-element shuffle after a Map": func(x *batchTrial, c trialNumbers, check func(int)) {
		groupSingly(transforms.KeyBy(sliceChecked(c, check), func(i int) int { return i }))
	},
	"a per-element shuffle after a FilterMap": func(x *batchTrial, c trialNumbers, check func(int)) {
		groupSingly(transforms.FilterMap(sliceChecked(c, check), func(i *int, out *trialPair) bool { out.Key = -*i; return *i%10 != 3 }))
	},
	"a per-element shuffle after a Filter": func(x *batchTrial, c trialNumbers, check func(int)) {
		keyed := transforms.KeyBy(sliceChecked(c, check), func(i int) int { return i })
		groupSingly(transforms.Filter(keyed, func(kv trialPair) bool { return kv.Key%10 != 3 }))
	},
	"a sink downstream of a window firing": func(x *batchTrial, c trialNumbers, check func(int)) {
		x.put = func(v any) error { check(v.(trialPair).Key); return nil }
		writeTrial(x, trialSums(c, 1000, model.WindowingStrategy{Windows: windowing.Global{}}))
	},
	"a sink that panics": func(x *batchTrial, c trialNumbers, check func(int)) {
		x.put = func(v any) error { check(v.(int)); return nil }
		writeTrial(x, c)
	},
	"a sink that returns an error": func(x *batchTrial, c trialNumbers, check func(int)) {
		x.put = func(v any) (err error) {
			defer func() { err, _ = recover().(error) }()
			check(v.(int))
			return nil
		}
		writeTrial(x, c)
	},
}

func TestFailureInABatchNamesItsElement(t *testing.T) {
	for name, build := range failingBatchPipelines {
		t.Run(name, func(t *testing.T) {
			for _, bad := range []int{1, 65, 127, 128, 200, 499} {
				failure := func(inRuns bool) model.UserError {
					x := &batchTrial{inRuns: inRuns, n: 500}
					c := transforms.Filter(x.numbers(), func(i int) bool { return i != 50 }) // so that an element's index differs from its value
					build(x, c, func(i int) {
						if i == bad {
							panic(errInBatch)
						}
					})
					_, err := x.run(t)
					e, ok := errors.AsType[*model.UserError](err)
					if !ok || !errors.Is(err, errInBatch) || inRuns == (x.fills == 0) {
						t.Fatalf("at %d, after %d calls of Fill: got %v", bad, x.fills, err)
					}
					e.Stack = ""
					return *e
				}
				want, got := failure(false), failure(true)
				if got.Error() != want.Error() || got.Timestamp != want.Timestamp || !strings.HasSuffix(cmp.Or(got.Element, got.Key), fmt.Sprint(bad)) && got.Key != fmt.Sprint(bad) {
					t.Errorf("at %d: got\n%v\nwant\n%v", bad, &got, &want)
				}
			}
		})
	}
}

func TestBatchWriterWithoutAPositionBlamesNoElement(t *testing.T) {
	x := &batchTrial{inRuns: true, n: 500}
	x.put = func(v any) error {
		if v == 200 {
			return errInBatch
		}
		return nil
	}
	transforms.Write(x.numbers(), trialSink[int]{x: x, bulk: true})
	_, err := x.run(t)
	if e, ok := errors.AsType[*model.UserError](err); !ok || e.Transform != "Write" || e.Element != "" || e.Err != errInBatch {
		t.Errorf("got %v", err)
	}
}

func TestAFillerThatFails(t *testing.T) {
	for name, c := range map[string]struct {
		full    func(n int) (int, error) // the result of the first Fill call with capacity for a full batch
		says    string
		written int // the number of elements from that Fill call that reach the sink
	}{
		"an error after some elements": {func(int) (int, error) { return 5, errInBatch }, "Read: reading all: this one is bad", 5},
		"a panic":                      {func(int) (int, error) { panic(errInBatch) }, "Read: panic: this one is bad", 0},
		"too many elements":            {func(n int) (int, error) { return n + 1, nil }, "space for 128 elements but returned 129", 0},
		"a negative count":             {func(int) (int, error) { return -1, nil }, "but returned -1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			x := &batchTrial{inRuns: true, n: 500}
			before := 0
			x.fill = func(next, n int) (int, error) {
				if n == 128 {
					return c.full(n)
				}
				before = next
				return n, nil
			}
			writeTrial(x, x.numbers())
			if _, err := x.run(t); err == nil || !strings.Contains(err.Error(), c.says) || len(x.written) != before+c.written {
				t.Errorf("%d elements were written, and then: %v", len(x.written), err)
			}
		})
	}
}

func TestPlainReaderMayReuseItsElementAfterEmit(t *testing.T) {
	x := &batchTrial{n: 300}
	var steps []string
	first := transforms.Map(x.numbers(), func(i int) int { steps = append(steps, "first"); return i })
	writeTrial(x, transforms.Map(first, func(i int) int { steps = append(steps, "second"); return i }))
	if _, err := x.run(t); err != nil || !slices.Equal(steps, slices.Repeat([]string{"first", "second"}, 300)) {
		t.Errorf("got %v, after %.100s", err, fmt.Sprint(steps))
	}
}

func TestAWrapperSeesEachElementOfAFiller(t *testing.T) {
	x := &batchTrial{inRuns: true, n: 300}
	timed := source.WithEventTime(trialSource{x}, func(int) model.Timestamp { return 42 }, source.Monotonic())
	writeTrial(x, transforms.Read(&x.Pipeline, timed))
	if _, err := x.run(t); err != nil || len(x.written) != 300 || !strings.HasPrefix(x.written[299], "299 at 42 ") {
		t.Errorf("got %v, and %.200s", err, fmt.Sprint(x.written))
	}
}

// The first 500 numbers have no event time, so they are buffered until an element with one arrives. After that, every
// 17th number has no event time.
func TestBatchesGetTheSameEventTimesAsSingleElements(t *testing.T) {
	at := func(i int) model.Timestamp {
		if i < 500 || i%17 == 0 {
			return model.NoTimestamp
		}
		return trialTime(i)
	}
	var written [2][]string
	for i, inRuns := range []bool{false, true} {
		x := &batchTrial{inRuns: inRuns, n: 5000}
		timed := source.WithEventTime(trialSource{x}, at, source.BoundedOutOfOrderness(300*time.Millisecond))
		writeTrial(x, trialSums(transforms.Read(&x.Pipeline, timed), 301, trialSeconds))
		if _, err := x.run(t); err != nil || len(x.written) == 0 || inRuns != (x.fills > 0) {
			t.Fatalf("batched: %v; %d Fill calls produced %d results and error %v", inRuns, x.fills, len(x.written), err)
		}
		written[i] = x.written
	}
	if diff := gocmp.Diff(written[0], written[1]); diff != "" {
		t.Errorf("single elements (-) and batches (+) differ:\n%.2000s", diff)
	}
}

func TestElementOfAFillerIsQuarantined(t *testing.T) {
	check := func(i int) int {
		if i == 200 {
			panic(errInBatch)
		}
		return i
	}
	for name, read := range map[string]func(*batchTrial) trialNumbers{
		"Map": func(x *batchTrial) trialNumbers { return transforms.Map(x.numbers(), check) },
		"TryMap": func(x *batchTrial) trialNumbers {
			return transforms.TryMap(x.numbers(), func(_ context.Context, i int) (int, error) { return check(i), nil })
		},
		"event time": func(x *batchTrial) trialNumbers {
			at := func(i int) model.Timestamp { return trialTime(check(i)) }
			return transforms.Read(&x.Pipeline, source.WithEventTime(trialSource{x}, at, source.AtEnd()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := &batchTrial{inRuns: true, n: 500}
			writeTrial(x, transforms.CombineGlobally(read(x), transforms.Sum[int]))
			report, err := direct.Runner{
				Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: t.TempDir()}, Restart: restart.FixedDelay{Attempts: 3}, QuarantineAfter: 1,
				Logger: slog.New(slog.DiscardHandler),
			}.Run(t.Context(), &x.Pipeline)
			if want := fmt.Sprint(499*500/2-200, " at "); err != nil || report.SetAside != 1 || len(x.written) != 1 || !strings.HasPrefix(x.written[0], want) {
				t.Errorf("got %v, %d quarantined, and %v", err, report.SetAside, x.written)
			}
			if x.fills == 0 {
				t.Error("quarantine disabled batches")
			}
		})
	}
}

// A join emits the same results whether it fires in batches or, because a downstream transform lacks batch support, one
// element at a time.
func TestJoinFiresTheSameInBatchesAndSingly(t *testing.T) {
	x, singly := &batchTrial{inRuns: true, n: 5000}, &batchTrial{inRuns: true, n: 5000}
	writeTrial(x, trialJoin(x.numbers(), trialSeconds))
	pairs := trialJoin(singly.numbers(), trialSeconds)
	writeTrial(singly, pairs)
	transforms.ForEach(pairs, func(int) {})
	got, err := x.run(t)
	want, errSingly := singly.run(t)
	if err := errors.Join(err, errSingly); err != nil || x.runsWritten == 0 || singly.runsWritten > 0 {
		t.Fatalf("got %v, after %d and %d batches", err, x.runsWritten, singly.runsWritten)
	}
	if diff := gocmp.Diff([]any{singly.written, want.Groupings}, []any{x.written, got.Groupings}); diff != "" {
		t.Errorf("(-single +batched):\n%.2000s", diff)
	}
}

// A countingSink counts the elements written in batches, without recording them.
type countingSink struct {
	trialSink[int]
	n *int
}

func (s countingSink) Open(context.Context, sink.Shard) (sink.Writer[int], error) { return s, nil }

func (s countingSink) WriteAll(_ context.Context, vs []int, _ *sink.Metas) error {
	*s.n += len(vs)
	return nil
}

func TestBatchesDoNotAllocatePerElement(t *testing.T) {
	allocations := func(n int) float64 {
		return testing.AllocsPerRun(1, func() {
			x, written := &batchTrial{inRuns: true, n: n}, 0
			thirds := transforms.FilterMap(transforms.Filter(x.numbers(), func(i int) bool { return i >= 0 }), trialThirds)
			transforms.Write(transforms.Map(thirds, func(i int) int { return -i }), countingSink{trialSink[int]{x: x}, &written})
			keyed := transforms.KeyBy(thirds, func(i int) int { return i % 20 })
			transforms.Reduce(keyed, func(a, b int) int { return a + b })
			// The join gets only a few elements, because the number of pairs is quadratic in its input.
			few := transforms.Filter(keyed, func(kv trialPair) bool { return kv.Value%31 == 0 })
			transforms.Write(transforms.Join(few, few, func(_, a, b int) int { return a - b }), countingSink{trialSink[int]{x: x}, &written})
			_, err := direct.Runner{Parallelism: 1, SourceBatch: 1 << 20, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), &x.Pipeline)
			if err != nil || written < n/2 || len(x.written) > 0 {
				t.Fatalf("got %v, after %d batched and %d single elements", err, written, len(x.written))
			}
		})
	}
	const n = 100_000
	if more := allocations(2*n) - allocations(n); more > n/100 { // allow for growing buffers and for allocations per scheduling step
		t.Errorf("%d more elements cost %v more allocations", n, more)
	}
}
