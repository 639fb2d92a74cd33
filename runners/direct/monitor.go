package direct

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/runners"
)

// This file observes the job every second, including between attempts, and adds the analyzer's diagnostics to
// reports.

const (
	monitorInterval = time.Second
	// Log warnings and state sizes are refreshed at these intervals, counted in observations.
	observationsPerWarning, observationsPerSizeRefresh = 3, 10
	// hotKeyDelayObservations is the number of observations (one per second) before a bounded job logs a hot key. Hot keys do not
	// matter in a job that finishes sooner.
	hotKeyDelayObservations = 10
	// taskInspectionTimeout is how long an observation waits for a running task.
	taskInspectionTimeout = 100 * time.Millisecond
)

// startMonitoring monitors the job until stop is called. Simulations and jobs driven by a test script do not run in
// real time, and are not monitored.
func (j *job) startMonitoring() (stop func()) {
	jobState := j.jobState
	if jobState.Host.Driver != nil {
		return func() {}
	}
	analyzer := diagnostics.NewAnalyzer(jobState.Plan, jobState.Log)
	var fault error
	return runPeriodically(monitorInterval, func() {
		if fault != nil {
			return
		}
		// Monitoring must never fail a job.
		if fault = engine.CallWithRecover(func() error { j.updateDiagnostics(analyzer); return nil }); fault != nil {
			jobState.Log.Error("job monitoring failed, so diagnostics are disabled; this is a bug in Millrace", "error", fault)
			j.setAnalysis(nil)
		}
	})
}

func (j *job) updateDiagnostics(analyzer *diagnostics.Analyzer) {
	j.observeMu.Lock()
	defer j.observeMu.Unlock()
	obs, a := j.snapshotForDiagnostics()
	if a != nil && a.sched.HasScriptedTime() {
		return
	}
	obs.Stalls = j.stalls.List()
	obs.Outages = j.outages.List()
	if a != nil {
		a.logWarnings(&obs)
	}
	j.setAnalysis(analyzer.Analyze(obs))
}

func (j *job) setAnalysis(v *diagnostics.Analysis) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.analysis = v
}

// snapshotForDiagnostics returns the job's current status, as input for the diagnostics analyzer, and the current
// attempt.
func (j *job) snapshotForDiagnostics() (s diagnostics.Observation, a *attempt) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s.Report = j.lastReport; j.ended || j.publishedState == nil {
		return s, nil
	}
	if a = j.attempt; a != nil {
		s.Report, s.Tasks = a.report()
	}
	j.addCrossAttemptStats(&s.Report)
	s.Report.InboxOpen = j.jobState.IsInboxOpen()
	s.Quarantines = j.jobState.Rules != nil
	s.QuarantinedIn, s.QuarantinedAt = j.lastQuarantined()
	return s, a
}

// addCrossAttemptStats adds to r the statistics that are accumulated over all attempts.
func (j *job) addCrossAttemptStats(r *runners.Report) {
	r.Now, r.Endless = j.jobState.Host.Now(), diagnostics.HasUnboundedSource(j.jobState.Plan.Pipeline)
	r.SetAside, r.Rebuild = j.quarantinedCount(), j.jobState.RebuildProgress.Load()
	r.DataWarnings = diagnostics.DataWarnings(j.dataWarnings)
	j.jobState.Commits.Report(r)
}

func (j *job) Report() runners.Report {
	s, a := j.snapshotForDiagnostics()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.ended {
		return j.lastReport
	}
	j.analysis.Add(&s.Report, a != nil)
	return s.Report
}

// withOutages adds the job's outages to the last report of a failed attempt. While the job restarts, that report is its
// only sign of progress.
func (j *job) withOutages(r runners.Report) runners.Report {
	if r.State != runners.Failed || len(j.outages.List()) == 0 {
		return r
	}
	for _, f := range j.Report().Findings {
		if f.Kind == runners.ServerUnavailable {
			r.Findings = append(r.Findings, f)
		}
	}
	return r
}

// logWarnings logs hot keys and, for an unbounded job, the report's warnings. It also adds to s the attempt's state
// sizes and the causes of held watermarks.
func (a *attempt) logWarnings(s *diagnostics.Observation) {
	a.unloggedHotKeys = append(a.unloggedHotKeys, a.sched.DetectHotKeys()...)
	if s.Report.Endless || a.monitorTicks >= hotKeyDelayObservations {
		for _, hot := range a.unloggedHotKeys {
			a.warnings.WarnHotKey(hot.Transform, hot.Key, hot.Part)
		}
		a.unloggedHotKeys = nil
	}
	if a.monitorTicks++; a.monitorTicks%observationsPerWarning == 0 && s.Report.Endless {
		a.warnings.Check(s.Report)
	}
	if a.monitorTicks%observationsPerSizeRefresh == 1 || a.monitorTicks < observationsPerSizeRefresh {
		if sizes := a.saver.Sizes(); sizes != nil {
			a.stateSizes = sizes
		}
	}
	for stage, size := range a.stateSizes {
		s.Report.Stages[stage].StateBytes = size
	}
	s.Holder = func(stage, task int) engine.HoldCause {
		ctx, cancel := context.WithTimeout(a.ctx, taskInspectionTimeout)
		defer cancel()
		return a.sched.WatermarkHoldCause(ctx, stage, task)
	}
}
