package diagnostics

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestOnlyACommitWithoutRecentProgressHangs(t *testing.T) {
	now := time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
	for progressed, want := range map[time.Time]int{{}: 1, now.Add(-time.Minute): 1, now.Add(-time.Second): 0} {
		run := analysisPass{Analyzer: &Analyzer{plan: &plan.Plan{Pipeline: new(model.Pipeline)}}, now: now}
		run.Report.Commits = []runners.CommitReport{{Sink: "Write", Committing: now.Add(-time.Hour), Progressed: progressed}}
		if got := run.hungCommitDiagnostics(); len(got) != want {
			t.Errorf("with progress at %v, the diagnostics are %+v", progressed, got)
		}
	}
}
