package aggregation

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// These tests check what happens to the panes of windows that merge into another.

// A mergingWindowFixture is one task of an aggregation with merging windows. Its elements are runes that all have the same key.
type mergingWindowFixture struct {
	*triggerOp
	said []string // the panes emitted since the last call to the wants method
}

func newMergingWindowFixture(s model.WindowingStrategy) *mergingWindowFixture {
	return mergingOf(&model.Windowing{Strategy: s})
}

func mergingOf(w *model.Windowing) *mergingWindowFixture { return mergingIn(nil, w) }

func mergingIn(store *backend.Store, w *model.Windowing) *mergingWindowFixture {
	m := &mergingWindowFixture{}
	op := engine.NewStandaloneOp(&model.Node{Name: "group"}, engine.Config{Context: context.Background(), Of: 1, KeyGroups: 1, Store: store})
	emit := func(at *model.Meta, what string) {
		sign := "+"
		if at.Pane.Retraction {
			sign = "-"
		}
		last := ""
		if at.Pane.Last {
			last = " last"
		}
		m.said = append(m.said, fmt.Sprintf("%s[%d,%d) %s%s", sign, at.Window.Start, at.Window.End, what, last))
	}
	fold := &backend.AccumulatorOps[string]{
		Init:  func(into *string) { *into = "" },
		Merge: func(into, from *string) { *into = sortedRunes(*into + *from) },
	}
	m.triggerOp = newTriggerOp(op, w, w.Strategy.Trigger, newAggregator[int](fold, callbackPaneEmitter(emit)))
	return m
}

// callbackPaneEmitter returns a paneEmitter that passes the accumulator's contents to the say callback.
func callbackPaneEmitter(say func(at *model.Meta, what string)) paneEmitter {
	return paneEmitter{
		fire: func(at *model.Meta, _ backend.Keys, _ backend.Entry, accs backend.AccumulatorSlab, a backend.Entry) {
			say(at, *accs.Value(a).(*string))
		},
		buildPane: func(_ backend.Keys, _ backend.Entry, accs backend.AccumulatorSlab, a backend.Entry, _ any) any {
			pane := *accs.Value(a).(*string)
			return &pane
		},
		emitPane: func(at *model.Meta, pane any) { say(at, *pane.(*string)) },
		paneType: reflect.TypeFor[string](),
	}
}

func sortedRunes(s string) string {
	runes := []rune(s)
	slices.Sort(runes)
	return string(runes)
}

// add adds an element, or retracts it if n is negative.
func (m *mergingWindowFixture) add(what string, n int64, at model.Timestamp) {
	w := m.lifetime.Windows.AssignWindows(nil, at)[0]
	key := 0
	k, fresh := m.keys.Keys.(*backend.Index[int]).FindOrInsert(0, &key)
	o, _ := m.admitElement(w, k, m.keys.PrepareForUpdate(k, fresh), n, at)
	if o == nil {
		return
	}
	acc := m.accs.Value(o.acc).(*string)
	change(acc, what, n)
	if parts := m.windows.preMergeAccs; parts != nil {
		change(parts.Value(parts.currentAccumulator).(*string), what, n)
	}
	m.afterElement(k)
}

func change(acc *string, what string, n int64) {
	if n < 0 {
		*acc = strings.Replace(*acc, what, "", 1)
	} else {
		*acc = sortedRunes(*acc + what)
	}
}

// wants checks the panes emitted since the previous call, and the current watermark hold.
func (m *mergingWindowFixture) wants(t *testing.T, when string, hold model.Timestamp, said ...string) {
	t.Helper()
	if !slices.Equal(m.said, said) || m.Hold() != hold {
		t.Errorf("%s: emitted %q with a watermark hold at %d; want %q and %d", when, m.said, m.Hold(), said, hold)
	}
	m.said = nil
}

const ten = 10 * time.Microsecond

func earlySessions(lateness time.Duration, trigger model.Trigger) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Sessions{Gap: ten}, Lateness: lateness, Trigger: trigger, Panes: model.Retracting}
}

func pairs() model.Trigger { return triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}} }

const noWatermarkHold = model.MaxTimestamp // nothing holds the watermark

