// Package tracecases generates random pipelines, to test key traces and the tests that are exported from them.
//
// Invariant: a pipeline and its input depend only on the seed, so that an exported test can build the same pipeline.
package tracecases

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// TracedKey is the key to trace.
const TracedKey = 1

// A Case is a random pipeline.
type Case struct {
	Seed uint64
	// Observe, if set, is called with each result that the last transform emits for [TracedKey], formatted as in a trace. It
	// may be called concurrently.
	Observe func(m model.Meta, value string)

	// The following fields are set by the Build method. Last is the name of the last keyed transform. Deterministic is
	// true if every execution has the same results.
	Shape, Last   string
	Deterministic bool

	*rand.Rand
}

// Builder returns the function that builds the pipeline of a seed.
func Builder(seed uint64) func(*model.Pipeline) error { return (&Case{Seed: seed}).Build }

type (
	kv     = model.KV[int, int]
	stream = model.PCollection[kv]
)

// PipelineKinds lists the kinds of pipelines.
var PipelineKinds = []string{"sum", "group", "chain", "join", "interval-join", "outer-interval-join", "as-of-join", "timers", "batches", "opaque-values"}

// Build adds the pipeline to p. Some seeds give a construction error, such as a join with an unsupported trigger.
func (c *Case) Build(p *model.Pipeline) error {
	c.Rand = rand.New(rand.NewPCG(c.Seed, 0))
	c.Shape = PipelineKinds[c.Seed%uint64(len(PipelineKinds))]
	a, b := c.randomInputs(p)
	name, s := model.Name(fmt.Sprint("Seed", c.Seed)), c.randomWindowing()
	within := transforms.Within{Before: seconds(c.IntN(6)), After: seconds(c.IntN(6))}
	outer := func(k, a, b int, _ bool) kv { return model.KVOf(k, 1000*a+b) }
	inner := func(k, a, b int) kv { return outer(k, a, b, true) }
	switch c.Shape {
	case "sum":
		observeResults(c, transforms.CombinePerKey(transforms.Window(transforms.Flatten(a, b), s), transforms.Sum[int], name), display)
	case "group":
		observeResults(c, transforms.GroupByKey(transforms.Window(a, s), name), func(values any) string {
			return display(slices.Collect(values.(iter.Seq[int])))
		})
	case "chain":
		s.Panes, c.Deterministic = model.Retracting, false
		sums := transforms.CombinePerKey(transforms.Window(a, s), transforms.Sum[int], model.Name(fmt.Sprint("First", c.Seed)))
		byParity := transforms.Map(sums, func(e kv) kv { return model.KVOf(e.Value%2, e.Value) })
		observeResults(c, transforms.CombinePerKey(byParity, transforms.Sum[int], name), display)
	case "join":
		observeResults(c, transforms.Join(transforms.Window(a, s), transforms.Window(b, s), inner, name), display)
	case "interval-join":
		observeResults(c, transforms.JoinWithin(a, b, within, inner, name), display)
	case "outer-interval-join":
		observeResults(c, transforms.LeftJoinWithin(a, b, within, outer, name), display)
	case "as-of-join":
		observeResults(c, transforms.JoinAsOf(a, b, outer, name), display)
	case "timers":
		fn := timers{state.NewValue[int]("sum"), state.NewEventTimer("event"), state.NewProcessingTimer("clock")}
		observeResults(c, transforms.ParDoKeyed(transforms.Window(a, model.WindowingStrategy{Windows: s.Windows, Lateness: s.Lateness, Panes: model.Discarding}), fn, name), display)
	case "batches":
		observeResults(c, transforms.GroupIntoBatches(a, transforms.Batches{Values: 2 + c.IntN(3), Wait: seconds(c.IntN(4))}, name), display)
	case "opaque-values":
		values := transforms.Map(a, func(e kv) model.KV[int, opaque] { return model.KVOf(e.Key, opaque{"`\"\n\xff", e.Value}) })
		sum := func(x, y opaque) opaque { return opaque{x.text, x.n + y.n} }
		observeResults(c, transforms.Reduce(transforms.Window(values, s), sum, name), display)
	}
	return p.Err()
}

// An opaque value has no JSON form.
type opaque struct {
	text string
	n    int
}

func display(v any) string { return valuetext.Format(v, 1000) }

func observeResults[V any](c *Case, results model.PCollection[model.KV[int, V]], format func(any) string) {
	if c.Last = ""; results.Pipeline().Err() != nil {
		return
	}
	c.Last = results.Collection().Producer.Name
	transforms.ForEachElement(results, func(_ context.Context, e model.Element[model.KV[int, V]]) error {
		if c.Observe != nil && e.Value.Key == TracedKey {
			c.Observe(e.Meta, format(e.Value.Value))
		}
		return nil
	}, model.WithRetractions())
}

