package diagnostics

import (
	"slices"
	"time"

	"github.com/millrace/millrace/runners"
)

// AnalyzeCounts is like [Analyzer.Analyze] for a job whose tasks cannot be observed, as on Flink. It returns the diagnostics
// that follow from counts, failures and checkpoints, and logs nothing.
func (j *Analyzer) AnalyzeCounts(now time.Time, s Observation) []runners.Diagnostic {
	t := &analysisPass{Analyzer: j, Observation: s, now: now}

	// The counts start over some time after a restart.
	hasKeptCounts := func(before, after runners.GroupingReport) bool {
		return before.OnTime <= after.OnTime && before.Dropped <= after.Dropped
	}
	if n := len(j.samples); n > 0 && !slices.EqualFunc(j.samples[n-1].aggregationReports, s.Report.Groupings, hasKeptCounts) {
		j.samples = nil
	}
	t.recordSample()

	checkpoints := t.checkpointFailureDiagnostics()
	for i := range checkpoints {
		checkpoints[i].ToDo = []string{"Find the cause in the cluster's list of checkpoints. The job recovers automatically when a checkpoint succeeds."}
	}
	return t.dateAndSort(slices.Concat(t.jobFailureDiagnostics(), checkpoints, t.droppedRetractionDiagnostics(),
		t.unmatchedRetractionDiagnostics(), t.lateDropDiagnostics(), t.quarantineDiagnostics(), t.dataWarningDiagnostics()))
}