func TestMergedWindowsAreRetractedWithTheNextPane(t *testing.T) {
	m := newMergingWindowFixture(earlySessions(ten, pairs()))
	m.add("a", 1, 0)
	m.add("b", 1, 0)
	m.add("c", 1, 15)
	m.add("d", 1, 15)
	m.wants(t, "two sessions have said something", noWatermarkHold, "+[0,10) ab", "+[15,25) cd")
	m.add("e", 1, 8)
	m.wants(t, "they are one that has nothing to say yet, and what they said expires at 20 and 35", 19)
	m.Advance(0, 19)
	m.wants(t, "time goes on", 19)
	m.add("f", 1, 20)
	m.wants(t, "the next pane takes back what it replaces", noWatermarkHold, "-[0,10) ab", "-[15,25) cd", "+[0,30) abcdef")
}

func TestMergedWindowsAreRetractedAtTheEndOfTheNewWindow(t *testing.T) {
	m := newMergingWindowFixture(earlySessions(0, triggers.AfterWatermark{Early: triggers.AfterCount{N: 2}}))
	m.add("a", 1, 0)
	m.add("b", 1, 0)
	m.add("c", 1, 8)
	m.wants(t, "the session has grown since it said something", 9, "+[0,10) ab")
	m.Advance(0, 17)
	m.wants(t, "time goes on", 9)
	m.Advance(0, 18)
	m.wants(t, "the session ends", noWatermarkHold, "-[0,10) ab", "+[0,18) abc last")
}

// The trigger fires only once. An element that is dropped afterwards still merges sessions. When the new session
// expires, it retracts the panes of the old ones and emits their elements in a pane of its own.
func TestMergedWindowsWithFinishedTriggersAreRetractedAtExpiry(t *testing.T) {
	m := newMergingWindowFixture(earlySessions(ten, triggers.AfterCount{N: 1}))
	m.add("a", 1, 0)
	m.add("b", 1, 15)
	m.wants(t, "two sessions have said all that they will", noWatermarkHold, "+[0,10) a last", "+[15,25) b last")
	m.add("c", 1, 8)
	m.wants(t, "an element is dropped, but merges them", 19)
	if m.op.Counts.Dropped != 1 {
		t.Errorf("%d elements were dropped, want 1", m.op.Counts.Dropped)
	}
	m.Advance(0, 34)
	m.wants(t, "time goes on", 19)
	m.Advance(0, 35)
	m.wants(t, "they expire as one", noWatermarkHold, "-[0,10) a last", "-[15,25) b last", "+[0,25) ab last")
}

// A dropped element can extend a window. The window then expires according to its new bounds.
func TestWindowsThatADroppedElementMergedExpireInOrder(t *testing.T) {
	s := earlySessions(0, triggers.AfterCount{N: 1})
	s.Closing = model.FireAlways
	m := newMergingWindowFixture(s)
	for _, at := range []model.Timestamp{-30, -32, -5, -1} {
		m.add("a", 1, at)
	}
	m.Advance(0, -20)
	m.wants(t, "the first session expires", -6+10, "+[-30,-20) a last", "+[-5,5) a last", "-[-30,-20) a last", "+[-32,-20) a last")
	m.Advance(0, 9)
	m.wants(t, "so does the second", noWatermarkHold, "-[-5,5) a last", "+[-5,9) a last")
}

func TestEmptyMergedWindowsAreRetracted(t *testing.T) {
	m := newMergingWindowFixture(earlySessions(ten, pairs()))
	m.add("a", 1, 0)
	m.add("b", 1, 0)
	m.add("a", -1, 3)
	m.wants(t, "a retraction makes the session grow", 12, "+[0,10) ab")
	m.add("b", -1, 3)
	m.wants(t, "nothing is left of it", noWatermarkHold, "-[0,10) ab")
	m.Advance(0, 23)
	m.wants(t, "it expires", noWatermarkHold)
}

// Two sessions fire and then merge. All elements of the first session are then retracted. Its pane must also be
// retracted, or a new session in the same interval would produce a second result.
func TestPaneOutsideItsSessionIsRetractedImmediately(t *testing.T) {
	s := earlySessions(ten, triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: ten}})
	m := mergingOf(&model.Windowing{Strategy: s, Retractions: true})
	m.add("a", 1, 0)
	m.add("b", 1, 15)
	m.AdvanceProcessingTime(20)
	m.wants(t, "both have said something", noWatermarkHold, "+[0,10) a", "+[15,25) b")
	m.add("c", 1, 8)
	m.add("a", -1, 0)
	m.wants(t, "they have merged, and the first element is gone", 19)
	m.add("c", -1, 8)
	m.wants(t, "only the second session is left", noWatermarkHold, "-[15,25) b", "-[0,10) a", "+[15,25) b")
	m.add("d", 1, 0)
	m.AdvanceProcessingTime(40)
	m.wants(t, "there is a new one in the place of the first", noWatermarkHold, "+[0,10) d")
}

