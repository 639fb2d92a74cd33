package kafka

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// readBacklog runs before a drain. It runs the application on this worker alone, until the sources have read all input
// that existed when it was called. If readBacklog is interrupted, the application is not drained.
func (j *job) readBacklog(ctx context.Context, a *application) error {
	a.readingBacklog.Store(true)
	defer a.readingBacklog.Store(false)

	all, _, err := a.checkVersionCompatible(ctx)
	if err != nil {
		return j.addRemedyToError(err)
	}
	current := all[len(all)-1]
	if current.Drained {
		return nil
	}
	j.Logger.Info("reading the backlog before the drain", "to do", "nothing; to end the input without reading it, add -skip-backlog")
	return j.runSessions(ctx, a, newPipelineVersion(all), &maintenanceOp{activity: "drains the application", completedVerb: "drained", run: (*session).awaitBacklog})
}

// awaitBacklog returns when all key groups have read their backlog. They commit their progress when the session ends.
func (s *session) awaitBacklog() error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return nil
		case <-tick.C:
		}
		// Key group 0, which assigns the splits, is checked first. Each split that it has assigned is therefore either
		// received by another key group or counted as in transit.
		units, inTransit := s.ownedGroupWorkers(), 0
		read := len(units) == s.KeyGroups
		for _, u := range units {
			var b keygroup.Backlog
			var err error
			u.runOnGroupGoroutine(s.ctx, func() {
				err = engine.CallWithRecover(func() (err error) { b, err = u.group.BacklogProgress(); return err })
			})
			if err != nil {
				return pipelineError{error: err}
			}
			read, inTransit = read && b.Read, inTransit+b.Assigned-b.Received
		}
		if read && inTransit == 0 {
			return nil
		}
	}
}
