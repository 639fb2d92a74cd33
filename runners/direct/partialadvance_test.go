package direct_test

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A manualTask is the task of a keyed transform, driven manually by the test. It pauses at every opportunity.
type manualTask struct {
	*engine.Task
	t      *testing.T
	outbox int  // the largest number of messages sent in one scheduling step
	steps  int  // so far
	slow   bool // makes every scheduling step slow
}

func newManualTask(t *testing.T, build func(tallies) tallies) *manualTask {
	var p model.Pipeline
	transforms.Reshuffle(build(readRandomKeys(&p, randomKeySource{})))
	pl, err := plan.New(&p)
	if err != nil {
		t.Fatal(err)
	}
	h := &manualTask{t: t}
	task, err := engine.NewTask(engine.Config{
		Context: t.Context(), Stage: pl.Stages[1], Of: 1, KeyGroups: 4, BatchSize: 1, Outbox: 16,
		Pool:        func(*model.Node, int) engine.Pool { return new(sync.Pool) },
		StepTooLong: func() bool { return h.slow },
	})
	if err == nil {
		err = errors.Join(task.Begin(), task.AdvanceProcessingTime(1))
	}
	if err != nil {
		t.Fatal(err)
	}
	h.Task = task
	return h
}

// step runs the given function as one scheduling step, and updates the step count and the peak outbox size.
func (h *manualTask) step(urged bool, do func() error) {
	h.t.Helper()
	if h.AllowPauses(urged); urged {
		h.RequestInterruptForBarrier()
	}
	if err := do(); err != nil {
		h.t.Fatal(err)
	}
	h.outbox, h.steps = max(h.outbox, len(h.Outbox())), h.steps+1
}

func (h *manualTask) take(m engine.Message) { h.step(false, func() error { return h.Receive(m) }) }

// pass delivers the messages followed by a barrier, and drives the task until it has processed the barrier.
func (h *manualTask) pass(messages ...engine.Message) {
	messages = append(messages, engine.Message{Watermark: model.MinTimestamp, Barrier: 1})
	for h.Snapshot() == nil {
		if h.Paused() {
			h.step(true, h.Resume)
		} else {
			h.step(true, func() error { return h.Receive(messages[0]) })
			messages = messages[1:]
		}
	}
}

func (h *manualTask) finish() {
	for h.Paused() {
		h.step(false, h.Resume)
	}
}

// elementsOf returns a message with one element for each of n keys.
func elementsOf(n int64) engine.Message {
	b := &engine.Records[engine.KeyedElement[int64, int64]]{}
	for k := range n {
		b.Rows = append(b.Rows, engine.KeyedElement[int64, int64]{Hash: uint64(k) * 0x9E3779B97F4A7C15, Key: k, Meta: model.Meta{Timestamp: 1, Window: model.GlobalWindow, Pane: model.NoPane}})
	}
	return engine.Message{Batch: b, Watermark: model.MinTimestamp}
}

var endOfInput = engine.Message{Watermark: model.MaxTimestamp}

// timestampsOf counts the elements of c by their timestamps.
func timestampsOf(c tallies, counts map[model.Timestamp]int) tallies {
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[model.KV[int64, int64]]) error {
		counts[e.Timestamp]++
		return nil
	})
	return c
}

func TestTimersThatWereDueBeforeTheEndDoNotSeeIt(t *testing.T) {
	t.Run("by processing time", func(t *testing.T) {
		got := map[model.Timestamp]int{}
		h := newManualTask(t, func(c tallies) tallies {
			return timestampsOf(transforms.ParDoKeyed(c, timerOnlyCountFn{alarm{newCountPerKeyFn(), state.NewProcessingTimer("timer")}}), got)
		})
		h.take(elementsOf(100))
		h.take(engine.Message{Watermark: 50})
		h.step(false, func() error { return h.AdvanceProcessingTime(model.Timestamp(0).Add(time.Hour)) })
		h.pass(endOfInput)
		if h.finish(); !maps.Equal(got, map[model.Timestamp]int{50: 100}) {
			t.Errorf("got %v", got)
		}
	})
	t.Run("by event time", func(t *testing.T) {
		deleted := 0
		h := newManualTask(t, func(c tallies) tallies {
			return transforms.Map(transforms.Changes(transforms.ExpiringTable(c, time.Second)), func(c transforms.Change[model.KV[int64, int64]]) model.KV[int64, int64] {
				if c.Kind == transforms.Delete {
					deleted++
				}
				return c.New
			})
		})
		h.take(elementsOf(100))
		h.take(engine.Message{Watermark: model.Timestamp(0).Add(time.Minute)})
		h.pass(endOfInput)
		if h.finish(); deleted != 100 {
			t.Errorf("%d rows were deleted", deleted)
		}
	})
}

// A repeatingTimerFn emits a thousand times for each key.
type repeatingTimerFn struct{ next state.EventTimer }

func (d repeatingTimerFn) Cells() []state.Cell { return []state.Cell{d.next} }

func (d repeatingTimerFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[model.KV[int64, int64]]) error {
	if e.Value == 0 {
		d.next.Set(e, 2)
	}
	return nil
}

func (d repeatingTimerFn) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[model.KV[int64, int64]]) error {
	if out.Emit(model.KVOf(f.Key, int64(f.At))); f.At <= 1000 {
		d.next.Set(f, f.At+1)
	}
	return nil
}

func TestATaskPausesWhileItFinishesAStepForABatch(t *testing.T) {
	got := map[model.Timestamp]int{}
	h := newManualTask(t, func(c tallies) tallies {
		return timestampsOf(transforms.ParDoKeyed(c, repeatingTimerFn{state.NewEventTimer("next")}), got)
	})
	h.take(elementsOf(10))
	h.take(engine.Message{Watermark: 5000})
	again := elementsOf(5)
	for i := range 5 {
		again.Batch.(*engine.Records[engine.KeyedElement[int64, int64]]).Rows[i].Value = 1
	}
	h.pass(again)
	if got[1001] != 5 {
		t.Errorf("the watermark advance had processed %d keys at the barrier", got[1001])
	}
	if h.finish(); len(got) != 1000 || got[2] != 10 || got[1001] != 10 || h.outbox > 32 {
		t.Errorf("%d times, %d keys at the last; a step has sent %d messages", len(got), got[1001], h.outbox)
	}
}

// After each pause, the task rescans all windows of the key. With very many windows, that scan alone can use up a
// scheduling step.
func TestKeyWithManyWindowsFinishesAStepInFewCalls(t *testing.T) {
	const windows = 8000
	fired := 0
	h := newManualTask(t, func(c tallies) tallies {
		told := transforms.ParDoKeyed(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Microsecond}}), newCountPerKeyFn())
		return transforms.Filter(told, func(model.KV[int64, int64]) bool { fired++; return false })
	})
	inWindows := func(first, end model.Timestamp) engine.Message {
		b := &engine.Records[engine.KeyedElement[int64, int64]]{}
		for at := first; at < end; at++ {
			b.Rows = append(b.Rows, engine.KeyedElement[int64, int64]{Meta: model.Meta{Timestamp: at, Window: model.Window{Start: at, End: at + 1}, Pane: model.NoPane}})
		}
		return engine.Message{Batch: b, Watermark: model.MinTimestamp}
	}
	h.take(inWindows(0, windows))
	h.slow = true
	h.take(engine.Message{Watermark: windows})
	if h.pass(inWindows(windows, windows+1)); fired != windows || h.steps < 10 || h.steps > 60 {
		t.Errorf("%d windows have ended in %d steps", fired, h.steps)
	}
}
