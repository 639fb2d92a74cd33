package kafka

import (
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/runners"
)

// ReportAfter returns the report that a job in a session would have if nothing changed for a while.
func ReportAfter(of runners.Job, d time.Duration) runners.Report {
	j, now := of.(*job), time.Now()
	j.mu.Lock()
	judge := reports.NewJudge(j.session.blocks.Plan, slog.New(slog.DiscardHandler))
	j.mu.Unlock()
	judge.Look(j.sight(now))
	sight := j.sight(now.Add(d))
	judge.Look(sight).Add(&sight.Report, true)
	return sight.Report
}
