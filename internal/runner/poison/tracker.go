package poison

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A Tracker follows the poison elements of one job across its attempts. Tally may be read by any goroutine; the rest
// belongs to the goroutine that restarts the job.
//
// Runners differ only in how failures count against their restart strategy. The direct runner stops counting the failures of
// an element once it is quarantined. The Kafka runner exempts a bounded number of failures in advance, because its key
// groups may move to other workers.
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
	// Armed is set if the next attempt quarantines the element.
	Armed bool
	// Tied is set if another element has failed as often. Together they should use up no more restarts than one element.
	Tied bool
}

// RecordFailure counts the failure err, and arms a rule once its element has failed the given number of times. The function
// find looks up the failed element, and tasks is the parallelism. If rules is nil, nothing is counted.
func (t *Tracker) RecordFailure(err error, find func(*model.UserError) *engine.FailedElement, rules *Rules, times, tasks int) (a FailureAssessment) {
	if a.Element, a.Exempt = FailedElementOf(err, find); a.Exempt != "" || rules == nil {
		return a
	}
	var s *FailureHistory
	s, a.Armed, a.Exempt = t.counts.RecordFailure(a.Element, rules, times, tasks)
	a.Tied = !a.Armed && a.Exempt == "" && t.counts.HasOtherElementFailedAsOften(s, tasks)
	return a
}