// randomInputs returns two streams with late elements. The streams either follow a test script, or are read in batches
// from concurrent splits. In the second case, they have enough keys for many windows to fire at once.
func (c *Case) randomInputs(p *model.Pipeline) (a, b stream) {
	if c.Deterministic = c.IntN(4) > 0; !c.Deterministic {
		read := func() stream {
			at := func(i int64) model.Timestamp { return streamtest.At(seconds(int(i/40 - i*i%7))) }
			numbers := source.WithEventTime[int64](source.Sequence{To: 400 + c.Int64N(400)}, at, source.BoundedOutOfOrderness(seconds(c.IntN(7))))
			return transforms.Map(transforms.Read(p, numbers), func(i int64) kv { return model.KVOf(int(i%31), int(i)) })
		}
		return read(), read()
	}
	script := streamtest.NewScript(p)
	in := [2]*streamtest.Stream[kv]{streamtest.Input[kv](script, "a"), streamtest.Input[kv](script, "b")}
	watermark := 0
	for i := range 20 + c.IntN(40) {
		switch c.IntN(8) {
		case 0, 1:
			watermark += 1 + c.IntN(5)
			script.Watermark(streamtest.At(seconds(watermark)))
		case 2:
			script.Elapse(seconds(1 + c.IntN(3)))
		default:
			in[c.IntN(3)/2].Add(streamtest.At(seconds(watermark+c.IntN(14)-7)), model.KVOf(pickRandom(c, TracedKey, TracedKey, 0, 2), i))
		}
	}
	script.End()
	return in[0].Collection(), in[1].Collection()
}

func (c *Case) randomWindowing() model.WindowingStrategy {
	size := seconds(2 + c.IntN(8))
	s := model.WindowingStrategy{
		Windows:  pickRandom[model.WindowFn](c, windowing.Fixed{Size: size}, windowing.Sliding{Size: size, Every: seconds(2)}, windowing.Sessions{Gap: size / 2}, windowing.Global{}),
		Lateness: seconds(pickRandom(c, 0, 0, 3, 20)),
		Panes:    pickRandom(c, model.Discarding, model.Accumulating),
	}
	if c.IntN(3) == 0 { // keep the default trigger, which uses a separate operator and allows combiner lifting
		return s
	}
	once := func() model.Trigger {
		return pickRandom[model.Trigger](c, triggers.AfterCount{N: 1 + c.Int64N(3)}, triggers.AfterProcessingTime{Delay: seconds(c.IntN(4))})
	}
	s.Trigger = pickRandom[model.Trigger](c, triggers.AfterWatermark{Early: once(), Late: once()}, triggers.Repeatedly{Trigger: once()}, triggers.Always{}, triggers.AfterAny{once(), once()})
	s.MayFinish = s.Trigger.Finishes(s.Lateness)
	s.Panes = pickRandom(c, model.Discarding, model.Accumulating, model.Retracting)
	s.OnTime = pickRandom(c, model.IfNotEmpty, model.FireAlways)
	s.Closing = pickRandom(c, model.IfNotEmpty, model.FireAlways)
	s.Timestamps = pickRandom(c, model.EndOfWindow, model.Earliest, model.Latest)
	return s
}

func pickRandom[T any](c *Case, list ...T) T { return list[c.IntN(len(list))] }

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// timers is a DoFn that sums values. It emits the sum when an event-time or processing-time timer fires, or when the
// window expires.
type timers struct {
	sum             state.Value[int]
	eventTimer      state.EventTimer
	processingTimer state.ProcessingTimer
}

func (f timers) Cells() []state.Cell { return []state.Cell{f.sum, f.eventTimer, f.processingTimer} }

func (f timers) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[kv]) error {
	f.sum.Set(e, f.sum.Get(e)+e.Value)
	if e.Value%2 == 0 {
		f.eventTimer.Set(e, e.Timestamp)
	} else {
		f.processingTimer.SetAfter(e, 2*time.Second)
	}
	return nil
}

func (f timers) OnTimer(_ context.Context, e *transforms.Firing[int], out transforms.Output[kv]) error {
	out.Emit(model.KVOf(e.Key, f.sum.Get(e)))
	return nil
}

func (f timers) OnWindowExpiration(ctx context.Context, e *transforms.Firing[int], out transforms.Output[kv]) error {
	return f.OnTimer(ctx, e, out)
}
