package enginetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A digest summarizes a sequence of values, so that it differs if they are lost, repeated or reordered.
type digest struct{ Hash, Power int }

type digestCombiner struct{}

func digests() model.Combiner[int, digest, int] { return digestCombiner{} }

func (digestCombiner) New() digest                  { return digest{Power: 1} }
func (c digestCombiner) Add(a digest, v int) digest { return c.Merge(a, digest{v + 1, 31}) }
func (digestCombiner) MergesCheaply() bool          { return true }
func (digestCombiner) Result(a digest) int          { return a.Hash }

func (digestCombiner) Merge(a, b digest) digest {
	return digest{a.Hash*b.Power + b.Hash, a.Power * b.Power}
}

// A stepSource has one split, whose elements the test supplies before each step.
type stepSource struct {
	manualSplit
	values    []number
	idleAfter time.Duration
}

func (*stepSource) Bounded() bool              { return false }
func (s *stepSource) IdleAfter() time.Duration { return s.idleAfter }

func (s *stepSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{s.Position()}, nil
}

func (s *stepSource) Open(context.Context, source.Split) (source.Reader[number], error) {
	return s, nil
}

func (s *stepSource) Fill(_ context.Context, values []number, times []model.Timestamp) (int, source.Status, error) {
	if len(s.values) == 0 {
		return 0, source.Status{ResumeAfter: time.Microsecond}, nil
	}
	n := copy(values, s.values)
	copy(times, s.waiting)
	s.values = s.values[n:]
	s.waiting = s.waiting[n:]
	return n, source.Status{}, nil
}

func (s *stepSource) Read(_ context.Context, limit int, emit func(*number, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && len(s.values) > 0; limit-- {
		emit(&s.values[0], s.waiting[0])
		s.values = s.values[1:]
		s.waiting = s.waiting[1:]
	}
	return source.Status{}, nil
}

// A triggeredRun is the output of a combine, and the number of records that were shuffled for it.
type triggeredRun struct {
	panes                  []string
	elements, accumulators int
}

// runTriggered combines random elements. Each step has the given number of keys, and ends with all messages delivered.
func runTriggered(t *testing.T, seed uint64, preAggregates bool, keysByStep []int, maxStepLen int) (run triggeredRun) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	delay := triggers.AfterProcessingTime{Delay: us(1 + rng.IntN(4))}
	strategy := model.WindowingStrategy{
		Windows:    randomChoice[model.WindowFn](rng, windowing.Fixed{Size: us(10)}, windowing.Global{}),
		Lateness:   us(15),
		Panes:      randomChoice(rng, model.Discarding, model.Accumulating, model.Retracting),
		Timestamps: randomChoice(rng, model.EndOfWindow, model.Latest),
		Trigger: randomChoice[model.Trigger](rng,
			triggers.Repeatedly{Trigger: delay},
			triggers.AfterWatermark{Early: delay, Late: triggers.Always{}},
			triggers.AfterWatermark{Early: delay, Late: triggers.AfterCount{N: 3}},
		),
	}

	var p model.Pipeline
	input := &stepSource{manualSplit: manualSplit{name: "a", watermark: model.MinTimestamp}}
	numbers := transforms.Read[number](&p, input)
	if rng.IntN(2) == 0 { // a DoFn emits single elements
		numbers = transforms.Do(numbers, func(_ context.Context, e model.Element[number], out transforms.Output[number]) error {
			out.Emit(e.Value)
			return nil
		})
	}
	var stepPanes []string
	transforms.ForEachElement(transforms.CombinePerKey(transforms.Window(numbers, strategy), digests), func(_ context.Context, e model.Element[number]) error {
		stepPanes = append(stepPanes, fmt.Sprintf("%v %d %+v", e.Value, e.Timestamp, []any{e.Window, e.Pane}))
		return nil
	}, model.WithRetractions())

	h, err := newHarness(&p, layout{parallelism: 1 + rng.IntN(3), batch: 8, groups: 8, batchesInMemory: preAggregates}, rand.New(rand.NewPCG(seed, 2)))
	must(err)
	must(h.endEmpty())
	h.delivered = func(_ *lane, m engine.Message) {
		if m.HasAccumulators {
			run.accumulators += m.Rows
		} else {
			run.elements += m.Rows
		}
	}

	reader := h.feeds[0].tasks[0]
	for step, keys := range keysByStep {
		now := model.Timestamp(step)
		for range rng.IntN(maxStepLen) {
			input.values = append(input.values, number{Key: rng.IntN(keys), Value: rng.IntN(1000)})
			input.waiting = append(input.waiting, now+randomChoice[model.Timestamp](rng, 0, 0, 1, 2, 9, -4, -12, -40))
		}
		if rng.IntN(3) == 0 {
			input.watermark = now - 3
		}
		must(h.feeds[0].read(0, maxStepLen))
		must(reader.EndStep())
		h.post(reader)
		must(h.drain())

		for _, task := range h.tasks[1] {
			must(task.AdvanceProcessingTime(now))
		}
		slices.Sort(stepPanes)
		run.panes = append(run.panes, stepPanes...)
		counts := h.counts("CombinePerKey")
		run.panes = append(run.panes, fmt.Sprint("step ", step, counts.OnTime, counts.Late, counts.Dropped, h.tasks[1][0].Watermark()))
		stepPanes = nil
	}
	return run
}

