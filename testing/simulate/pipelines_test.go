package simulate_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A pipeline is a test case for the simulation.
type pipeline struct {
	name  string
	build func(*model.Pipeline)
	later func(*model.Pipeline) // the upgraded version of the pipeline, or nil
}

// pipelines together cover every kind of state.
var pipelines = []pipeline{
	{name: "fixed windows", build: func(p *model.Pipeline) {
		simulate.Output(transforms.Count(transforms.Window(words(p, 60), in(fixed))))
	}},
	{name: "sliding windows, with late elements", build: func(p *model.Pipeline) {
		late := source.WithWatermarks(simulate.Stream[string]{Events: events(60, 1)}, source.BoundedOutOfOrderness(time.Second))
		simulate.Output(transforms.Count(transforms.Window(transforms.Read(p, late), model.WindowingStrategy{
			Windows: windowing.Sliding{Size: 10 * time.Second, Every: 5 * time.Second}, Panes: model.Accumulating, Lateness: time.Hour,
		})), simulate.Latest(wordOf))
	}},
	{name: "early panes, discarding", build: func(p *model.Pipeline) {
		simulate.Output(transforms.Count(transforms.Window(words(p, 60), early(model.Discarding))), simulate.Reduce(total))
	}},
	{name: "early panes, accumulating, by processing time", build: func(p *model.Pipeline) {
		s := early(model.Accumulating)
		s.Trigger = triggers.AfterWatermark{Early: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Millisecond}}}
		simulate.Output(transforms.Count(transforms.Window(words(p, 60), s)), simulate.Latest(wordOf))
	}},
	{name: "early panes, retracting", build: func(p *model.Pipeline) {
		simulate.Output(transforms.Count(transforms.Window(words(p, 60), early(model.Retracting))))
	}},
	{name: "sessions", build: func(p *model.Pipeline) {
		sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: 6 * time.Second}}
		simulate.Output(transforms.Count(transforms.Window(words(p, 50), sessions)))
	}},
	{name: "a join of two inputs", build: func(p *model.Pipeline) {
		a := byWord(transforms.Window(words(p, 40), in(fixed)))
		b := byWord(transforms.Window(words(p, 15), in(fixed))) // this input ends earlier
		simulate.Output(transforms.CoGroup(a, b, func(k string, a, b []string, emit func(string)) {
			emit(fmt.Sprintf("%s %d %d", k, len(a), len(b)))
		}))
	}},
	{name: "timers", build: func(p *model.Pipeline) {
		simulate.Output(transforms.ParDoKeyed(byWord(transforms.Window(words(p, 50), in(fixed))), newBuckets()))
	}},
	{name: "processing-time timers", build: func(p *model.Pipeline) {
		simulate.Output(transforms.ParDoKeyed(byWord(transforms.Window(words(p, 50), in(fixed))), newTicks()), simulate.Reduce(total))
	}},
	{name: "dedupe", build: func(p *model.Pipeline) {
		simulate.Output(transforms.Distinct(transforms.Window(words(p, 60), in(fixed))))
	}},
	{name: "side inputs", build: func(p *model.Pipeline) {
		counts := transforms.Count(transforms.Window(words(p, 40), in(fixed)))
		named := transforms.MapWith(transforms.Window(words(p, 50), in(fixed)), transforms.AsMap(counts),
			func(w string, counts transforms.MapView[string, int64]) string {
				n, _ := counts.Get(w)
				return fmt.Sprint(w, " of ", n)
			})
		simulate.Output(named)
	}},
	{name: "retractions that wait for a side input", build: func(p *model.Pipeline) {
		simulate.Output(groupIntoHalves(p, transforms.Count(transforms.Window(words(p, 60), early(model.Retracting)))))
	}},
	{name: "retractions that wait for a side input after a Reshuffle", build: func(p *model.Pipeline) {
		simulate.Output(groupIntoHalves(p, transforms.Reshuffle(transforms.Count(transforms.Window(words(p, 60), early(model.Retracting))))))
	}},
	{name: "two chained aggregations", build: func(p *model.Pipeline) {
		counts := transforms.Count(transforms.Window(words(p, 60), in(windowing.Fixed{Size: 4 * time.Second})))
		sizes := transforms.Map(counts, func(kv model.KV[string, int64]) string { return fmt.Sprint(kv.Value) })
		simulate.Output(transforms.Count(transforms.Window(sizes, in(windowing.Fixed{Size: 20 * time.Second}))))
	}},
	{name: "a bounded input with two sinks", build: func(p *model.Pipeline) {
		all := transforms.Read(p, simulate.Stream[string]{Events: events(40, 1), Ends: true, Partitions: 2})
		simulate.Output(all)
		groups := transforms.GroupByKey(byWord(all))
		simulate.Output(transforms.Map(groups, func(g model.KV[string, iter.Seq[string]]) string {
			return g.Key + " " + strings.Join(slices.Sorted(g.Value), ",")
		}))
	}},
	{name: "a DoFn that buffers elements", build: func(p *model.Pipeline) {
		kept := transforms.ParDo(transforms.Reshuffle(words(p, 60)), &bufferingDoFn{})
		simulate.Output(kept, simulate.Reduce(numbers))
	}},
	{name: "async calls with retries", build: func(p *model.Pipeline) {
		calls := transforms.Calls{AtOnce: 6, Attempts: 2, Pause: 5 * time.Millisecond}
		one, many := &service{}, &service{}
		answers := transforms.Async(transforms.Values(readSightings(p, sightings(60, 8))), calls, func(_ context.Context, s sighting) (string, error) {
			return s.Word, one.fails(s)
		})
		simulate.Output(transforms.Count(transforms.Window(answers, in(fixed))))
		calls.Unordered = true
		counts := transforms.MapElement(transforms.Count(transforms.Window(words(p, 60), in(fixed))), func(e model.Element[model.KV[string, int64]]) string {
			return fmt.Sprint(e.Value, " in ", e.Window)
		})
		simulate.Output(transforms.AsyncBatches(counts, calls, 3, func(_ context.Context, counts []string) ([]string, error) {
			return counts, many.fails(counts[0])
		}))
	}},
	{name: "a Reshuffle removed by an upgrade", build: asyncCountPipeline(transforms.Reshuffle[string], nil), later: asyncCountPipeline(nil, nil)},
	{name: "a Reshuffle moved by an upgrade", build: asyncCountPipeline(transforms.Reshuffle[string], nil), later: asyncCountPipeline(nil, transforms.Reshuffle[string])},
	{name: "keyed state across an upgrade", build: func(p *model.Pipeline) {
		groups := byWord(transforms.Window(words(p, 50), in(fixed)))
		simulate.Output(transforms.ParDoKeyed(groups, newTallies[tallyV1]()))
	}, later: func(p *model.Pipeline) {
		groups := byWord(transforms.Window(words(p, 50), in(fixed)))
		simulate.Output(transforms.ParDoKeyed(groups, newTallies[tallyV2]()))
	}},
	{
		name:  "a table with deletions across an upgrade",
		build: latestSecond(func(n int) tallyV1 { return tallyV1{N: int32(n)} }, func(t tallyV1) int { return int(t.N) }),
		later: latestSecond(func(n int) tallyV2 { return tallyV2{N: int64(n)} }, func(t tallyV2) int { return int(t.N) }),
	},
}

