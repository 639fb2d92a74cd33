package direct

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/saves"
	"github.com/millrace/millrace/runners/direct/internal/steps"
)

// This file decides which elements are set aside. Package steps keeps them from user code, and package saves writes them.

const setAsideOption = "-set-aside N, or millrace.Options.SetAside"

// checkSetAside says what is wrong with r.SetAside. R has its defaults.
func (r Runner) checkSetAside() error {
	switch {
	case r.SetAside == 0:
		return nil
	case r.SetAside < 0:
		return fmt.Errorf("direct: SetAside is negative; say after how many failures an element is set aside (%s), or 0 for never", setAsideOption)
	case r.Checkpoints.Dir == "":
		return errors.New("direct: to set elements aside, a run needs a state directory (-state-dir, or millrace.Options.StateDir): it goes back to its last checkpoint, and on without them")
	}
	decide, now := r.Restart.begin(), time.Time{}
	for failures := 1; failures < min(r.SetAside, longestHistory); failures++ {
		delay, why := decide(now, 0)
		if why != "" {
			return fmt.Errorf("direct: no element can fail %d times (%s), since the run ends at failure %d: %s; choose a smaller number, or allow more restarts (-restart, or millrace.Options.Restart)",
				r.SetAside, setAsideOption, failures, why)
		}
		now = now.Add(delay)
	}
	return nil
}

// rules returns where a run of r keeps its rules, or nil if it sets nothing aside.
func (r Runner) rules() *steps.Rules {
	if r.SetAside == 0 {
		return nil
	}
	return steps.NewRules()
}

// setAside is how many elements all attempts have set aside. Any goroutine may call it.
func (j *job) setAside() int64 {
	count, _, _ := j.poison.tally.Read()
	return count
}

// lastSetAside says where and when the last element was set aside, if any. Any goroutine may call it.
func (j *job) lastSetAside() (transform string, at time.Time) {
	_, transform, at = j.poison.tally.Read()
	return transform, at
}

// poison has what a job knows of the elements at which it has failed. All but tally belongs to the job's goroutine.
type poison struct {
	tally    saves.AsideTally
	suspects map[identity]*suspect
	charges  []charge      // the failures that count against the strategy
	delay    time.Duration // that the strategy has asked for last
	// inVain is how many rules were armed since one has met its element. Matches is Rules.Matches as of then.
	inVain  int
	matches int64
	said    map[string]bool    // why failures cannot be set aside
	before  []*model.UserError // the last failures at elements, if none is set aside
}

// An identity tells an element of a transform from others, in any attempt. It has no timestamp, since some sources take
// theirs from the clock.
type identity struct {
	node   *model.Node
	digest string
}

// A suspect is an element that has failed, but not often enough.
type suspect struct {
	failures    int
	at          model.Timestamp // of the last failure
	anyTime     bool            // the failures had different timestamps
	checkpoints int             // of the run, at the last failure
}

// A charge is a failure that the strategy has decided about.
type charge struct {
	now time.Time
	ran time.Duration
	of  identity // zero if no element can be set aside for it
}

// longestHistory bounds the charges that are kept.
const longestHistory = 10_000

// judge says how long to wait after a has failed with err, or why there is no other attempt. It also returns err, with
// what there is to say about setting its element aside.
func (j *job) judge(a *attempt, err error) (delay time.Duration, why string, _ error) {
	p, now := &j.poison, j.home.Host.Now()
	ran := now.Sub(a.start)
	c, exempt := culprit(a.steps, err)
	if j.home.Rules == nil {
		if exempt == "" && p.repeats(c.Err) {
			err = fmt.Errorf("%w\nthis element has failed before; to go on without it, have it set aside after N failures (%s)", err, setAsideOption)
		}
		delay, why = j.failures.judge(err, ran)
		return delay, why, err
	}
	var id identity
	if exempt == "" {
		s, armed, hopeless := j.accuse(c)
		switch id, exempt = (identity{c.Node, c.Digest}), hopeless; {
		case armed:
			j.failures.count(err)
			j.forgive(id)
			return 0, "", fmt.Errorf("%w\nthe next attempt sets this element aside", err)
		case exempt == "" && p.keepsCompany(s, j.cfg.Parallelism):
			j.failures.count(err)
			return p.delay, "", err
		case exempt != "":
			id = identity{}
		}
	}
	p.charges = append(p.charges[max(0, len(p.charges)-longestHistory):], charge{now, ran, id})
	p.delay, why = j.failures.judge(err, ran)
	if exempt != "" && (p.isNews(c, exempt) || why != "") {
		err = fmt.Errorf("%w\n-set-aside does not apply: %s", err, exempt)
	}
	return p.delay, why, err
}

