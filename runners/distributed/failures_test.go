package distributed

import (
	"errors"
	"fmt"
	"testing"
)

// A bundle fails, and the engine ends another one because of that.
func TestErrorComesFromThePortableRunner(t *testing.T) {
	var f bundleFailures
	if err := f.findReportedFailure("out of memory"); err != nil {
		t.Errorf("before any failure: %v", err)
	}
	cause, ended := errors.New("orders.go:7: Parse: no number\n  element: one"), errors.New("the engine has ended the bundle")
	f.add(cause)
	f.add(ended)
	if err := f.findReportedFailure("bundle 6 failed: " + cause.Error()); err != cause {
		t.Errorf("got %v, want %v", err, cause)
	}
	if err := f.findReportedFailure("out of memory"); err != nil {
		t.Errorf("of a problem that no bundle had: got %v", err)
	}
	for i := range 2 * maxKeptFailures {
		f.add(fmt.Errorf("failure %d", i))
	}
	if len(f.list) != maxKeptFailures {
		t.Errorf("it keeps %d failures, want %d", len(f.list), maxKeptFailures)
	}
}
