package metrics

import (
	"strconv"

	"github.com/millrace/millrace/runners"
)

// This file has what a process of the runner on Kafka tells. That runner has no checkpoints or findings, and does not
// measure its stages. So these have no series: a 0 would say that all is well.

func (s samples) member(r runners.Report, l *listing) {
	m := r.Member
	s.add(appKeyGroups, float64(m.Of), m.App)
	s.whether(memberWaits, m.Waits != "")
	s.add(memberSteps, float64(m.Steps))
	if !m.LastStepAt.IsZero() {
		s.add(stepDuration, m.LastStep.Seconds())
		s.when(stepTime, m.LastStepAt)
	}
	if r.State != runners.Running { // the report has what it had last, and others have that now
		s.add(memberKeyGroups, 0)
		return
	}
	s.add(memberKeyGroups, float64(len(m.KeyGroups)))
	s.whether(memberPaused, m.Paused && len(m.KeyGroups) > 0) // a spare has no sources
	for _, g := range m.KeyGroups {
		s.keyGroup(g)
	}
	s.tables(r.Tables)
	for _, x := range r.Stages {
		if len(x.Transforms) > 0 {
			s.add(stageTasks, float64(x.Tasks-x.Ended), x.Transforms[0])
		}
	}
	for _, x := range r.Sources {
		s.positions(x, l, r.Now)
	}
}

func (s samples) keyGroup(g runners.KeyGroupReport) {
	group := strconv.Itoa(g.Group)
	s.whether(keyGroupRestoring, g.Restoring, group)
	s.add(keyGroupRestored, float64(g.Restored), group)
	if !g.Restoring { // until then, nobody knows
		s.add(keyGroupLag, g.Lag.Seconds(), group)
		s.add(keyGroupLog, float64(g.LogBytes), group)
	}
}
