package transforms

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A joinedKey is the state of a timeJoin for one key.
type joinedKey[B any] struct {
	*state.Local
	by  timeJoin[string, B]
	out []string
}

func newJoinedKey[B any](by timeJoin[string, B]) *joinedKey[B] {
	return &joinedKey[B]{Local: state.NewLocal(by.Cells()...), by: by}
}

func (k *joinedKey[B]) emit(_ model.Timestamp, a string, b B, _, _ bool) {
	k.out = append(k.out, fmt.Sprint(a, b))
}

// advance advances the watermark and fires the due timers one at a time.
func (k *joinedKey[B]) advance(to model.Timestamp) {
	for {
		timers := k.Timers()
		if len(timers) == 0 || timers[0].At > to {
			break
		}
		for _, f := range k.AdvanceWatermark(timers[0].At) {
			k.by.onTimer(k, f.Name, f.At, to, k.emit)
		}
	}
	k.AdvanceWatermark(to)
}

func TestJoinAsOfKeepsTheVersionsThatMayBeNeeded(t *testing.T) {
	by := newAsOf[string, string](0, 0, nil)
	k := newJoinedKey(by)
	for at := model.Timestamp(10); at <= 50; at += 10 {
		by.processRight(k, at, 0, "v", false, k.emit)
	}
	by.processLeft(k, 25, 0, "a", k.emit)
	by.processLeft(k, 45, 0, "b", k.emit)
	for _, step := range []struct {
		watermark         model.Timestamp
		versions, waiting int
	}{{0, 5, 2}, {19, 5, 2}, {20, 4, 2}, {25, 4, 2}, {26, 4, 1}, {49, 2, 0}, {50, 1, 0}, {1000, 1, 0}} {
		k.advance(step.watermark)
		if v, w := by.versions.Len(k), by.pendingElements.Len(k); v != step.versions || w != step.waiting {
			t.Errorf("at %d: %d versions and %d elements, want %d and %d", step.watermark, v, w, step.versions, step.waiting)
		}
	}
	if len(k.Timers()) > 0 || k.Err() != nil || !slices.Equal(k.out, []string{"av", "bv"}) {
		t.Errorf("in the end: %v, %v, %q", k.Timers(), k.Err(), k.out)
	}
}

// A key uses no memory once its last version has expired or is a deletion.
func TestJoinAsOfForgetsKeys(t *testing.T) {
	ends := newAsOf[string, string](30*time.Microsecond, 0, nil)
	k := newJoinedKey(ends)
	ends.processRight(k, 10, 0, "v", false, k.emit)
	ends.processRight(k, 20, 0, "w", false, k.emit)
	for _, step := range []struct {
		watermark model.Timestamp
		versions  int
	}{{19, 2}, {20, 1}, {49, 1}, {50, 0}} {
		if k.advance(step.watermark); ends.versions.Len(k) != step.versions {
			t.Errorf("at %d: %d versions, want %d", step.watermark, ends.versions.Len(k), step.versions)
		}
	}
	if len(k.Timers()) > 0 || k.Err() != nil {
		t.Errorf("in the end: %v, %v", k.Timers(), k.Err())
	}

	deletes := newAsOf[string, *string](0, 0, nil)
	d := newJoinedKey(deletes)
	deletes.processRight(d, 10, 0, new("v"), false, d.emit)
	deletes.processRight(d, 20, 0, nil, false, d.emit)
	deletes.processRight(d, 30, 0, new("w"), false, d.emit)
	deletes.processRight(d, 40, 0, nil, false, d.emit)
	for _, step := range []struct {
		watermark model.Timestamp
		versions  int
	}{{19, 4}, {20, 2}, {30, 2}, {39, 2}, {40, 0}} {
		if d.advance(step.watermark); deletes.versions.Len(d) != step.versions {
			t.Errorf("at %d: %d versions, want %d", step.watermark, deletes.versions.Len(d), step.versions)
		}
	}
	if len(d.Timers()) > 0 || d.Err() != nil {
		t.Errorf("in the end: %v, %v", d.Timers(), d.Err())
	}
}

func TestLeftJoinWithinReleasesWhatCannotMatch(t *testing.T) {
	for _, full := range []bool{false, true} {
		by := newJoinWithin[string, string](Within{Before: 2 * time.Microsecond, After: 5 * time.Microsecond}, full)
		k := newJoinedKey(by)
		by.processLeft(k, 10, 0, "a", k.emit)
		by.processLeft(k, 20, 0, "b", k.emit)
		by.processRight(k, 10, 0, "c", false, k.emit)
		by.processRight(k, 40, 0, "d", false, k.emit)
		for _, step := range []struct {
			watermark     model.Timestamp
			lefts, rights int
		}{{12, 2, 2}, {13, 2, 1}, {15, 2, 1}, {16, 1, 1}, {25, 1, 1}, {26, 0, 1}, {42, 0, 1}, {43, 0, 0}} {
			k.advance(step.watermark)
			if l, r := kept(&by.lefts, k), kept(&by.rights, k); l != step.lefts || r != step.rights {
				t.Errorf("full %v, at %d: %d and %d elements, want %d and %d", full, step.watermark, l, r, step.lefts, step.rights)
			}
		}
		if len(k.Timers()) > 0 || k.Err() != nil {
			t.Errorf("in the end: %v, %v", k.Timers(), k.Err())
		}
	}
}

func kept[T any](w *intervalJoinSide[T], s state.Scope) int {
	if w.outer {
		return w.elements.Len(s) + w.unmatched.Len(s)
	}
	return w.elements.Len(s)
}
