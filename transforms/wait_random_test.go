package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An element is emitted exactly when the other input's watermark has passed the corresponding window.
func TestWaitWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		steps := drawJoinSteps(rt)
		size, lateness := rapid.SampledFrom([]int{5, 10, 20}).Draw(rt, "size"), rapid.IntRange(0, 5).Draw(rt, "lateness")
		windows := func(c orders, size, lateness int) orders {
			return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Duration(size) * time.Second}, Lateness: time.Duration(lateness) * time.Second, Panes: model.Accumulating})
		}
		results, dropped := runJoinSteps(t, rt, steps, func(a, b orders, late model.Option) model.PCollection[string] {
			return asLines(transforms.Wait(windows(a, 10, lateness), windows(b, size, 0), late))
		})
		want, tooLate := plainWait(steps, size, lateness)
		wantSameUnordered(rt, "results", results, want)
		wantSameUnordered(rt, "dropped", dropped, tooLate)
	})
}

// plainWait returns the expected output for the left input, which has ten-second windows. The size argument is the
// window size of the right input.
func plainWait(steps []joinStep, size, lateness int) (results []string, dropped []int) {
	for i, s := range steps {
		if s.right || s.advances {
			continue
		}
		end := s.at/10*10 + 10
		end = (end + size - 1) / size * size // the end of the right window that contains the left window's end
		if end+lateness <= watermarkAfterSteps(steps[:i], false) {
			dropped = append(dropped, s.value)
			continue
		}
		step := i + 1
		for step <= len(steps) && watermarkAfterSteps(steps[:step], true) < end {
			step++
		}
		results = append(results, joinResult(step, s.at, fmt.Sprint(buy(s.key, s.value))))
	}
	return results, dropped
}

// watermarkAfterSteps returns the watermark of an input after the given steps.
func watermarkAfterSteps(steps []joinStep, right bool) int {
	watermark := -endOfSteps
	for _, s := range steps {
		if s.advances && s.right == right {
			watermark = s.at
		}
	}
	return watermark
}
