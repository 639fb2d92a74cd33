package streamtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/testing/internal/contracts"
	"github.com/millrace/millrace/testing/internal/variations"
)

// SkipChecks turns off [CheckContracts] and [CheckVariations] in [RunJob], which then calls the build function and the pipeline's
// functions only for the script's own steps. Use it if a fake counts its calls, or cannot answer twice. The reason must not be
// empty, and is logged. To keep one of the checks, also pass its option.
//
// If only some transforms may give different results, pass their names to CheckVariations instead.
func SkipChecks(reason string) Option { return func(o *options) { o.skipReason = &reason } }

// addDefaultChecks completes the options of RunJob.
func (o *options) addDefaultChecks(t testing.TB) {
	t.Helper()
	switch {
	case o.skipReason == nil:
		CheckContracts()(o)
		CheckVariations(o.mayVary...)(o)
	case strings.TrimSpace(*o.skipReason) == "":
		t.Fatal(`SkipChecks needs a reason, as in SkipChecks("the fake counts its calls")`)
	default:
		t.Logf("the default checks are skipped: %s", *o.skipReason)
	}
}

const howToSkip = `RunJob's checks call the build function and the pipeline's functions again after the script; if the test cannot allow that, add the option streamtest.SkipChecks("the reason")`

// runChecks follows the script.
func (j *Job) runChecks(o *options, checker *contracts.Checker) {
	t := j.t
	t.Helper()
	isExplained := t.Failed() || o.skipReason != nil

	var errs []error
	if o.watchContracts != nil {
		hasViolations := reportViolations(t, checker, j.running.Pipeline())
		if hasViolations {
			t.Log(howToSkip)
			isExplained = true
		} else {
			errs = append(errs, o.checkTables(j.running.Pipeline(), func() error { return j.repeatTables(o) }))
		}
	}
	if o.varyScripts != nil {
		errs = append(errs, j.checkVariations())
	}

	err := errors.Join(errs...)
	if err != nil && o.skipReason == nil {
		err = fmt.Errorf("%w\nif a transform's results may differ, pass its name to the option streamtest.CheckVariations\n%s", err, howToSkip)
	}
	report(t, err)

	// The repeated calls may fail an assertion of the test itself, in a fake or after RunJob.
	if err == nil && !isExplained {
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(howToSkip)
			}
		})
	}
}

func (j *Job) repeatTables(o *options) error {
	if o.varyScripts != nil && len(o.mayVary) == 0 { // the variations include this comparison
		return nil
	}
	return repeatTables(j.t, j.played)
}

func (j *Job) checkVariations() error {
	j.t.Helper()
	err := variations.Check(j.t, j.played)

	// A job that has no results but the error that the script expects cannot be compared.
	if errors.Is(err, variations.ErrBaseline) && j.expectedError != nil && strings.Contains(err.Error(), *j.expectedError) {
		j.t.Log("the variations are omitted, because the job fails again with the error that the script expects")
		return nil
	}
	return err
}
