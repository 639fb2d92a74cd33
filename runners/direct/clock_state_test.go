package direct_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// numbersAt returns a source that emits one number at each of the given offsets from the start time.
func numbersAt(begun time.Time, times ...time.Duration) *numbers {
	return &numbers{n: len(times), unbounded: true, onRead: func(_ context.Context, next int) (*source.Status, error) {
		if next == len(times) {
			return &source.Status{ResumeAfter: time.Second}, nil
		}
		if wait := times[next] - time.Since(begun); wait > 0 {
			return &source.Status{ResumeAfter: wait}, nil
		}
		return nil, nil
	}}
}

// runWithClockAheadThenCorrect runs a pipeline three times: for 30 seconds with a clock that is ahead, for five seconds with the correct
// clock, and again for several minutes. It returns the events recorded by the last job.
func runWithClockAheadThenCorrect(t *testing.T, ahead time.Duration, build func(out *timedEventRecorder, begun time.Time) *model.Pipeline) (out *timedEventRecorder) {
	t.Helper()
	// Sources are polled every second, and a wall-time watermark reflects the last poll. Stop slightly later, so that the
	// stop does not race with the poll.
	const afterTheRead = time.Millisecond
	fs, begun := vfs.NewMem(), time.Now()
	last := time.Duration(thorough.Size(3, 10)) * time.Minute
	for _, r := range []struct{ ahead, lasts time.Duration }{{ahead, 30 * time.Second}, {0, 5 * time.Second}, {0, last}} {
		out = &timedEventRecorder{}
		runner := checkpointingRunner(fs).By(newSettableWallClock(r.ahead).read)
		runner.Stop, runner.SourceBatch = after(r.lasts+afterTheRead), 1
		if _, err := runner.Run(t.Context(), build(out, begun)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	return out
}

// An element arrives while the clock is a year ahead. After the clock is corrected, its timer and its pane still fire
// on time, a minute after the element.
func TestTimersSetByAFastClockFireOnTime(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	synctest.Test(t, func(t *testing.T) {
		out := runWithClockAheadThenCorrect(t, year, (*timedEventRecorder).build)
		out.want(t, "a timer after 1m10s", "a pane after 1m10s", "a window after 1m0s")
	})
}

// customDelayTrigger is a user-defined trigger, which the engine cannot treat as a built-in one.
type customDelayTrigger struct{ triggers.AfterProcessingTime }

// Each trigger receives an element after ten seconds.
func TestTriggersOfAClockThatWasAheadFireInTime(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	minute := triggers.AfterProcessingTime{Delay: time.Minute}
	for _, tt := range []struct {
		name    string
		trigger model.Trigger
		want    string
	}{
		{"custom trigger", customDelayTrigger{minute}, "a pane after 1m10s"},
		{"AfterAll with a subtrigger that is due", triggers.AfterAll{triggers.AfterProcessingTime{Delay: 10 * time.Second}, minute}, "a pane after 1m10s"},
		{"AfterAny with a count trigger", triggers.AfterAny{triggers.AfterCount{N: 5}, minute}, "a pane after 1m10s"},
		{"aligned to the minute", triggers.AfterProcessingTime{Delay: time.Minute, Align: time.Minute}, "a pane after 2m0s"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				out := runWithClockAheadThenCorrect(t, year+20*time.Second, func(out *timedEventRecorder, begun time.Time) *model.Pipeline {
					var p model.Pipeline
					all := transforms.Window(numbersAt(begun, 10*time.Second).read(&p), model.WindowingStrategy{
						Windows: windowing.Global{}, Panes: model.Discarding, Trigger: triggers.Repeatedly{Trigger: tt.trigger},
					})
					out.told(transforms.CombineGlobally(all, transforms.Sum), "a pane", begun)
					return &p
				})
				out.want(t, tt.want)
			})
		})
	}
}

// State with a one-minute TTL is written while the clock is a year ahead. After the clock is corrected, the state lives
// for the rest of that minute rather than for a year.
func TestCellsOfAClockThatWasAheadExpireInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := runWithClockAheadThenCorrect(t, year, func(out *timedEventRecorder, begun time.Time) *model.Pipeline {
			var p model.Pipeline
			minute := state.ExpireAfterProcessingTime(time.Minute)
			value, sum, bag := state.NewValue[int]("value", minute), state.NewCombining("sum", transforms.Sum[int](), minute), state.NewBag[int]("bag", minute)
			set, table, many := state.NewSet[int]("set", minute), state.NewMap[int, int]("map", minute), state.NewMultimap[int, int]("multimap", minute)
			list := state.NewOrderedList[int]("list", minute)
			keyed := transforms.KeyBy(numbersAt(begun, 10*time.Second, 65*time.Second, 75*time.Second).read(&p), func(int) int { return 0 })
			transforms.DoKeyed(keyed, []state.Cell{value, sum, bag, set, table, many, list}, func(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
				_, hasValue := value.Lookup(e)
				_, hasSum := sum.Lookup(e)
				_, hasEntry := table.Lookup(e, 1)
				has := []bool{hasValue, hasSum, bag.Len(e) > 0, set.Has(e, 1), hasEntry, many.Has(e, 1), list.Len(e) > 0}
				out.say(fmt.Sprint(has), begun)
				if e.Value == 0 {
					value.Set(e, 1)
					sum.Add(e, 1)
					bag.Add(e, 1)
					set.Add(e, 1)
					table.Put(e, 1, 1)
					many.Add(e, 1, 1)
					list.Add(e, e.Timestamp, 1)
				}
				return nil
			})
			return &p
		})
		out.want(t, "[true true true true true true true] after 1m5s", "[false false false false false false false] after 1m15s")
	})
}