// groupIntoHalves adds side input values to counts, splits the words into two groups, and aggregates each group. A retraction
// that overtook its element would find nothing to retract.
func groupIntoHalves(p *model.Pipeline, counts model.PCollection[model.KV[string, int64]]) model.PCollection[string] {
	sizes := transforms.Count(transforms.Window(words(p, 40), in(fixed)))
	sums := transforms.MapWith(counts, transforms.AsMap(sizes), func(kv model.KV[string, int64], sizes transforms.MapView[string, int64]) model.KV[string, int64] {
		n, _ := sizes.Get(kv.Key)
		return model.KVOf(fmt.Sprint(kv.Key < "w2"), kv.Value+n)
	})
	return transforms.Map(transforms.GroupByKey(sums), func(g model.KV[string, iter.Seq[int64]]) string {
		return fmt.Sprint(g.Key, slices.Sorted(g.Value))
	})
}

// asyncCountPipeline returns a pipeline that counts words returned by a service whose first attempts fail. Its arguments are
// optional Reshuffle transforms upstream and downstream of the service call.
func asyncCountPipeline(before, behind func(model.PCollection[string], ...model.Option) model.PCollection[string]) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		s := &service{}
		words := transforms.Map(transforms.Values(readSightings(p, sightings(60, 8))), func(s sighting) string { return fmt.Sprint(s.Word, " ", s.N) })
		if before != nil {
			words = before(words)
		}
		words = transforms.Async(words, transforms.Calls{AtOnce: 6, Attempts: 2, Pause: 5 * time.Millisecond}, func(_ context.Context, w string) (string, error) {
			return w[:2], s.fails(w)
		})
		if behind != nil {
			words = behind(words)
		}
		simulate.Output(transforms.Count(transforms.Window(words, in(fixed))))
	}
}

