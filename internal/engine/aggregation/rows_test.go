package aggregation

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A key's state in a window is kept until the allowed lateness has passed, and is then removed completely.
func TestAWindowThatHasExpiredIsForgotten(t *testing.T) {
	m := newMergingWindowFixture(model.WindowingStrategy{Windows: windowing.Fixed{Size: ten}, Lateness: ten, Trigger: pairs(), Panes: model.Retracting})
	m.add("a", 1, 3)
	m.add("b", 1, 4)
	for _, step := range []struct {
		watermark model.Timestamp
		keys      int
	}{{9, 1}, {10, 1}, {19, 1}, {20, 0}} {
		m.Advance(0, step.watermark)
		if kept := m.keys.Len(); kept != step.keys {
			t.Errorf("at %d, %d keys are retained, want %d", step.watermark, kept, step.keys)
		}
	}
}

// A key with pending changes is removed once it is empty and its deletion has been emitted. Repeating this does not
// grow the timer queue.
func TestRowWithPendingChangesIsRemoved(t *testing.T) {
	m := newMergingWindowFixture(model.WindowingStrategy{Windows: windowing.Global{}, Trigger: pairs(), Panes: model.Retracting, Timestamps: model.Latest})
	for i := range 10_000 {
		m.add("a", 1, 10)
		if m.add("b", 1, 10); m.keys.Len() != 1 {
			t.Fatalf("round %d: %d keys are retained, want 1", i, m.keys.Len())
		}
		m.add("a", -1, 10)
		if m.add("b", -1, 10); m.keys.Len() != 0 {
			t.Fatalf("round %d: %d empty keys are retained", i, m.keys.Len())
		}
	}
	if n := len(m.eventTimeQueue.Items); n > 100 {
		t.Errorf("%d wakeups are queued", n)
	}
}

// With a count-only trigger, a row that is deleted before being emitted is removed immediately. With a delay trigger,
// the row is kept until the delay elapses, so that reinserting it does not restart the delay.
func TestARowThatWasNeverSentIsForgotten(t *testing.T) {
	delay := triggers.AfterProcessingTime{Delay: ten}
	for _, c := range []struct {
		trigger model.Trigger
		kept    int // the number of keys retained until the delay elapses
	}{
		{triggers.AfterCount{N: 5}, 0},
		{triggers.AfterAny{triggers.AfterCount{N: 5}, triggers.AfterWatermark{}}, 0}, // the window never ends
		{triggers.AfterAny{triggers.AfterCount{N: 5}, delay}, 1},
		{delay, 1},
	} {
		m := newMergingWindowFixture(model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: c.trigger}, Panes: model.Retracting, Timestamps: model.Latest})
		m.AdvanceProcessingTime(0)
		m.add("a", 1, 10)
		m.add("a", -1, 11)
		kept := m.keys.Len()
		m.AdvanceProcessingTime(10)
		if kept != c.kept || m.keys.Len() != 0 || len(m.said) > 0 {
			t.Errorf("%v: %d keys are retained, want %d; %d remain at the end; emitted %q", c.trigger, kept, c.kept, m.keys.Len(), m.said)
		}
	}
}
