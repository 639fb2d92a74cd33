package transforms_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// For any arrival rate and call latency, AsyncBatches emits the same output as Map: each result once, with its
// element's timestamp, in order if requested, and never late. Calls stay within the batch size and concurrency limits.
func TestAsyncBatchesEmitWhatAMapDoes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		calls := transforms.Calls{AtOnce: rapid.IntRange(1, 5).Draw(rt, "at once"), Unordered: rapid.Bool().Draw(rt, "unordered")}
		largest := rapid.IntRange(1, 8).Draw(rt, "largest")
		numbers := source.Sequence{To: int64(rapid.IntRange(1, 60).Draw(rt, "numbers")), Count: 1, Per: time.Duration(rapid.IntRange(1, 1000).Draw(rt, "per")) * time.Millisecond}
		slow := int64(rapid.IntRange(0, 5000).Draw(rt, "slow")) // milliseconds
		var got, want []string
		var mu sync.Mutex
		var under, most, size int
		var late int64
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			numbers.Start = time.Now()
			all := transforms.GenerateSequence(&p, numbers)
			squares := transforms.AsyncBatches(all, calls, largest, func(_ context.Context, ns []int64) ([]int64, error) {
				mu.Lock()
				under++
				most, size = max(most, under), max(size, len(ns))
				mu.Unlock()
				defer func() {
					mu.Lock()
					under--
					mu.Unlock()
				}()
				time.Sleep(time.Duration(ns[0]*ns[0]*7919%(slow+1)) * time.Millisecond)
				for i, n := range ns {
					ns[i] = n * n
				}
				return ns, nil
			})
			recordTimestamps(transforms.Map(all, func(n int64) int64 { return n * n }), &want)
			recordTimestamps(squares, &got)
			transforms.CombineGlobally(transforms.Window(squares, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}), transforms.Counting)
			report, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
			if err != nil {
				t.Fatal(err)
			}
			late = report.Groupings[0].Late + report.Groupings[0].Dropped
		})
		if calls.Unordered {
			slices.Sort(got)
			slices.Sort(want)
		}
		if !slices.Equal(got, want) || int64(len(got)) != numbers.To {
			rt.Fatalf("got %q, want %q", got, want)
		}
		if late > 0 || most > calls.AtOnce || size > largest {
			rt.Fatalf("%d results are late; there were up to %d calls at once, for up to %d elements", late, most, size)
		}
	})
}

// recordTimestamps records the elements and their timestamps. The job must have a single task.
func recordTimestamps(c model.PCollection[int64], to *[]string) {
	transforms.ForEach(transforms.MapElement(c, func(e model.Element[int64]) string {
		return fmt.Sprint(e.Value, " at ", e.Timestamp)
	}), func(text string) { *to = append(*to, text) })
}