// latestSecond returns a pipeline with a table that maps each word to the second of its latest occurrence. An
// occurrence in a second divisible by three deletes the word.
func latestSecond[V any](row func(int) V, second func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		seconds := transforms.MapElement(words(p, 60), func(e model.Element[string]) model.KV[string, *V] {
			n := int(e.Timestamp / 1_000_000)
			if n%3 == 0 {
				return model.KV[string, *V]{Key: e.Value}
			}
			return model.KVOf(e.Value, new(row(n)))
		})
		simulate.Output(transforms.Map(transforms.UpsertTable(seconds, 0), func(kv model.KV[string, V]) string {
			return fmt.Sprint(kv.Key, " at ", second(kv.Value))
		}))
	}
}

var fixed = windowing.Fixed{Size: 10 * time.Second}

func in(w model.WindowFn) model.WindowingStrategy { return model.WindowingStrategy{Windows: w} }

// early returns a windowing strategy that fires an early pane for every two elements of a key.
func early(panes model.PaneMode) model.WindowingStrategy {
	return model.WindowingStrategy{
		Windows: windowing.Fixed{Size: 15 * time.Second}, Panes: panes,
		Trigger: triggers.AfterWatermark{Early: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}},
	}
}

// events generates n out-of-order events over n seconds, using a few distinct words.
func events(n int, seed uint64) (list []simulate.Timed[string]) {
	r := rand.New(rand.NewPCG(seed, 1))
	for i := range n {
		at := time.Duration(i)*time.Second + time.Duration(r.IntN(8000)-4000)*time.Millisecond
		list = append(list, simulate.At(model.Timestamp(at.Microseconds()), fmt.Sprintf("w%d", r.IntN(5))))
	}
	return list
}

func words(p *model.Pipeline, n int) model.PCollection[string] {
	return transforms.Read(p, simulate.Stream[string]{Events: events(n, uint64(n))})
}

func byWord(words model.PCollection[string]) model.PCollection[model.KV[string, string]] {
	return transforms.KeyBy(words, func(w string) string { return w })
}

// outputText outputs the elements formatted as strings, which avoids instantiating a sink for each element type.
func outputText[T any](c model.PCollection[T]) { simulate.Output(transforms.Map(c, text[T])) }

func text[T any](v T) string { return fmt.Sprint(v) }

func wordOf(count model.KV[string, int64]) string { return count.Key }

// total adds up the panes of each window and word.
func total(results []simulate.Result[model.KV[string, int64]]) (lines []string) {
	sum := map[string]int64{}
	for _, r := range results {
		sum[fmt.Sprint(r.Value.Key, " in ", r.Window)] += r.Value.Value
	}
	for k, n := range sum {
		lines = append(lines, fmt.Sprint(k, ": ", n))
	}
	return lines
}

// numbers counts the occurrences of each word.
func numbers(results []simulate.Result[string]) (lines []string) {
	n := map[string]int{}
	for _, r := range results {
		n[r.Value]++
	}
	for w, times := range n {
		lines = append(lines, fmt.Sprint(w, ": ", times))
	}
	return lines
}

// A service fails on the first request for each value, and succeeds on the retry, so calls stay in flight for a while.
type service struct{ asked map[any]bool }

func (s *service) fails(what any) error {
	if s.asked[what] {
		delete(s.asked, what)
		return nil
	}
	if s.asked == nil {
		s.asked = map[any]bool{}
	}
	s.asked[what] = true
	return errors.New("it is busy")
}

