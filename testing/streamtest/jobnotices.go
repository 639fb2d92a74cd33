package streamtest

import (
	"fmt"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// WantWarning asserts that the job reports the data warning with a code, such as "row-skipped", during the given steps. Any
// other data warning fails the test. The codes are in docs/reference/warning-codes.md.
//
// A warning that recurs because a restart reads the same input again need not be expected again.
func (j *Job) WantWarning(code string, steps func()) {
	j.t.Helper()
	if j.expect(func(n scriptedjob.Notice) bool { return n.Code == code && code != "" }, steps) == 0 {
		j.report("the job did not report the data warning %q, but was expected to", code)
	}
}

// WantDropped asserts that the job drops exactly n late elements during the given steps. An element counts for each transform
// and window that drops it. Any other drop fails the test, unless its transform has a [model.LateData] or [model.ExpectDrops].
func (j *Job) WantDropped(n int, steps func()) {
	j.t.Helper()
	var dropped int64
	j.expect(isUnsorted, func() { // an element that OrderByTime drops is also late there
		dropped = j.expect(func(n scriptedjob.Notice) bool { return n.Transform != "" }, steps)
	})
	if dropped != int64(n) {
		j.report("the job has dropped %s as too late, but was expected to drop %d\n%s", plural.Format(dropped, "element"), n, j.running.Status())
	}
}

// WantLate asserts that a source of a [transforms.OrderByTime] reads a record behind the watermark of its partition during the
// given steps, which may be passed on unsorted. Any other such record fails the test, unless the transform has a [model.LateData] or
// [model.ExpectDrops].
func (j *Job) WantLate(steps func()) {
	j.t.Helper()
	if j.expect(isUnsorted, steps) == 0 {
		j.report("no element was too late for OrderByTime, but one was expected to be\n%s", j.running.Status())
	}
}

func isUnsorted(n scriptedjob.Notice) bool { return n.Sorter != "" }

// An expectation counts the notices of a call of WantWarning, WantDropped or WantLate.
type expectation struct {
	matches func(scriptedjob.Notice) bool
	count   int64
}

// expect returns the number of matching notices during the steps.
func (j *Job) expect(matches func(scriptedjob.Notice) bool, steps func()) int64 {
	j.t.Helper()
	e := &expectation{matches: matches}
	j.expectations = append(j.expectations, e)
	steps()
	j.startOnce()
	j.expectations = j.expectations[:len(j.expectations)-1]
	return e.count
}

// checkNotices fails the test for the unexpected notices of a step, once for each subject.
func (j *Job) checkNotices() {
	j.t.Helper()
	for _, n := range j.running.TakeNotices() {
		isExpected := n.IsAccepted || j.caught != nil // a notice may precede the error that the test expects
		for _, e := range j.expectations {
			if e.matches(n) {
				e.count += n.Count
				isExpected = true
			}
		}
		if isExpected || j.reported[n.Subject] {
			continue
		}
		j.reported[n.Subject] = true

		if n.Code != "" {
			j.report("%v\nif the test intends that, enclose the step in job.WantWarning(%q, func() { ... })", n, n.Code)
			continue
		}
		if isUnsorted(n) {
			j.report("%v; let the watermark wait longer\nif the test intends that, enclose the step in job.WantLate(func() { ... })\n%s", n, j.running.Status())
			continue
		}
		j.report("%v; let the watermark wait longer, or allow more lateness\n"+
			"if the test intends that, enclose the step in job.WantDropped(%d, func() { ... })\n%s", n, n.Count, j.running.Status())
	}
}

// report fails the test through Error, like every other assertion, so that a wrapper of testing.TB needs only that method.
func (j *Job) report(format string, args ...any) {
	j.t.Helper()
	text := fmt.Sprintf(format, args...)
	j.t.Error(text)
}
