package poison

import (
	"context"
	"errors"
	"maps"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file decides which elements to quarantine.

// FailureCounts counts a job's failures per element. It is not safe for concurrent use. The zero value is ready to
// use.
type FailureCounts struct {
	byElement map[ElementID]*FailureHistory
	// rulesSinceLastMatch counts the quarantine rules that were activated since any rule last matched an element.
	// lastMatchCount is the last seen value of Rules.MatchCount.
	rulesSinceLastMatch int
	lastMatchCount      int64
}

// ElementIDOf returns the identity of a failed element.
func ElementIDOf(c *engine.FailedElement) ElementID { return ElementID{c.Node, c.Digest} }

// An ElementID identifies an element of a transform across attempts. It excludes the timestamp, because some sources
// take theirs from the clock.
type ElementID struct {
	node   *model.Node
	digest string
}

// A FailureHistory tracks an element that has failed, but not often enough to be quarantined.
type FailureHistory struct {
	failures                 int
	lastTimestamp            model.Timestamp // the element's timestamp at its last failure
	timestampsDiffer         bool            // the failures had different timestamps
	checkpointsAtLastFailure int             // the job's checkpoint count at the last failure
}

// FailedElementOf returns the element that caused err, or nil. If the failure cannot be handled by quarantining an
// element, exemptReason gives the reason. The find function looks up the element in the job's tasks.
func FailedElementOf(err error, find func(*model.UserError) *engine.FailedElement) (c *engine.FailedElement, exemptReason string) {
	var user *model.UserError
	if errors.As(err, &user) {
		c = find(user)
	}
	if c == nil {
		return nil, "no transform has failed on an element; fix the cause in the error above"
	}
	_, isSink := c.Node.Spec.(engine.SinkSpec)
	switch {
	case errors.As(user, new(interface{ NotCausedByElement() })):
		return c, "the error is marked as not caused by an element"
	case errors.Is(user, context.Canceled):
		return c, "the work was cancelled"
	case isSink && !user.Panic && !isPermanentError(user):
		return c, "the sink has not marked the element as the cause, as transforms.Permanent does"
	}
	return c, c.Exempt
}

func isPermanentError(err error) bool {
	var p model.PermanentError
	return errors.As(err, &p) && p.Permanent()
}

// RecordFailure counts a failure of element c, and activates a quarantine rule once c has failed the given number of
// times. If c cannot be quarantined, exemptReason gives the reason. The tasks argument is the job's parallelism.
func (p *FailureCounts) RecordFailure(c *engine.FailedElement, rules *Rules, times, tasks int) (s *FailureHistory, activated bool, exemptReason string) {
	s = p.countFailure(c, rules.CheckpointCount())
	for _, r := range rules.RulesFor(c.Node) {
		switch {
		case r.Digest != c.Digest:
		case r.CoversTimestamp(c.Timestamp):
			return nil, false, "the element was not recognised on its way to the transform; either your code changes it before it fails, or it was buffered in the transform's state; do not modify input elements, or handle the case in the code"
		case !r.Matched(): // the element has recurred with another timestamp
			rules.Deactivate(r)
			s.failures, s.timestampsDiffer = s.failures+r.Failures, true
		}
	}
	if s.failures < times && !isPermanentError(c.Err) {
		return s, false, ""
	}
	delete(p.byElement, ElementID{c.Node, c.Digest})
	rules.Activate(&Rule{FailedElement: *c, AnyTime: s.timestampsDiffer, Failures: s.failures})
	if matches := rules.MatchCount(); matches != p.lastMatchCount {
		p.lastMatchCount, p.rulesSinceLastMatch = matches, 0
	}
	// A rule may go unmatched because another task fails before the rule's element is replayed. Allow a limited number of
	// unmatched rules, because without a limit the job could restart forever.
	if p.rulesSinceLastMatch++; p.rulesSinceLastMatch > 16+4*tasks {
		return nil, false, "the elements that fail are different in each attempt; maybe they contain the time or a random number; add those downstream of the code that fails"
	}
	return s, true, ""
}

// countFailure counts a failure of element c. The checkpoints argument is the number of checkpoints that the job has
// completed.
func (p *FailureCounts) countFailure(c *engine.FailedElement, checkpoints int) *FailureHistory {
	id := ElementID{c.Node, c.Digest}
	// Forget failures that may be outdated. If a checkpoint has completed since an element failed, the element may have
	// succeeded on a retry. A new failure with an equal value then counts as the same element only if the timestamp is
	// also equal.
	maps.DeleteFunc(p.byElement, func(other ElementID, s *FailureHistory) bool {
		checkpointsSince := checkpoints - s.checkpointsAtLastFailure
		if other == id {
			return checkpointsSince > 0 && s.lastTimestamp != c.Timestamp
		}
		return checkpointsSince > 0 && s.lastTimestamp == model.MinTimestamp || checkpointsSince >= RuleLifetime
	})
	s := p.byElement[id]
	if s == nil {
		if p.byElement == nil {
			p.byElement = map[ElementID]*FailureHistory{}
		}
		s = &FailureHistory{lastTimestamp: c.Timestamp}
		p.byElement[id] = s
	}
	*s = FailureHistory{failures: s.failures + 1, lastTimestamp: c.Timestamp, timestampsDiffer: s.timestampsDiffer || s.lastTimestamp != c.Timestamp, checkpointsAtLastFailure: checkpoints}
	return s
}

// HasOtherElementFailedAsOften reports whether, since the same checkpoint, another element has failed at least as often
// as the element that s tracks. Several tasks may each have a poison element, and any of them may cause a given
// restart. Such elements together must not count as more restarts than a single poison element would.
func (p *FailureCounts) HasOtherElementFailedAsOften(s *FailureHistory, tasks int) bool {
	others, asOften := 0, false
	for _, other := range p.byElement {
		if other != s && other.checkpointsAtLastFailure == s.checkpointsAtLastFailure {
			others, asOften = others+1, asOften || other.failures >= s.failures
		}
	}
	return asOften && others < 2*tasks
}