// bufferingDoFn buffers elements in memory. It emits them eight at a time, and emits the remainder when it is flushed.
type bufferingDoFn struct {
	kept []string
	out  transforms.Output[string]
}

func (*bufferingDoFn) Instance() transforms.DoFn[string, string] { return &bufferingDoFn{} }

func (h *bufferingDoFn) Process(ctx context.Context, e model.Element[string], out transforms.Output[string]) error {
	h.kept, h.out = append(h.kept, e.Value), out
	if len(h.kept) < 8 {
		return nil
	}
	return h.Flush(ctx)
}

func (h *bufferingDoFn) Flush(context.Context) error {
	for _, w := range h.kept {
		h.out.Emit(w)
	}
	h.kept = nil
	return nil
}

// buckets counts the elements of a key in intervals of two seconds. It emits each count
// when the interval is over.
type buckets struct {
	counts state.Map[string, int]
	over   state.EventTimerFamily
}

func newBuckets() *buckets {
	return &buckets{state.NewMap[string, int]("counts"), state.NewEventTimerFamily("over")}
}

func (b *buckets) Cells() []state.Cell { return []state.Cell{b.counts, b.over} }

func (b *buckets) Process(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[string]) error {
	const length = 2_000_000
	at := e.Timestamp - (e.Timestamp%length+length)%length
	n := b.counts.Get(e, fmt.Sprint(at))
	b.counts.Put(e, fmt.Sprint(at), n+1)
	b.over.Set(e, fmt.Sprint(at), min(at+length, e.Window.MaxTimestamp()))
	return nil
}

func (b *buckets) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	n := b.counts.Get(f, f.Tag)
	b.counts.Remove(f, f.Tag)
	out.Emit(fmt.Sprintf("%s: %d from %s", f.Key, n, f.Tag))
	return nil
}

// ticks counts the elements of a key, and emits the count from a processing-time timer that each element sets.
type ticks struct {
	seen state.Value[int]
	tell state.ProcessingTimer
}

func newTicks() *ticks {
	return &ticks{state.NewValue[int]("seen"), state.NewProcessingTimer("tell")}
}

func (c *ticks) Cells() []state.Cell { return []state.Cell{c.seen, c.tell} }

func (c *ticks) Process(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[model.KV[string, int64]]) error {
	c.seen.Set(e, c.seen.Get(e)+1)
	c.tell.Set(e, state.Now(e).Add(time.Millisecond))
	return nil
}

func (c *ticks) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[model.KV[string, int64]]) error {
	out.Emit(model.KVOf(f.Key, int64(c.seen.Get(f))))
	c.seen.Clear(f)
	return nil
}

func (c *ticks) OnWindowExpiration(_ context.Context, f *transforms.Firing[string], out transforms.Output[model.KV[string, int64]]) error {
	out.Emit(model.KVOf(f.Key, int64(c.seen.Get(f))))
	return nil
}

// tallyV1 and tallyV2 are the keyed state types of two pipeline versions.
type (
	tallyV1 struct {
		N    int32
		Last string
	}
	tallyV2 struct {
		Sum float64
		N   int64
	}
)

func (t *tallyV1) add(string) int64 { t.N++; t.Last = "w"; return int64(t.N) }
func (t *tallyV2) add(string) int64 { t.N++; t.Sum++; return t.N }

// tallies counts the elements of each key and window, and emits the count when the window expires.
type tallies[T any, P interface {
	*T
	add(string) int64
}] struct {
	kept state.Value[T]
}

func newTallies[T any, P interface {
	*T
	add(string) int64
}]() *tallies[T, P] {
	return &tallies[T, P]{state.NewValue[T]("kept")}
}

func (c *tallies[T, P]) Cells() []state.Cell { return []state.Cell{c.kept} }

func (c *tallies[T, P]) Process(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[string]) error {
	t := c.kept.Get(e)
	P(&t).add(e.Value)
	c.kept.Set(e, t)
	return nil
}

func (c *tallies[T, P]) OnWindowExpiration(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	t := c.kept.Get(f)
	out.Emit(fmt.Sprintf("%s: %d", f.Key, P(&t).add("")-1))
	return nil
}