// culprit returns the element that err is about, or nil. Exempt says why it cannot be set aside.
func culprit(tasks *steps.Scheduler, err error) (c *engine.Culprit, exempt string) {
	var user *model.UserError
	if errors.As(err, &user) {
		c = tasks.Culprit(user)
	}
	if c == nil {
		return nil, "no transform has failed at an element"
	}
	_, writes := c.Node.Spec.(engine.SinkSpec)
	switch {
	case errors.As(user, new(interface{ Blameless() })):
		return c, "the error says that no element is to blame"
	case errors.Is(user, context.Canceled):
		return c, "the work was cancelled"
	case writes && !user.Panic && !permanent(user):
		return c, "the sink has not said that the element is the cause, as transforms.Permanent does"
	}
	return c, c.Exempt
}

func permanent(err error) bool {
	var p model.PermanentError
	return errors.As(err, &p) && p.Permanent()
}

// accuse counts a failure of c, and arms a rule if that is enough. Exempt says why rules do not help.
func (j *job) accuse(c *engine.Culprit) (s *suspect, armed bool, exempt string) {
	p, rules := &j.poison, j.home.Rules
	s = p.suspect(c, rules.Checkpoints())
	for _, r := range rules.Of(c.Node) {
		switch {
		case r.Digest != c.Digest:
		case r.Covers(c.Timestamp):
			return nil, false, "the element was not recognised on its way to the transform; either your code changes it before it fails, or it has waited in the transform's state"
		case !r.Matched(): // it has come with another timestamp
			rules.Disarm(r)
			s.failures, s.anyTime = s.failures+r.Failures, true
		}
	}
	if s.failures < j.cfg.SetAside && !permanent(c.Err) {
		return s, false, ""
	}
	delete(p.suspects, identity{c.Node, c.Digest})
	rules.Arm(&steps.Rule{Culprit: *c, AnyTime: s.anyTime, Failures: s.failures})
	if matches := rules.Matches(); matches != p.matches {
		p.matches, p.inVain = matches, 0
	}
	// Another task may fail before a rule meets its element. But without a limit, the run could restart for ever.
	if p.inVain++; p.inVain > 16+4*j.cfg.Parallelism {
		return nil, false, "the elements that fail are different in each attempt; maybe they contain the time or a random number"
	}
	return s, true, ""
}

// suspect counts a failure of c. The run has taken that many checkpoints.
func (p *poison) suspect(c *engine.Culprit, checkpoints int) *suspect {
	id := identity{c.Node, c.Digest}
	// After a checkpoint, a suspect may have passed, and an equal value may be another element. Only its time tells.
	maps.DeleteFunc(p.suspects, func(other identity, s *suspect) bool {
		since := checkpoints - s.checkpoints
		if other == id {
			return since > 0 && s.at != c.Timestamp
		}
		return since > 0 && s.at == model.MinTimestamp || since >= steps.Patience
	})
	s := p.suspects[id]
	if s == nil {
		if p.suspects == nil {
			p.suspects = map[identity]*suspect{}
		}
		s = &suspect{at: c.Timestamp}
		p.suspects[id] = s
	}
	*s = suspect{failures: s.failures + 1, at: c.Timestamp, anyTime: s.anyTime || s.at != c.Timestamp, checkpoints: checkpoints}
	return s
}

// keepsCompany reports whether another element has failed as often as s, since the same checkpoint. Each task may have
// one, and chance decides which of them fails first. Together they must not use up more restarts than one does.
func (p *poison) keepsCompany(s *suspect, tasks int) bool {
	others, asOften := 0, false
	for _, other := range p.suspects {
		if other != s && other.checkpoints == s.checkpoints {
			others, asOften = others+1, asOften || other.failures >= s.failures
		}
	}
	return asOften && others < 2*tasks
}

// forgive puts the strategy where it would be without the failures of an element.
func (j *job) forgive(id identity) {
	p := &j.poison
	p.charges = slices.DeleteFunc(p.charges, func(c charge) bool { return c.of == id })
	j.failures.decide = j.cfg.Restart.begin()
	for _, c := range p.charges {
		j.failures.decide(c.now, c.ran)
	}
}

// isNews reports whether exempt has not been said of c's transform before. C may be nil.
func (p *poison) isNews(c *engine.Culprit, exempt string) bool {
	if c != nil {
		exempt += c.Node.Name
	}
	if p.said == nil {
		p.said = map[string]bool{}
	}
	news := !p.said[exempt]
	p.said[exempt] = true
	return news
}

// repeats reports whether the run has failed at e's element before. It goes by the text, which may have addresses. Then
// the timestamp tells.
func (p *poison) repeats(e *model.UserError) bool {
	again := slices.ContainsFunc(p.before, func(b *model.UserError) bool {
		return b.Transform == e.Transform && b.Key == e.Key &&
			(b.Element == e.Element || b.Timestamp == e.Timestamp && e.Timestamp != model.MinTimestamp)
	})
	const kept = 16
	p.before = append(p.before[max(0, len(p.before)-kept):], e)
	return again
}
