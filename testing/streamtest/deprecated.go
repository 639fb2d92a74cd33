package streamtest

import (
	"testing"

	"github.com/millrace/millrace/model"
)

// These functions keep older tests compiling.

// WantPanes is [Collect] followed by [Captured.WantPanes].
//
// Deprecated: Use Collect(t, c).WantPanes(t, ...).
func WantPanes[T any](t testing.TB, c model.PCollection[T], want ...Pane[T]) {
	t.Helper()
	Collect(t, c).WantPanes(t, want...)
}

// Want is [Collect] followed by [Captured.Want].
//
// Deprecated: Use Collect(t, c).Want(t, ...).
func Want[T any](t testing.TB, c model.PCollection[T], want ...T) {
	t.Helper()
	Collect(t, c).Want(t, want...)
}

// WantInWindow is [Collect] followed by [Captured.WantInWindow].
//
// Deprecated: Use Collect(t, c).WantInWindow(t, ...).
func WantInWindow[T any](t testing.TB, c model.PCollection[T], w model.Window, want ...T) {
	t.Helper()
	Collect(t, c).WantInWindow(t, w, want...)
}

// WantEarly is [Collect] followed by [Captured.WantEarly].
//
// Deprecated: Use Collect(t, c).WantEarly(t, ...).
func WantEarly[T any](t testing.TB, c model.PCollection[T], w model.Window, want ...T) {
	t.Helper()
	Collect(t, c).WantEarly(t, w, want...)
}

// WantOnTime is [Collect] followed by [Captured.WantOnTime].
//
// Deprecated: Use Collect(t, c).WantOnTime(t, ...).
func WantOnTime[T any](t testing.TB, c model.PCollection[T], w model.Window, want ...T) {
	t.Helper()
	Collect(t, c).WantOnTime(t, w, want...)
}

// WantLate is [Collect] followed by [Captured.WantLate].
//
// Deprecated: Use Collect(t, c).WantLate(t, ...).
func WantLate[T any](t testing.TB, c model.PCollection[T], w model.Window, want ...T) {
	t.Helper()
	Collect(t, c).WantLate(t, w, want...)
}

// WantFinal is [Collect] followed by [Captured.WantFinal].
//
// Deprecated: Use Collect(t, c).WantFinal(t, ...).
func WantFinal[T any](t testing.TB, c model.PCollection[T], w model.Window, want ...T) {
	t.Helper()
	Collect(t, c).WantFinal(t, w, want...)
}

// WantSame runs the pipeline of a and b, or both their pipelines, and calls [Captured.WantSame].
//
// Deprecated: Use Collect(t, a).WantSame(t, Collect(t, b)). For a single run, [Capture] both and call [Run].
func WantSame[T any](t testing.TB, a, b model.PCollection[T]) {
	t.Helper()
	first, other := Capture(a), Capture(b)
	Run(t, a.Pipeline())
	if b.Pipeline() != a.Pipeline() {
		Run(t, b.Pipeline())
	}
	first.WantSame(t, other)
}

// WantEmpty is [Collect] followed by [Captured.WantEmpty].
//
// Deprecated: Use Collect(t, c).WantEmpty(t).
func WantEmpty[T any](t testing.TB, c model.PCollection[T]) {
	t.Helper()
	Collect(t, c).WantEmpty(t)
}

// WantPanesOfKey is [Collect] followed by [Captured.WantPanesOfKey].
//
// Deprecated: Use Collect(t, c).WantPanesOfKey(t, ...).
func WantPanesOfKey[T any](t testing.TB, c model.PCollection[T], key any, want ...Pane[T]) {
	t.Helper()
	Collect(t, c).WantPanesOfKey(t, key, want...)
}

// WantDropped is [CollectDropped] followed by [CapturedDrops.WantDropped].
//
// Deprecated: Use CollectDropped(t, late).WantDropped(t, ...).
func WantDropped[T any](t testing.TB, late model.PCollection[model.LateElement[T]], want ...Drop[T]) {
	t.Helper()
	CollectDropped(t, late).WantDropped(t, want...)
}

// WantWatermarks is [CollectWatermark] followed by [CapturedWatermark.WantWatermarks].
//
// Deprecated: Use CollectWatermark(t, c).WantWatermarks(t, ...).
func WantWatermarks[T any](t testing.TB, c model.PCollection[T], want ...model.Timestamp) {
	t.Helper()
	CollectWatermark(t, c).WantWatermarks(t, want...)
}
