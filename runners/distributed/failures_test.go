package distributed

import (
	"errors"
	"fmt"
	"testing"
)

// A bundle fails, which causes the portable runner to abort another bundle.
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
		t.Errorf("for an error that no bundle reported: got %v", err)
	}
	if err := f.findReportedFailure("nothing in progress and no refreshes with non zero pending elements: 68"); err != cause {
		t.Errorf("for a job that has stalled on Prism: got %v, want %v", err, cause)
	}
	for i := range 2 * maxKeptFailures {
		f.add(fmt.Errorf("failure %d", i))
	}
	if len(f.list) != maxKeptFailures {
		t.Errorf("%d failures are retained, want %d", len(f.list), maxKeptFailures)
	}
}