func TestPreAggregationUnderATriggerChangesNoPane(t *testing.T) {
	for seed := range thorough.Size[uint64](20, 200) {
		keys := slices.Repeat([]int{1 + int(seed%4)}, 50)
		want := runTriggered(t, seed, false, keys, 300)
		got := runTriggered(t, seed, true, keys, 300)
		if !slices.Equal(got.panes, want.panes) {
			t.Fatalf("seed %d: the panes differ:\n%q\n%q", seed, got.panes, want.panes)
		}
		if want.accumulators != 0 || got.accumulators == 0 || got.elements+got.accumulators > want.elements/2 {
			t.Fatalf("seed %d: %d elements and %d accumulators were sent for %d elements", seed, got.elements, got.accumulators, want.elements)
		}
	}
}

func TestPreAggregationPausesWhileKeysDiffer(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const stepLen = 4000
	different := slices.Repeat([]int{5000}, 20)
	run := runTriggered(t, 1, true, different, stepLen)
	if run.accumulators > stepLen*2 {
		t.Errorf("%d accumulators were sent for keys that differ, and %d elements", run.accumulators, run.elements)
	}

	thenHot := slices.Concat(different, slices.Repeat([]int{3}, 200))
	want := runTriggered(t, 1, false, thenHot, stepLen)
	got := runTriggered(t, 1, true, thenHot, stepLen)
	if !slices.Equal(got.panes, want.panes) {
		t.Error("the panes differ from those without pre-aggregation")
	}
	if got.elements > want.elements*2/3 {
		t.Errorf("pre-aggregation did not resume for hot keys: %d of %d elements were sent", got.elements, want.elements)
	}
}

// A sender that was idle does not know that its elements are late, so they arrive in one accumulator.
func TestALateTriggerCountsTheElementsOfAnAccumulator(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var p model.Pipeline
	quiet := &stepSource{manualSplit: manualSplit{name: "quiet", watermark: 1}, idleAfter: us(5)}
	ahead := &stepSource{manualSplit: manualSplit{name: "ahead", watermark: 12}}
	windowed := transforms.Window(transforms.Flatten(transforms.Read[number](&p, quiet), transforms.Read[number](&p, ahead)), model.WindowingStrategy{
		Windows:  windowing.Fixed{Size: us(10)},
		Lateness: us(100),
		Panes:    model.Discarding,
		Trigger:  triggers.AfterWatermark{Late: triggers.AfterCount{N: 3}},
	})
	var timings []model.Timing
	transforms.ForEachElement(transforms.CombinePerKey(windowed, digests), func(_ context.Context, e model.Element[number]) error {
		timings = append(timings, e.Pane.Timing)
		return nil
	})
	h, err := newHarness(&p, layout{parallelism: 1, batch: 8, groups: 8, batchesInMemory: true}, rand.New(rand.NewPCG(1, 1)))
	must(err)
	accumulators := 0
	h.delivered = func(_ *lane, m engine.Message) {
		if m.HasAccumulators {
			accumulators += m.Rows
		}
	}
	step := func(now model.Timestamp) {
		for _, f := range h.feeds {
			must(f.tasks[0].AdvanceProcessingTime(now))
			must(f.read(0, 10))
			must(f.tasks[0].EndStep())
		}
		must(h.drain())
	}

	step(0)
	step(10)
	step(10) // the idle split confirms the watermark of the other source
	quiet.values = make([]number, 3)
	quiet.waiting = []model.Timestamp{2, 3, 4}
	step(11)
	if accumulators != 1 || !slices.Equal(timings, []model.Timing{model.Late}) {
		t.Errorf("%d accumulators have caused the panes %v, want one late pane", accumulators, timings)
	}
}
