package distributed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// story is a test pipeline whose results do not depend on the order of its input.
type story struct {
	name  string
	build func(*model.Pipeline, *rand.Rand) model.PCollection[string]
	// sum, if set, reduces the results to the part that does not depend on timing.
	sum func([]string) []string
	// endless means that the input is unbounded. In that case, want returns the expected results.
	endless bool
	want    func(*rand.Rand) []string
	// alone runs the job on a single worker, calm disables bundle failures, and allows permits the loss of state and
	// output.
	alone, calm, allows bool
	// unsaved means that the portable runner takes no checkpoints.
	unsaved bool
	// plain makes the job use the unsalted keys of older versions.
	plain    bool
	restarts int // the number of bundle failures that the job tolerates; see fnengine.Job
	// steady emulates Flink between failures. savepoint is the job to restore, and restored is set if one was requested.
	steady, restored bool
	savepoint        *fnengine.Job
	settings         *jobSettings // those of the submitting process
	stateMemory      int64
	job              string // see transformPayload.Job
	overflow         overflowMode
	allowPartial     []string
	quarantineDir    string
	version          string        // distinguishes programs
	onWorker         func(*worker) // called before a worker starts

	onJob func(*fnengine.Job) // changes the job before it runs
}

var stories = []story{
	{name: "counts", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		return formatWithMetadata(transforms.CombinePerKey(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{}), transforms.Counting))
	}},
	{name: "sessions", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: 20 * time.Second}}
		return formatWithMetadata(transforms.CombinePerKey(transforms.Window(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), sessions), transforms.Sum))
	}},
	{name: "early panes", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		early := model.WindowingStrategy{Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 2}}, Panes: model.Accumulating}
		return formatWithMetadata(transforms.CombinePerKey(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), early), transforms.Counting))
	}},
	{name: "retracted panes", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		early := model.WindowingStrategy{Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 2}}, Panes: model.Retracting}
		return formatWithMetadata(transforms.CombinePerKey(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), early), transforms.Counting))
	}},
	{name: "late panes", sum: lastPanePerWindow, build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		f := newRandomFeed(luck, randomKVGenerator(luck))
		f.hasty = true
		late := model.WindowingStrategy{Trigger: earlyAndLateTrigger, Lateness: time.Hour, Panes: model.Accumulating}
		return transforms.MapElement(transforms.CombinePerKey(byMinute(numbers(p, f), late), transforms.Sum), func(e model.Element[model.KV[string, int]]) string {
			return fmt.Sprintf("%v %s #%d %d", e.Window, e.Value.Key, e.Pane.Index, e.Value.Value)
		})
	}},
	{name: "corrections", sum: applyRetractions, build: buildRetractionPipeline},
	{name: "join", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		a := byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{})
		b := byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{})
		return transforms.Join(a, b, func(k string, a, b int) string { return fmt.Sprint(k, " ", a, " ", b) })
	}},
	{name: "timers", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		minutes := transforms.ParDoKeyed(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), perMinute{state.NewMap[int64, int]("sums"), state.NewEventTimerFamily("minutes")})
		return formatWithMetadata(transforms.CombinePerKey(byMinute(minutes, model.WindowingStrategy{}), transforms.Sum))
	}},
	{name: "deduplicate", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		visits := numbers(p, newRandomFeed(luck, func(at model.Timestamp) model.KV[string, int] {
			return model.KVOf(fmt.Sprint(luck.IntN(3), " in minute ", int64(at/60/second)), 1)
		}))
		return transforms.Keys(transforms.Deduplicate(visits, func(kv model.KV[string, int]) string { return kv.Key }, 2*time.Minute))
	}},
	{name: "two aggregations", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		minutes := transforms.CombinePerKey(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{}), transforms.Counting)
		counts := transforms.Map(minutes, func(kv model.KV[string, int64]) model.KV[int64, int] { return model.KVOf(kv.Value, 1) })
		return formatWithMetadata(transforms.CombinePerKey(transforms.Window(counts, model.WindowingStrategy{Windows: windowing.Fixed{Size: 3 * time.Minute}}), transforms.Sum))
	}},
	{name: "side input", build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		sums := transforms.CombinePerKey(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{}), transforms.Sum)
		return transforms.MapWith(byMinute(numbers(p, newRandomFeed(luck, randomKVGenerator(luck))), model.WindowingStrategy{}), transforms.AsMap(sums),
			func(kv model.KV[string, int], sums transforms.MapView[string, int]) string {
				sum, ok := sums.Get(kv.Key)
				return fmt.Sprint(kv, " ", sum, " ", ok)
			})
	}},
	{name: "unbounded", endless: true, build: buildUnboundedSums, want: endlessWant},
	{name: "a silent split", endless: true, want: endlessWant, build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		f := newRandomFeed(luck, randomKVGenerator(luck))
		f.splits, f.silent = append([][]event{nil}, f.splits...), true
		return endlessSums(p, f)
	}},
	{name: "new splits", endless: true, build: buildSplitDiscoveryPipeline, want: growingWant},
	{name: "new partitions are not late", endless: true, want: endlessWant, build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		f := newRandomFeed(luck, randomKVGenerator(luck))
		last := f.splits[len(f.splits)-1]
		f.splits = append(f.splits[:len(f.splits)-1], last[len(last)/2:], last[:len(last)/2]) // the split with the earlier events is discovered later
		f.later, f.partitioned = 1, true
		return endlessSums(p, f)
	}},
}

