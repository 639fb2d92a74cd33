package streamtest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

func ExampleReplay() {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b", "a").
		Watermark(60*second).
		Add(20*second, "a").
		End()
	count := model.KVOf[string, int64]
	counts := streamtest.Capture(perMinute(words, model.Accumulating))
	streamtest.Replay(t, &p, func(t testing.TB) {
		counts.WantPanes(t,
			streamtest.OnTime(firstMinute, count("a", 2), count("b", 1)),
			streamtest.Late(firstMinute, count("a", 3)))
	})
	// Output:
}

func TestPanesAreTheSameInEachRunOfAReplay(t *testing.T) {
	for _, trigger := range []model.Trigger{
		nil,
		triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}},
		triggers.AfterWatermark{Early: triggers.AfterCount{N: 1}, Late: triggers.AfterCount{N: 3}},
		triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 10 * time.Second}, Late: triggers.AfterCount{N: 1}},
	} {
		for _, panes := range []model.PaneMode{model.Discarding, model.Accumulating, model.Retracting} {
			var p model.Pipeline
			words := streamtest.NewStream[string](&p).
				Add(10*second, "a", "b", "a", "a", "c").
				Elapse(10*time.Second).
				Add(70*second, "a", "b", "b").
				Watermark(60*second).
				Add(30*second, "a", "a", "b", "c", "a").
				Watermark(200*second).
				Add(30*second, "d", "d").
				End()
			s := minutes(time.Minute, panes)
			s.Trigger = trigger
			counts := count(words, s)
			captured := streamtest.Capture(counts)
			var first []streamtest.Pane[model.KV[string, int64]]
			streamtest.Replay(t, &p, func(t testing.TB) {
				if first == nil {
					first = captured.Panes()
				}
				captured.WantPanes(t, first...)
				captured.WantDropped(t, 2)
			})
			if len(first) == 0 {
				t.Errorf("no panes of %v", s)
			}
		}
	}
}

func TestWatermarksAreTheSameInEachRunOfAReplay(t *testing.T) {
	var p model.Pipeline
	behind := streamtest.CaptureWatermark(countsHoldingWatermark(&p))
	streamtest.Replay(t, &p, func(t testing.TB) { behind.WantWatermarks(t, model.MinTimestamp, 10*second, 70*second) })
}

// lossyMergeSum is a sum combiner whose Merge ignores the second accumulator. A single task never has two accumulators to
// merge.
type lossyMergeSum struct{}

func (lossyMergeSum) New() int         { return 0 }
func (lossyMergeSum) Add(a, v int) int { return a + v }
func (lossyMergeSum) Result(a int) int { return a }
func (lossyMergeSum) Merge(a, b int) int {
	if a == 0 {
		return b
	}
	return a
}

// Replay finds a bug that appears only with several tasks.
func TestReplayDetectsDependenceOnParallelism(t *testing.T) {
	var p model.Pipeline
	numbers := streamtest.NewStream[int](&p).Bounded().Add(0, 1, 2, 3, 4, 5, 6, 7, 8).End()
	sum := streamtest.Capture(transforms.CombineGlobally(transforms.Reshuffle(numbers), func() model.Combiner[int, int, int] { return lossyMergeSum{} }))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	sum.Want(t, 36)
	said := failureMessage(t, func(t testing.TB) {
		streamtest.Replay(t, &p, func(t testing.TB) { sum.Want(t, 36) })
	})
	if how, _, _ := strings.Cut(said, "\n"); how != "with 2 tasks per stage, and sources read one element at a time:" {
		t.Errorf("Replay reported %s", said)
	}
	if n := strings.Count(said, "did not emit the expected values"); n != 1 {
		t.Errorf("%d failures were reported: %s", n, said)
	}
}

func TestReplayKeepsExplicitOptions(t *testing.T) {
	var p model.Pipeline
	words := streamtest.Capture(streamtest.NewStream[string](&p).Add(0, "a").End())
	runs := 0
	want := func(t testing.TB) {
		runs++
		words.Want(t, "a")
	}
	streamtest.Replay(t, &p, want)
	streamtest.Replay(t, &p, want, streamtest.Parallelism(3))
	streamtest.Replay(t, &p, want, streamtest.Parallelism(3), streamtest.SourceBatch(7))
	if runs != 6+2+1 {
		t.Errorf("%d runs", runs)
	}
}
