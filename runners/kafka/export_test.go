package kafka

import (
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/runners"
)

func init() { staleOffsetTimeout = 3 * time.Second }

// ReportAfter returns the report that a job in a session would have if nothing changed for a while.
func ReportAfter(of runners.Job, d time.Duration) runners.Report {
	j, now := of.(*job), time.Now()
	j.mu.Lock()
	judge := diagnostics.NewAnalyzer(j.session.blocks.Plan, slog.New(slog.DiscardHandler))
	j.mu.Unlock()
	judge.Analyze(j.statusSnapshot(now))
	sight := j.statusSnapshot(now.Add(d))
	judge.Analyze(sight).Add(&sight.Report, true)
	return sight.Report
}

// WaitsToSave reports whether a job that saves its app looks at its key groups again, and finds that it must wait. It is
// false if the job ends instead.
func WaitsToSave(of runners.Job) bool {
	j := of.(*job)
	j.mu.Lock()
	s := j.session
	j.mu.Unlock()
	if s == nil {
		return false
	}
	for range 3 { // the signal has room for one, and a whole look lies between the other two
		select {
		case s.script.idle <- struct{}{}:
		case <-j.Done():
			return false
		}
	}
	return true
}