// sessionsMergingAtThree is a session WindowFn that merges only if a key has at least three windows. A merge can therefore change windows
// that are far from the new window.
type sessionsMergingAtThree struct{ model.WindowFn }

func (sessionsMergingAtThree) MergeWindows(windows, into []model.Window) {
	copy(into, windows)
	if len(windows) > 2 {
		windowing.MergeOverlapping(windows, into)
	}
}

// A window with unemitted elements merges into a window that has emitted all of its elements. The merge is triggered by
// an element in a third window. The unemitted elements must still be emitted.
func TestMergingDistantWindowsKeepsPendingElements(t *testing.T) {
	s := earlySessions(0, pairs())
	s.Windows, s.Panes = sessionsMergingAtThree{s.Windows}, model.Discarding
	m := newMergingWindowFixture(s)
	m.add("a", 1, 0)
	m.add("b", 1, 0)
	m.add("c", 1, 5)
	m.add("d", 1, 100)
	m.wants(t, "a third window merges two, of which one has something to say", 14, "+[0,10) ab")
	m.Advance(0, 15)
	m.wants(t, "they end", 109, "+[0,15) c last")
}

func TestDistantMergedWindowsAreEvaluated(t *testing.T) {
	s := earlySessions(ten, triggers.AfterWatermark{Early: triggers.AfterCount{N: 1}, Late: triggers.AfterCount{N: 1}})
	s.Windows = sessionsMergingAtThree{s.Windows}
	m := newMergingWindowFixture(s)
	m.add("a", 1, 0)
	m.add("b", 1, 5)
	m.wants(t, "two windows overlap", noWatermarkHold, "+[0,10) a", "+[5,15) b")
	m.add("c", 1, 100)
	m.wants(t, "a third one merges them", 19, "+[100,110) c")
	m.Advance(0, 14)
	m.wants(t, "time goes on", 19)
	m.Advance(0, 15)
	m.wants(t, "they end as one", noWatermarkHold, "-[0,10) a", "-[5,15) b", "+[0,15) ab")
}

// sessionsGrowingOnMerge is a session WindowFn that extends a session by an extra ten ticks on each merge.
type sessionsGrowingOnMerge struct{ model.WindowFn }

func (sessionsGrowingOnMerge) MergeWindows(windows, into []model.Window) {
	windowing.MergeOverlapping(windows, into)
	for i := range into {
		into[i].End += 10
	}
}

func (sessionsGrowingOnMerge) MergesOverlapping() {}

func TestInvalidMergeIntoNeighborFailsTheJob(t *testing.T) {
	for _, other := range []model.Timestamp{24, -14} {
		s := earlySessions(ten, triggers.Default{})
		s.Windows = sessionsGrowingOnMerge{s.Windows}
		m := newMergingWindowFixture(s)
		m.add("a", 1, 0)
		m.add("b", 1, other)
		element := 'c'
		m.op.Enter(m.op.RecordMeta(), &element)
		m.add("c", 1, 5)
		if err := m.op.Err(); (err != nil) != (other > 0) || err != nil && !strings.Contains(err.Error(), "did not merge the overlapping windows [1970-01-01T00:00:00Z, 1970-01-01T00:00:00.000025Z) and [1970-01-01T00:00:00.000024Z,") {
			t.Errorf("with another window at %d, the task ended with %v", other, err)
		}
	}
}

// One window's watermark hold advances with each element, while the earliest hold stays the same. The hold queue must
// not grow with the number of elements.
func TestHoldsAreQueuedByWindow(t *testing.T) {
	m := newMergingWindowFixture(earlySessions(ten, triggers.AfterWatermark{Early: triggers.AfterCount{N: 1 << 20}}))
	m.add("a", 1, 0)
	const far = 100
	for i := range model.Timestamp(1000) {
		m.add("b", 1, far+i)
		if at := m.Hold(); at != 9 {
			t.Fatalf("the watermark is held at %d, want the end of the first session, 9", at)
		}
	}
	if n := len(m.holds.Items); n > 4 {
		t.Errorf("two windows have %d entries", n)
	}
	m.Advance(0, 10)
	m.wants(t, "the first session ends", far+999+9, "+[0,10) a last")
	m.Advance(0, noWatermarkHold)
	m.wants(t, "the input ends", noWatermarkHold, "+[100,1109) "+strings.Repeat("b", 1000)+" last")
}