// earlyAndLateTrigger is a trigger with early, on-time and late firings, in both event time and processing time.
var earlyAndLateTrigger = triggers.AfterWatermark{
	Early: triggers.AfterAny{triggers.AfterCount{N: 3}, triggers.AfterProcessingTime{Delay: time.Second}},
	Late:  triggers.AfterCount{N: 1},
}

func numbers(p *model.Pipeline, f *feed) model.PCollection[model.KV[string, int]] {
	return transforms.Read(p, f)
}

func randomKVGenerator(luck *rand.Rand) func(model.Timestamp) model.KV[string, int] {
	return func(model.Timestamp) model.KV[string, int] {
		return model.KVOf(string(rune('a'+luck.IntN(5))), luck.IntN(100))
	}
}

// byMinute applies the strategy s with fixed one-minute windows.
func byMinute[T any](c model.PCollection[T], s model.WindowingStrategy) model.PCollection[T] {
	s.Windows = windowing.Fixed{Size: time.Minute}
	return transforms.Window(c, s)
}

// formatWithMetadata formats each element with its timestamp, window and pane.
func formatWithMetadata[K comparable, V any](c model.PCollection[model.KV[K, V]]) model.PCollection[string] {
	return transforms.MapElement(c, func(e model.Element[model.KV[K, V]]) string {
		return fmt.Sprint(e.Value, " at ", e.Timestamp, " in ", e.Window, " ", e.Pane)
	})
}

// buildRetractionPipeline builds a pipeline whose retractions pass through a second aggregation.
func buildRetractionPipeline(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
	f := newRandomFeed(luck, randomKVGenerator(luck))
	f.hasty = true
	late := model.WindowingStrategy{Trigger: earlyAndLateTrigger, Lateness: time.Hour, Panes: model.Retracting}
	sums := transforms.CombinePerKey(byMinute(numbers(p, f), late), transforms.Sum)
	parity := transforms.Map(sums, func(kv model.KV[string, int]) model.KV[int, int] { return model.KVOf(kv.Value%2, kv.Value) })
	return transforms.MapElement(transforms.CombinePerKey(parity, transforms.Sum), func(e model.Element[model.KV[int, int]]) string {
		sign := ""
		if e.Pane.Retraction {
			sign = "-"
		}
		return fmt.Sprint(sign, e.Value, " in ", e.Window)
	})
}

// perMinute is a DoFn that sums numbers by minute. A timer emits each sum a minute later, with a timestamp inside the
// summed minute, so the output watermark must be held until then.
type perMinute struct {
	sums    state.Map[int64, int]
	minutes state.EventTimerFamily
}

func (d perMinute) Cells() []state.Cell { return []state.Cell{d.sums, d.minutes} }

func (d perMinute) Process(_ context.Context, e *transforms.Keyed[string, int], _ transforms.Output[model.KV[string, int]]) error {
	minute := int64(e.Timestamp / 60 / second)
	d.sums.Put(e, minute, d.sums.Get(e, minute)+e.Value)
	end := model.Timestamp(minute+1) * 60 * second
	d.minutes.SetWithOutput(e, fmt.Sprint(minute), end.Add(time.Minute), end-1)
	return nil
}

func (d perMinute) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[model.KV[string, int]]) error {
	minute := int64(f.At/60/second) - 2
	out.Emit(model.KVOf(f.Key, d.sums.Get(f, minute)))
	d.sums.Remove(f, minute)
	return nil
}

// buildUnboundedSums sums the numbers of an unbounded source. The sink's output is committed while the job runs.
func buildUnboundedSums(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
	return endlessSums(p, newRandomFeed(luck, randomKVGenerator(luck)))
}

func endlessSums(p *model.Pipeline, f *feed) model.PCollection[string] {
	f.endless = true
	return transforms.MapElement(transforms.CombinePerKey(byMinute(numbers(p, f), model.WindowingStrategy{}), transforms.Sum), func(e model.Element[model.KV[string, int]]) string {
		return sumLine(e.Window.Start, e.Value.Key, e.Value.Value)
	})
}

func sumLine(minute model.Timestamp, key string, sum int) string {
	return fmt.Sprintf("%d %s %d", minute/60/second, key, sum)
}

func endlessWant(luck *rand.Rand) (lines []string) {
	sums := map[model.KV[string, model.Timestamp]]int{}
	for _, split := range newRandomFeed(luck, randomKVGenerator(luck)).splits {
		for _, e := range split {
			sums[model.KVOf(e.value.Key, e.at/60/second*60*second)] += e.value.Value
		}
	}
	for of, sum := range sums {
		lines = append(lines, sumLine(of.Value, of.Key, sum))
	}
	return lines
}

// buildSplitDiscoveryPipeline reads a source whose splits are discovered one at a time.
func buildSplitDiscoveryPipeline(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
	f := severalSplits(luck)
	f.endless, f.later = true, len(f.splits)-1
	return transforms.Map(numbers(p, f), func(kv model.KV[string, int]) string { return kv.String() })
}

func severalSplits(luck *rand.Rand) *feed {
	f := newRandomFeed(luck, randomKVGenerator(luck))
	f.splits = append(f.splits, newRandomFeed(luck, randomKVGenerator(luck)).splits...)
	return f
}

func growingWant(luck *rand.Rand) (lines []string) {
	return severalSplits(luck).values()
}

// values returns the source's elements as strings.
func (f *feed) values() (lines []string) {
	for _, split := range f.splits {
		for _, e := range split {
			lines = append(lines, e.value.String())
		}
	}
	return lines
}
