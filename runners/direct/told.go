package direct

import (
	"time"

	"github.com/millrace/millrace/internal/reports"
)

// tellEvery is the time between two looks at a run.
const tellEvery = 3 * time.Second

// tell warns of problems in a run, until the returned function is called: of keys that have a large part of the elements
// and, if the run has no end, of what its reports show.
func (r *run) tell() (stop func()) {
	if r.host.Driver != nil || r.sched.byScript() {
		return func() {}
	}
	toldHot, endless := map[*stage]bool{}, reports.Endless(r.plan.Pipeline)
	return every(tellEvery, func() {
		r.tellHotKeys(toldHot)
		if endless {
			r.warnings.Look(r.report())
		}
	})
}

// byScript reports whether a scripted source sets the time.
func (s *scheduler) byScript() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scripted
}
