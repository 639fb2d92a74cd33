package direct

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/model"
)

// This file decides whether a failure on an element counts toward the restart strategy's limits. Package quarantine
// writes the quarantined elements.

const quarantineOptionHint = "-quarantine-after N, or millrace.Options.QuarantineAfter"

// checkQuarantine validates r.QuarantineAfter. Defaults must already be applied.
func (r Runner) checkQuarantine() error {
	switch {
	case r.QuarantineAfter == 0:
		return nil
	case r.QuarantineAfter < 0:
		return fmt.Errorf("direct: QuarantineAfter is negative; set the number of failures after which an element is quarantined (%s), or 0 for never", quarantineOptionHint)
	case r.Checkpoints.Dir == "":
		return errors.New("direct: quarantine needs a state directory (-state-dir, or millrace.Options.StateDir): the job rolls back to its last checkpoint to skip an element")
	}
	decide, now := r.newRestartDecider(), time.Time{}
	for failures := 1; failures < min(r.QuarantineAfter, maxCountedFailures); failures++ {
		delay, reason := decide(now, 0)
		if reason != "" {
			return fmt.Errorf("direct: quarantine after %d failures (%s) can never take effect, because the job ends at failure %d: %s; choose a smaller number, or allow more restarts (-restart, or millrace.Options.Restart)",
				r.QuarantineAfter, quarantineOptionHint, failures, reason)
		}
		now = now.Add(delay)
	}
	return nil
}

// newQuarantineRules returns a new set of quarantine rules, or nil if quarantine is disabled.
func (r Runner) newQuarantineRules() *poison.Rules {
	if r.QuarantineAfter == 0 {
		return nil
	}
	return poison.NewRules()
}

// quarantinedCount returns the number of elements quarantined across all attempts. It is safe for concurrent use.
func (j *job) quarantinedCount() int64 {
	count, _, _ := j.poisonElements.Tally.Read()
	return count
}

// lastQuarantined returns the transform and time of the last quarantined element, if any. It is safe for concurrent
// use.
func (j *job) lastQuarantined() (transform string, at time.Time) {
	_, transform, at = j.poisonElements.Tally.Read()
	return transform, at
}

// poisonElementTracker tracks the elements on which a job has failed. Except for Tally, it is owned by the job's goroutine.
type poisonElementTracker struct {
	poison.Tracker
	countedFailures       []countedFailure   // the failures that count against the restart strategy
	lastRestartDelay      time.Duration      // the last delay chosen by the restart strategy
	reportedExemptions    map[string]bool    // reasons already reported for not quarantining
	recentElementFailures []*model.UserError // recent failures caused by an element; kept only if quarantine is disabled
}

// A countedFailure is a failure that was counted against the restart strategy.
type countedFailure struct {
	failedAt        time.Time
	attemptDuration time.Duration
	element         poison.ElementID // zero if the failure has no element that can be quarantined
}

// maxCountedFailures bounds poisonElementTracker.countedFailures.
const maxCountedFailures = 10_000

// decideRestart is called after an attempt has failed with err. It returns the delay before the next attempt, or the
// reason for not restarting. It also returns err, annotated with quarantine advice.
func (j *job) decideRestart(a *attempt, err error) (delay time.Duration, reason string, _ error) {
	p, now := &j.poisonElements, j.jobState.Host.Now()
	uptime := now.Sub(a.start)
	if delay, isOutage := j.awaitOutage(err, uptime); isOutage {
		return delay, "", err
	}
	rows := failingrows.ElementsOf(err)
	find := a.sched.FailedElement
	if len(rows) > 0 && rows[0].Digest != "" {
		find = func(*model.UserError) *engine.FailedElement { return rows[0] }
	}
	failed := p.RecordFailure(err, find, j.jobState.Rules, j.cfg.QuarantineAfter, j.cfg.Parallelism)
	c, exemption := failed.Element, failed.Exempt
	if j.jobState.Rules == nil {
		if exemption == "" && p.hasFailedBefore(c.Err) {
			err = fmt.Errorf("%w\nthis element has failed before; to continue without it, quarantine it after N failures (%s)", err, quarantineOptionHint)
		}
		delay, reason = j.failures.decideRestart(err, uptime)
		return delay, reason, err
	}
	var id poison.ElementID
	if exemption == "" {
		id = poison.ElementIDOf(c)
	}
	switch {
	case failed.Armed:
		j.failures.recordFailure(err)
		j.discountQuarantinedFailures(id)
		j.quarantineFailingRows(rows)
		return 0, "", fmt.Errorf("%w\nthe next attempt quarantines this element", err)
	case failed.Tied:
		j.failures.recordFailure(err)
		return p.lastRestartDelay, "", err
	}
	p.countedFailures = append(p.countedFailures[max(0, len(p.countedFailures)-maxCountedFailures):], countedFailure{now, uptime, id})
	p.lastRestartDelay, reason = j.failures.decideRestart(err, uptime)
	if exemption != "" && (p.recordExemptionOnce(c, exemption) || reason != "") {
		err = fmt.Errorf("%w\n-quarantine-after does not apply: %s", err, exemption)
	}
	return p.lastRestartDelay, reason, err
}

// quarantineFailingRows activates a rule for each row, because each further attempt would wait for a retraction again. The
// timestamp of a result may differ between attempts, and does not affect its failure.
func (j *job) quarantineFailingRows(rows []*engine.FailedElement) {
	for _, row := range rows {
		if row.Digest != "" {
			j.jobState.Rules.Activate(&poison.Rule{FailedElement: *row, AnyTime: true, Failures: 1})
		}
	}
}

// discountQuarantinedFailures rebuilds the strategy's state without the failures of a quarantined element.
func (j *job) discountQuarantinedFailures(id poison.ElementID) {
	p := &j.poisonElements
	p.countedFailures = slices.DeleteFunc(p.countedFailures, func(c countedFailure) bool { return c.element == id })
	j.failures.restartDecider = j.cfg.newRestartDecider()
	for _, c := range p.countedFailures {
		j.failures.restartDecider(c.failedAt, c.attemptDuration)
	}
}

// recordExemptionOnce records the reason why element c cannot be quarantined, and reports whether that reason is new
// for c's transform. The element may be nil.
func (p *poisonElementTracker) recordExemptionOnce(c *engine.FailedElement, exemption string) bool {
	if c != nil {
		exemption += c.Node.Name
	}
	if p.reportedExemptions == nil {
		p.reportedExemptions = map[string]bool{}
	}
	news := !p.reportedExemptions[exemption]
	p.reportedExemptions[exemption] = true
	return news
}

// hasFailedBefore reports whether the job has failed on e's element before. Elements match if they have the same text
// or the same timestamp, because the text may contain pointer addresses that differ between attempts.
func (p *poisonElementTracker) hasFailedBefore(e *model.UserError) bool {
	failedBefore := slices.ContainsFunc(p.recentElementFailures, func(b *model.UserError) bool {
		return b.Transform == e.Transform && b.Key == e.Key &&
			(b.Element == e.Element || b.Timestamp == e.Timestamp && e.Timestamp != model.MinTimestamp)
	})
	const maxRecent = 16
	p.recentElementFailures = append(p.recentElementFailures[max(0, len(p.recentElementFailures)-maxRecent):], e)
	return failedBefore
}
