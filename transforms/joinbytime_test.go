package transforms_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

// A joinStep is a step of a random script for a join: an element of one of its inputs, or
// an advance of that input's watermark. Times are in seconds.
type joinStep struct {
	right, advances bool
	at              int
	key             string
	value           int // unique
}

func drawJoinSteps(rt *rapid.T) (steps []joinStep) {
	var watermarks [2]int
	for i := range rapid.IntRange(0, 40).Draw(rt, "steps") {
		s := joinStep{right: rapid.Bool().Draw(rt, "right"), advances: rapid.IntRange(0, 3).Draw(rt, "advances") == 0, value: i}
		if s.advances {
			w := &watermarks[btoi(s.right)]
			*w += rapid.IntRange(0, 8).Draw(rt, "by")
			s.at = *w
		} else {
			s.at = rapid.IntRange(0, 25).Draw(rt, "at")
			s.key = rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "key")
		}
		steps = append(steps, s)
	}
	return steps
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// endOfSteps is the watermark after the last step, and -endOfSteps is the watermark before the first.
const endOfSteps = 1000

// replay iterates over the steps. It calls the element callback for each element, and the passed callback after each
// step, both with the join's watermark. An element is late if it is behind that watermark.
func replay(steps []joinStep, element func(s joinStep, watermark int), passed func(step, watermark int)) {
	watermarks := [2]int{-endOfSteps, -endOfSteps}
	for i, s := range steps {
		if s.advances {
			watermarks[btoi(s.right)] = s.at
		} else {
			element(s, min(watermarks[0], watermarks[1]))
		}
		passed(i+1, min(watermarks[0], watermarks[1]))
	}
	passed(len(steps)+1, endOfSteps)
}

// runJoinSteps runs the steps through the join that build creates. It returns the join's results, each with its step and
// timestamp, and the dropped values.
func runJoinSteps(t *testing.T, rt *rapid.T, steps []joinStep, build func(a, b orders, late model.Option) model.PCollection[string]) (results []string, dropped []int) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	inputs := []*streamtest.Stream[order]{streamtest.Input[order](s, "left"), streamtest.Input[order](s, "right")}
	for _, step := range steps {
		if in, at := inputs[btoi(step.right)], model.Timestamp(step.at)*second; step.advances {
			in.Watermark(at)
		} else {
			in.Add(at, buy(step.key, step.value))
		}
	}
	s.End()
	var late model.LateData[order]
	joined := streamtest.Capture(build(inputs[0].Collection(), inputs[1].Collection(), late.To()))
	drops := streamtest.Capture(late.Collection())
	streamtest.Run(t, &p, streamtest.Parallelism(rapid.SampledFrom([]int{1, 3}).Draw(rt, "parallelism")))
	for _, e := range joined.Elements() {
		results = append(results, joinResult(e.Step, int(e.Timestamp/second), e.Value))
	}
	for _, e := range drops.Elements() {
		dropped = append(dropped, e.Value.Value.Value)
	}
	joined.WantDropped(t, int64(len(dropped)))
	return results, dropped
}

func joinResult(step, at int, what string) string {
	return fmt.Sprintf("step %d: %s at %d", step, what, at)
}

// wantSameUnordered checks that two lists are equal, ignoring order.
func wantSameUnordered[T interface{ ~int | ~string }](rt rapid.TB, what string, got, want []T) {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		rt.Fatalf("%s\n     %v\nwant %v", what, got, want)
	}
}
