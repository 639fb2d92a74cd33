package streamtest

import (
	"testing"

	"github.com/millrace/millrace/model"
)

// WantPanes wants the collection to have emitted exactly these panes, in this
// order.
func (k *Captured[T]) WantPanes(t testing.TB, want ...Pane[T]) {
	t.Helper()
	k.all.wantPanes(t, untypedPanes(want))
}

// Want wants the collection to have emitted exactly these values, in any order and in any
// panes. A value that was retracted does not count.
func (k *Captured[T]) Want(t testing.TB, want ...T) {
	t.Helper()
	k.all.want(t, want)
}

// WantInWindow wants the collection to have emitted exactly these values for window w, in
// any order and in any panes.
func (k *Captured[T]) WantInWindow(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.all.wantInWindow(t, w, want)
}

// WantEarly wants the early panes of window w to have had together exactly these values,
// in any order. Values that were retracted later count, too.
func (k *Captured[T]) WantEarly(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.all.wantTiming(t, model.Early, w, want)
}

// WantOnTime wants the on-time pane of window w to have had exactly these values, in any
// order. Values that were retracted later count, too.
func (k *Captured[T]) WantOnTime(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.all.wantTiming(t, model.OnTime, w, want)
}

// WantLate wants the late panes of window w to have had together exactly these values, in
// any order. Values that were retracted later count, too.
func (k *Captured[T]) WantLate(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.all.wantTiming(t, model.Late, w, want)
}

// WantSame wants this and another collection to have emitted the same values, in any
// order, windows and panes. The other one may be of another run. A value that was
// retracted does not count. Values are compared with the options of k's Capture.
func (k *Captured[T]) WantSame(t testing.TB, other *Captured[T]) {
	t.Helper()
	k.all.wantSame(t, other.all)
}

// WantEmpty wants the collection to have emitted nothing.
func (k *Captured[T]) WantEmpty(t testing.TB) {
	t.Helper()
	k.all.want(t, []T(nil))
}
