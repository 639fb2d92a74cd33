package commit

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/model/sink"
)

type unmounted struct{ error }

func (unmounted) Misplaced()      {}
func (u unmounted) Unwrap() error { return u.error }

func TestClassify(t *testing.T) {
	missing, lost := fmt.Errorf("committing: %w", &sink.MissingOutputError{}), &sink.MissingOutputError{Lost: true}
	for name, tc := range map[string]struct {
		err  error
		a    Attempt
		want Outcome
	}{
		"success":                          {nil, Attempt{First: true}, Committed},
		"any other error":                  {errors.New("disk full"), Attempt{AllowLoss: true}, Failed},
		"missing at the first commit":      {missing, Attempt{First: true}, OutputLost},
		"missing at a repeated commit":     {missing, Attempt{}, AssumedCommitted},
		"known to be uncommitted":          {lost, Attempt{}, OutputLost},
		"loss allowed":                     {lost, Attempt{AllowLoss: true}, OutputLossAccepted},
		"disk not mounted":                 {unmounted{missing}, Attempt{First: true}, Failed},
		"disk not mounted, loss allowed":   {unmounted{missing}, Attempt{First: true, AllowLoss: true}, OutputLossAccepted},
		"prepared for an earlier location": {unmounted{missing}, Attempt{First: true, Relocated: true}, OutputLost},
	} {
		if got, _ := Classify(tc.err, tc.a); got != tc.want {
			t.Errorf("%s: got outcome %d, want %d", name, got, tc.want)
		}
	}
}
