package kafka

import (
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/runners"
)

func init() {
	staleOffsetTimeout = 3 * time.Second
	kafkautil.TransactionCheckInterval = time.Second
}

// ReportAfter returns the report that a running job would produce if nothing changed for the duration d.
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

// WaitsToSave reports whether a job that is saving its application is still waiting after it has rechecked its key
// groups. It returns false if the job ends instead.
func WaitsToSave(of runners.Job) bool {
	j := of.(*job)
	j.mu.Lock()
	s := j.session
	j.mu.Unlock()
	if s == nil {
		return false
	}
	for range 3 { // the channel buffers one signal, so three sends guarantee one complete recheck
		select {
		case s.script.idle <- struct{}{}:
		case <-j.Done():
			return false
		}
	}
	return true
}
