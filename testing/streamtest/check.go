package streamtest

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
)

// wantPanes implements [Captured.WantPanes]; the following methods implement the other assertions. A want parameter
// of type any is a slice of expected values.
func (k *recording) wantPanes(t testing.TB, want []expectedPane) {
	t.Helper()
	if k.requireRun(t) {
		k.checkPanes(t, "", k.emitted, want)
	}
}

func (k *recording) wantValues(t testing.TB, want any) {
	t.Helper()
	if k.requireRun(t) {
		k.checkValues(t, "", k.emitted, want)
	}
}

func (k *recording) wantInWindow(t testing.TB, w model.Window, want any) {
	t.Helper()
	if k.requireRun(t) {
		k.checkValues(t, " in "+formatWindow(w), k.filterElements(func(e Fired[any]) bool { return e.Window == w }), want)
	}
}

func (k *recording) wantTiming(t testing.TB, timing model.Timing, w model.Window, want any) {
	t.Helper()
	if k.requireRun(t) {
		k.checkValues(t, " in "+timing.String()+" panes of "+formatWindow(w), k.filterElements(func(e Fired[any]) bool {
			return e.Window == w && e.Pane.Timing == timing && !e.Pane.Retraction
		}), want)
	}
}

func (k *recording) wantSameValues(t testing.TB, other *recording) {
	t.Helper()
	if !k.requireRun(t) || !other.requireRun(t) {
		return
	}
	missing, extra, matched := k.matchValues(k.unretractedValues(k.emitted), k.unretractedValues(other.emitted))
	if len(missing)+len(extra) > 0 {
		t.Error(k.explainCollectionDiff(other, missing, extra, matched))
	}
}

// checkPanes asserts that the emitted elements form exactly the expected panes. The scope argument describes the
// selected elements in the failure message.
func (k *recording) checkPanes(t testing.TB, scope string, fired []Fired[any], want []expectedPane) {
	t.Helper()
	byIndex := slices.ContainsFunc(want, func(p expectedPane) bool { return p.index != nil })
	got := groupIntoPanes(fired, byIndex)
	want = resolveStepNames(t, k.job.playback, want)
	if !slices.EqualFunc(want, got, k.matchesPane) {
		t.Error(k.explainPanes(scope, want, got))
	}
}

// checkValues asserts that the emitted elements, net of retractions, have exactly the expected values.
func (k *recording) checkValues(t testing.TB, scope string, fired []Fired[any], want any) {
	t.Helper()
	missing, extra, matched := k.matchValues(toAnySlice(want), k.unretractedValues(fired))
	if len(missing)+len(extra) > 0 {
		t.Error(k.explainValues(scope, missing, extra, matched))
	}
}

// unretractedValues returns the emitted values that were not retracted. A retraction without a matching value is
// returned as a value, so that the assertion fails.
func (k *recording) unretractedValues(fired []Fired[any]) []any {
	var emitted, retracted []any
	for _, e := range fired {
		if e.Pane.Retraction {
			retracted = append(retracted, e.Value)
		} else {
			emitted = append(emitted, e.Value)
		}
	}
	unmatched, left, _ := k.matchValues(retracted, emitted)
	return append(left, unmatched...)
}
