package streamtest

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
)

// WantError runs p, asserts that it fails with an error whose message contains the given text, and returns the error.
// An empty text matches any error. Elements emitted before the failure can be checked with the same assertions as after
// [Run].
//
// Construction errors fail the test. To check those, call p.Err() without running the pipeline.
func WantError(t testing.TB, p *model.Pipeline, text string, opts ...Option) error {
	t.Helper()
	wanted := "an error"
	if text != "" {
		wanted = fmt.Sprintf("an error containing %q", text)
	}
	return wantError(t, p, wanted, func(err error) bool { return strings.Contains(err.Error(), text) }, opts)
}

// WantErrorIs is like [WantError], but asserts that the error matches target according to errors.Is.
func WantErrorIs(t testing.TB, p *model.Pipeline, target error, opts ...Option) error {
	t.Helper()
	return wantError(t, p, fmt.Sprintf("the error %q", target), func(err error) bool { return errors.Is(err, target) }, opts)
}

// WantErrorAs is like [WantError], but asserts that the error has type E according to errors.As, and returns it as
// an E.
func WantErrorAs[E error](t testing.TB, p *model.Pipeline, opts ...Option) (found E) {
	t.Helper()
	wantError(t, p, fmt.Sprintf("an error of type %v", reflect.TypeFor[E]()), func(err error) bool { return errors.As(err, &found) }, opts)
	return found
}

// wantError runs p and fails the test unless p fails with an error for which the predicate argument returns true.
func wantError(t testing.TB, p *model.Pipeline, wanted string, is func(error) bool, opts []Option) error {
	t.Helper()
	out, err := runPipeline(t, p, opts)
	switch {
	case err == nil:
		t.Fatalf("the pipeline succeeded, but was expected to fail with %s", wanted)
	case !is(err):
		t.Fatalf("the pipeline failed with an unexpected error %s\n\nwanted: %s\n\ngot:\n%s", out.describeCurrentStep(), wanted, strings.Join(indentLines("  ", []string{err.Error()}), "\n"))
	}
	return err
}
