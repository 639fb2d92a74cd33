package simulate_test

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/mutant"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func TestSimulatedLongStepsAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, longStepPipelines, 4000)
}

type count = model.KV[int, int]

// longStepPipelines spend most of their scheduling steps closing windows or firing timers, so checkpoint barriers
// arrive in the middle of that work.
var longStepPipelines = []pipeline{
	{name: "sliding windows, summed again", build: func(p *model.Pipeline) {
		sumAgain(sumsIn(manyKeysPerTimestamp(p, false), in(windowing.Sliding{Size: 20 * time.Second, Every: 10 * time.Second})))
	}},
	{name: "sessions, summed again", build: func(p *model.Pipeline) {
		sumAgain(sumsIn(manyKeysPerTimestamp(p, false), in(windowing.Sessions{Gap: 4 * time.Second})))
	}},
	{name: "late panes of fixed windows", build: latePanes(fixed)},
	{name: "late panes of sliding windows", build: latePanes(windowing.Sliding{Size: 20 * time.Second, Every: 10 * time.Second})},
	{name: "late panes of windows with the same end", build: latePanes(nested{})},
	{name: "late data output with an early trigger", build: func(p *model.Pipeline) {
		var late model.LateData[count]
		s := model.WindowingStrategy{Windows: fixed, Panes: model.Discarding, Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 100}}}
		sums := transforms.CombinePerKey(transforms.Window(manyKeysPerTimestamp(p, true), s), transforms.Sum[int], late.To())
		dropped := transforms.Map(late.Collection(), func(l model.LateElement[count]) count { return l.Value })
		all := model.WindowingStrategy{Windows: windowing.Global{}}
		simulate.Output(transforms.Reshuffle(transforms.Flatten(transforms.Window(sums, all), transforms.Window(dropped, all))), simulate.Reduce(sumByKey))
	}},
	{name: "CombineOver with late elements", build: func(p *model.Pipeline) {
		outputText(transforms.Reshuffle(transforms.CombineOver(manyKeysPerTimestamp(p, true), transforms.Preceding{Time: 9 * time.Second, Lateness: time.Hour}, transforms.Sum[int])))
	}},
	{name: "event-time and processing-time timers", build: func(p *model.Pipeline) {
		d := flusher{state.NewValue[int]("sum"), state.NewValue[model.Timestamp]("due"), state.NewEventTimer("round"), state.NewProcessingTimer("soon")}
		simulate.Output(transforms.Reshuffle(transforms.ParDoKeyed(manyKeysPerTimestamp(p, true), d)), simulate.Reduce(sumByKey))
	}},
}

// manyKeysPerTimestamp returns a collection with many keys at each of a few timestamps. If late is true, every second timestamp is
// behind the watermark.
func manyKeysPerTimestamp(p *model.Pipeline, late bool) model.PCollection[count] {
	var list []simulate.Timed[int]
	for i := range 12 {
		at := model.Timestamp(i) * 5_000_000
		if late && i%2 == 1 {
			at = at.Add(-11 * time.Second)
		}
		list = append(list, simulate.At(at, i))
	}
	times := transforms.Read(p, source.WithWatermarks(simulate.Stream[int]{Events: list, Partitions: 1}, source.BoundedOutOfOrderness(0)))
	return transforms.FlatMap(times, func(i int) iter.Seq[count] {
		return func(yield func(count) bool) {
			for k := 0; k < 12 && yield(model.KVOf((k+5*i)%16, 1<<i)); k++ {
			}
		}
	})
}

func sumsIn(c model.PCollection[count], s model.WindowingStrategy) model.PCollection[count] {
	return transforms.Reshuffle(transforms.CombinePerKey(transforms.Window(c, s), transforms.Sum[int]))
}

// sumAgain outputs sums over one-second windows, which drop any late input.
func sumAgain(c model.PCollection[count]) {
	simulate.Output(transforms.CombinePerKey(transforms.Window(c, in(windowing.Fixed{Size: time.Second})), transforms.Sum[int]))
}

