package poison

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A Tracker tracks the poison elements of one job across its attempts. Any goroutine may read Tally. Only the goroutine
// that restarts the job may call the Tracker's methods.
//
// Runners differ only in how these failures count toward the limit of their restart strategy. The direct runner stops
// counting an element's failures once the element is quarantined. The Kafka runner instead exempts a bounded number of
// failures in advance, because a failing key group may move to another worker.
type Tracker struct {
	Tally  QuarantineCounter
	counts FailureCounts
}

// A FailureAssessment describes one failure of a job.
type FailureAssessment struct {
	// Element is the element that caused the failure, or nil.
	Element *engine.FailedElement
	// Exempt is the reason why quarantine does not apply, or "".
	Exempt string
	// Armed is set if a quarantine rule was activated, so that the next job attempt quarantines the element.
	Armed bool
	// Tied is set if another element has failed at least as often. The failures of both elements should then count as no
	// more restarts than those of one element.
	Tied bool
}

// RecordFailure counts the failure err, and activates a quarantine rule once the element that caused it has failed the
// given number of times. The find function looks up that element, and the tasks argument is the job's parallelism. If
// the rules argument is nil, nothing is counted.
func (t *Tracker) RecordFailure(err error, find func(*model.UserError) *engine.FailedElement, rules *Rules, times, tasks int) (a FailureAssessment) {
	if a.Element, a.Exempt = FailedElementOf(err, find); a.Exempt != "" || rules == nil {
		return a
	}
	var s *FailureHistory
	s, a.Armed, a.Exempt = t.counts.RecordFailure(a.Element, rules, times, tasks)
	a.Tied = !a.Armed && a.Exempt == "" && t.counts.HasOtherElementFailedAsOften(s, tasks)
	return a
}
