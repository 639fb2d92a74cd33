package streamtest

import (
	"testing"

	"github.com/millrace/millrace/model"
)

// WantPanes asserts that the collection emitted exactly these panes, in this order.
func (k *Captured[T]) WantPanes(t testing.TB, want ...Pane[T]) {
	t.Helper()
	k.recording.wantPanes(t, untypedPanes(want))
}

// Want asserts that the collection emitted exactly these values, in any order and in any panes. Retracted values are
// excluded.
func (k *Captured[T]) Want(t testing.TB, want ...T) {
	t.Helper()
	k.recording.wantValues(t, want)
}

// WantInWindow asserts that the collection emitted exactly these values for window w, in any order and in any panes.
func (k *Captured[T]) WantInWindow(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.recording.wantInWindow(t, w, want)
}

// WantEarly asserts that the early panes of window w together contained exactly these values, in any order. Values
// that were later retracted are included.
func (k *Captured[T]) WantEarly(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.recording.wantTiming(t, model.Early, w, want)
}

// WantOnTime asserts that the on-time pane of window w contained exactly these values, in any order. Values that
// were later retracted are included.
func (k *Captured[T]) WantOnTime(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.recording.wantTiming(t, model.OnTime, w, want)
}

// WantLate asserts that the late panes of window w together contained exactly these values, in any order. Values
// that were later retracted are included.
func (k *Captured[T]) WantLate(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.recording.wantTiming(t, model.Late, w, want)
}

// WantSame asserts that two captured collections contain the same values, regardless of order, window and pane. The
// collections may come from different jobs. Retracted values are excluded. Values are compared using the options passed
// to the Capture call that created k.
func (k *Captured[T]) WantSame(t testing.TB, other *Captured[T]) {
	t.Helper()
	k.recording.wantSameValues(t, other.recording)
}

// WantEmpty asserts that the collection emitted nothing.
func (k *Captured[T]) WantEmpty(t testing.TB) {
	t.Helper()
	k.recording.wantValues(t, []T(nil))
}
