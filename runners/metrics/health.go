package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/runners"
)

// This file exports the metrics that portable runners do not provide. Per-split metrics are in splits.go.

func (s sampleWriter) exportHealth(r runners.Report) {
	s.exportDiagnostics(r.Findings, runners.DiagnosticKinds())
	s.add(quarantinedElements, float64(r.SetAside))
	s.exportTables(r.Tables)
	if r.State != runners.Running {
		return // the remaining metrics are measured only while running
	}
	s.addBool(jobCatchingUp, r.CatchingUp)
	for _, x := range r.Stages {
		if len(x.Transforms) == 0 {
			continue
		}
		s.exportStageLoad(x)
		if !r.Checkpoints.At.IsZero() {
			s.add(stageStateBytes, float64(x.StateBytes), x.Transforms[0])
		}
	}
}

// exportStageLoad exports a stage's utilization and pending calls.
func (s sampleWriter) exportStageLoad(x runners.StageReport) {
	name, calls := x.Transforms[0], runners.CallsReport{}
	if x.Calls != nil {
		calls = *x.Calls
	}
	s.add(stageMaxTaskUtilization, x.Busiest, name)
	s.add(stagePendingAsyncCalls, float64(calls.Waiting), name)
	s.add(stageOldestCallAge, calls.Oldest.Seconds(), name)
}

func (s sampleWriter) exportTables(list []runners.TableReport) {
	for _, x := range list {
		s.add(tableRows, float64(x.Rows), x.Name)
	}
}

// exportDiagnostics exports every kind and severity, even at 0, so that an alert can distinguish a healthy job from a
// misspelled label.
func (s sampleWriter) exportDiagnostics(list []runners.Diagnostic, kinds []runners.DiagnosticKind) {
	type class struct {
		kind     runners.DiagnosticKind
		severity runners.Severity
	}
	counts := map[class]int{}
	for _, kind := range kinds {
		counts[class{kind, runners.SeverityWarning}], counts[class{kind, runners.SeverityError}] = 0, 0
	}
	for _, f := range list {
		counts[class{f.Kind, f.Severity}]++
	}
	for c, n := range counts {
		s.add(diagnosticCount, float64(n), string(c.kind), string(c.severity))
	}
}

// exportCommits exports the metrics that require a state directory.
func (s sampleWriter) exportCommits(r runners.Report) {
	s.addTime(lastCheckpointTime, r.Checkpoints.At)
	if every := r.Checkpoints.Every; every > 0 {
		s.add(checkpointInterval, every.Seconds())
	}
	for _, x := range r.Commits {
		var age time.Duration
		if !x.Committing.IsZero() {
			age = max(0, r.Now.Sub(x.Committing)) // the commit may have started while the report was built
		}
		s.add(sinkPendingCommitAge, age.Seconds(), x.Sink)
		s.addTime(sinkLastCommitTime, x.Committed, x.Sink)
		s.addWatermark(sinkCommittedWatermark, x.Complete, x.Sink)
	}
	if r.Latency != nil {
		s.exportHistogram(commitLatency, r.Latency)
	}
}

// exportSpilling exports nothing if state cannot spill to disk, for example without a state directory.
func (s sampleWriter) exportSpilling(x runners.PagingReport) {
	if x == (runners.PagingReport{}) {
		return
	}
	s.add(spillBudget, float64(x.Budget))
	s.add(spillResidentBytes, float64(x.Resident))
	s.add(spillPeakResidentBytes, float64(x.Most))
	s.add(spillEvictedKeys, float64(x.Evicted))
	s.add(spillLoadedKeys, float64(x.Loaded))
	s.add(spillCompressedKeys, float64(x.Compressed))
	s.add(spillMemoryStalls, float64(x.Over))
}

func (s sampleWriter) exportHistogram(m metric, h *runners.Histogram) {
	count, upTo := uint64(0), map[float64]uint64{}
	for i, n := range h.Counts {
		if count += uint64(n); i < len(h.Bounds) {
			upTo[h.Bounds[i].Seconds()] = count
		}
	}
	s.out <- prometheus.MustNewConstHistogram(m.desc, count, h.Seconds, upTo)
}