// latePanes returns a pipeline that outputs the sum for each key and window, and checks that the panes are in order.
func latePanes(windows model.WindowFn) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		s := model.WindowingStrategy{Windows: windows, Panes: model.Discarding, Lateness: time.Hour}
		simulate.Output(sumsIn(manyKeysPerTimestamp(p, true), s), simulate.Reduce(func(results []simulate.Result[count]) (lines []string) {
			sums, panes := map[string]int{}, map[string]bool{}
			for _, r := range results {
				of := fmt.Sprint(r.Value.Key, " in ", r.Window)
				sums[of] += r.Value.Value
				pane := fmt.Sprint(of, ": pane ", r.Pane.Index)
				if panes[pane] || r.Pane.Timing == model.OnTime && r.Pane.Index > 0 {
					lines = append(lines, pane+" is out of order")
				}
				panes[pane] = true
			}
			for of, sum := range sums {
				lines = append(lines, fmt.Sprint(of, ": ", sum))
			}
			return lines
		}))
	}
}

func sumByKey(results []simulate.Result[count]) (lines []string) {
	sums := map[int]int{}
	for _, r := range results {
		sums[r.Value.Key] += r.Value.Value
	}
	for key, sum := range sums {
		lines = append(lines, fmt.Sprint(key, ": ", sum))
	}
	return lines
}

// nested assigns fixed windows, plus three variants of each window that start one, two and three seconds later.
type nested struct{}

func (nested) Validate() error { return nil }
func (nested) String() string  { return "nested" }

func (nested) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	w := fixed.AssignWindows(nil, t)[0]
	for i := 0; i < 4 && w.Start <= t; i++ {
		dst, w.Start = append(dst, w), w.Start.Add(time.Second)
	}
	return dst
}

// A flusher emits the sum of a key at the next multiple of ten seconds in event time, or after a short processing-time
// delay. It fails if an element is processed before an overdue timer has fired.
type flusher struct {
	sum   state.Value[int]
	due   state.Value[model.Timestamp]
	round state.EventTimer
	soon  state.ProcessingTimer
}

func (d flusher) Cells() []state.Cell { return []state.Cell{d.sum, d.due, d.round, d.soon} }

func (d flusher) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[count]) error {
	if due := d.due.Get(e); due != 0 && due < state.Now(e) {
		return fmt.Errorf("the timer for %v has not fired", due)
	}
	d.sum.Set(e, d.sum.Get(e)+e.Value)
	d.round.Set(e, fixed.AssignWindows(nil, e.Timestamp)[0].End)
	d.due.Set(e, state.Now(e).Add(3*time.Millisecond))
	d.soon.Set(e, d.due.Get(e))
	return nil
}

func (d flusher) OnTimer(_ context.Context, f *transforms.Firing[int], out transforms.Output[count]) error {
	out.Emit(model.KVOf(f.Key, d.sum.Get(f)))
	d.sum.Clear(f)
	d.due.Clear(f)
	return nil
}

func (d flusher) OnWindowExpiration(ctx context.Context, f *transforms.Firing[int], out transforms.Output[count]) error {
	return d.OnTimer(ctx, f, out)
}

// Bugs in handling barriers that arrive during a long watermark advance.
var partialAdvanceMutations = []mutant.Mutation{
	bug("a checkpoint omits a partial watermark advance", checkpointerFile, "		if p.PartialAdvance != nil {\n", "		if false {\n"),
	bug("a task forwards its watermark while an interrupted advance awaits a barrier", "internal/engine/task.go", "	if t.pause.paused || t.interruptedAdvance.awaitingBarrier {\n", "	if t.pause.paused {\n"),
	bug("elements are processed before their key's due event-time timers", catchUps, "if known && !c.fireDueWorkForKey(k, backend.EventTime, target) {", "if false {"),
	bug("elements are processed before their key's due processing-time timers", catchUps, "known && !c.fireDueWorkForKey(k, backend.ProcessingTime, c.op.ProcessingTime()) {", "false {"),
	bug("a partially fired window fires again for all key groups after a restore", partialAdvanceFile, "		t.hooks.RestoreProgress(groups...)\n", ""),
	bug("a partially fired window fires again for all key groups after a barrier", byWindowMidway, "		g.setKeyGroupWatermarks(m)\n", ""),
	bug("a late pane is emitted before the on-time pane", "internal/engine/aggregation/aligned.go", " || g.isUnfiredForKey(w, row):", ":"),
	bug("window firing yields in the middle of a key group", windowMergerFile, "k.nextKeyGroup(), k.nextKeyGroup() > k.currentKeyGroup", "k.nextKeyGroup(), true"),
}
