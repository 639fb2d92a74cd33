package streamtest_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// optionalSum is an integer sum that is pre-aggregated under a trigger only if isCheap is set.
type optionalSum struct{ isCheap bool }

func (optionalSum) New() int              { return 0 }
func (optionalSum) Add(a, v int) int      { return a + v }
func (optionalSum) Merge(a, b int) int    { return a + b }
func (optionalSum) Result(a int) int      { return a }
func (s optionalSum) MergesCheaply() bool { return s.isCheap }

func (s optionalSum) combiner() model.Combiner[int, int, int] { return s }

// randomSums returns the panes of two combines of a random script with two inputs.
func randomSums(t *testing.T, seed uint64, sum optionalSum) (panes []string) {
	rng := rand.New(rand.NewPCG(seed, 1))
	delay := triggers.AfterProcessingTime{Delay: 2 * time.Second}
	strategy := model.WindowingStrategy{
		Windows:    windowing.Fixed{Size: 10 * time.Second},
		Lateness:   15 * time.Second,
		Panes:      []model.PaneMode{model.Discarding, model.Accumulating, model.Retracting}[rng.IntN(3)],
		Timestamps: []model.TimestampCombiner{model.EndOfWindow, model.Latest}[rng.IntN(2)],
		Trigger: []model.Trigger{
			nil,
			triggers.Repeatedly{Trigger: delay},
			triggers.AfterWatermark{Early: delay, Late: delay},
			triggers.AfterWatermark{Early: delay, Late: triggers.AfterCount{N: 2}},
		}[rng.IntN(4)],
	}

	var p model.Pipeline
	script := streamtest.NewScript(&p)
	inputs := []*streamtest.Stream[int]{streamtest.Input[int](script, "a"), streamtest.Input[int](script, "b")}
	for step := range 60 {
		now := streamtest.At(time.Duration(step) * time.Second)
		switch input := inputs[rng.IntN(2)]; rng.IntN(4) {
		case 0:
			input.Watermark(now)
		case 1:
			input.Elapse(time.Second)
		default:
			input.Add(now.Add(time.Duration(5-rng.IntN(40))*time.Second), slices.Repeat([]int{step}, 1+rng.IntN(5))...)
		}
	}
	script.End()

	numbers := transforms.Window(transforms.Flatten(inputs[0].Collection(), inputs[1].Collection()), strategy)
	byKey := streamtest.Capture(transforms.CombinePerKey(transforms.KeyBy(numbers, func(n int) int { return n % 3 }), sum.combiner))
	total := streamtest.Capture(transforms.CombineGlobally(numbers, sum.combiner))
	streamtest.Run(t, &p, streamtest.Parallelism(1+rng.IntN(3)))

	for _, e := range byKey.Elements() {
		panes = append(panes, fmt.Sprintf("%+v", e))
	}
	for _, e := range total.Elements() {
		panes = append(panes, fmt.Sprintf("%+v", e))
	}
	slices.Sort(panes)
	return panes
}

func TestPreAggregationChangesNoPaneOfAScript(t *testing.T) {
	for seed := range uint64(100) {
		want := randomSums(t, seed, optionalSum{isCheap: false})
		got := randomSums(t, seed, optionalSum{isCheap: true})
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Fatalf("seed %d: with pre-aggregation:\n%s\nwithout:\n%s", seed, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// unmergedSum has a Merge that was never needed, and an initial value that is not neutral.
type unmergedSum struct{}

func (unmergedSum) New() int           { return 100 }
func (unmergedSum) Add(a, v int) int   { return a + v }
func (unmergedSum) Merge(a, _ int) int { return a }
func (unmergedSum) Result(a int) int   { return a }

func TestACombinerThatDoesNotOptInIsNotMergedUnderATrigger(t *testing.T) {
	var p model.Pipeline
	ones := streamtest.NewStream[int](&p).Add(0, 1, 1).Elapse(time.Second).Add(0, 1, 1).End()
	early := transforms.Window(ones, model.WindowingStrategy{
		Windows: windowing.Global{},
		Trigger: triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: time.Minute}},
		Panes:   model.Accumulating,
	})
	sum := func() model.Combiner[int, int, int] { return unmergedSum{} }
	wrapped := transforms.Field(func(n int) int { return n }, sum)
	streamtest.Collect(t, transforms.CombineGlobally(early, sum)).WantFinal(t, model.GlobalWindow, 104)
	streamtest.Collect(t, transforms.CombineGlobally(early, wrapped)).WantFinal(t, model.GlobalWindow, 104)
	streamtest.Run(t, &p)
}
