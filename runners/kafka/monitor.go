package kafka

import (
	"context"
	"runtime/pprof"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file observes the worker every second, and adds the analyzer's diagnostics to reports.

const (
	monitorInterval = time.Second
	// These are the intervals, counted in observations, at which warnings are logged again and quarantine rules are aged.
	// The rules measure their age in checkpoints, which this runner does not take, so ten seconds count as one
	// checkpoint.
	observationsPerWarning, observationsPerRuleAging = 3, 10
	// keyGroupInspectionTimeout is how long the monitor waits for a key group to report what holds its watermark.
	keyGroupInspectionTimeout = 100 * time.Millisecond
)

// startMonitoring monitors the job until stop is called.
func (j *job) startMonitoring(a *application) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		if err := engine.CallWithRecover(func() error { j.monitorUntil(ctx, a); return nil }); err != nil { // monitoring must never fail a job
			j.Logger.Error("worker monitoring failed, so diagnostics are disabled; this is a bug in Millrace", "error", err)
			j.setDiagnostics(nil)
		}
	})
	watching.Go(func() { j.watchTransactions(ctx, a) })
	return func() { cancel(); watching.Wait() }
}

func (j *job) monitorUntil(ctx context.Context, a *application) {
	tick, analyzer := time.NewTicker(monitorInterval), diagnostics.NewAnalyzer(a.blocks.Plan, j.Logger)
	defer tick.Stop()
	for observations := 1; ; observations++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		obs := j.statusSnapshot(time.Now())
		if observations%observationsPerWarning == 0 && obs.Report.Endless && obs.Tasks != nil {
			j.warnings.CheckDroppedElements(obs.Report)
		}
		if observations%observationsPerRuleAging == 0 && obs.Tasks != nil && !slices.ContainsFunc(obs.Report.Member.KeyGroups, func(g runners.KeyGroupReport) bool { return g.Restoring }) {
			j.quarantine.rules.RecordDurableCheckpoint()
		}
		j.setDiagnostics(analyzer.Analyze(obs))
	}
}

func (j *job) setDiagnostics(v *diagnostics.Analysis) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.analysis = v
}

// statusSnapshot returns a snapshot of the job without diagnostics.
func (j *job) statusSnapshot(now time.Time) diagnostics.Observation {
	j.mu.Lock()
	s, obs, restart, waitingReason, failures := j.session, diagnostics.Observation{Report: j.lastReport}, j.restartReport, j.waitingReason, slices.Clone(j.failures)
	j.mu.Unlock()
	if s != nil {
		obs = s.statusSnapshot(now)
	}
	r := &obs.Report
	if r.Restart, r.Failures, obs.Quarantines = restart, failures, j.QuarantineAfter > 0; r.Member != nil {
		member := *r.Member
		member.Waits, r.Member, r.Now = waitingReason, &member, now
	}
	obs.Stalls = j.stalls.List()
	obs.Outages = j.outages.List()
	r.DataWarnings = diagnostics.DataWarnings(j.dataWarnings)
	r.SetAside, obs.QuarantinedIn, obs.QuarantinedAt = j.quarantine.Tally.Read()
	return obs
}

func (j *job) Report() runners.Report {
	obs := j.statusSnapshot(time.Now())
	j.mu.Lock()
	defer j.mu.Unlock()
	j.analysis.Add(&obs.Report, obs.Tasks != nil)
	obs.Report.InboxOpen = j.hasInbox.Load() && (obs.Report.State == runners.Running || !j.clusterFailed) // the inbox is a topic
	obs.Report.Unmet = j.unmet
	obs.Report.Unverified = slices.Clone(j.unverified)
	return obs.Report
}

// taskStatuses returns the status of each stage in all key groups, and adds the groupWorkers' measurements to r. It returns
// nil if no key group is open. The caller holds s.mu.
func (s *session) taskStatuses(r *runners.Report, units []*groupWorker) (all [][]diagnostics.TaskSnapshot) {
	units = slices.DeleteFunc(slices.Clone(units), func(u *groupWorker) bool { return !u.isOpen })
	if len(units) == 0 || s.script != nil { // jobs driven by a test script do not run in real time
		return nil
	}
	for id := range s.blocks.Plan.Stages {
		tasks, stage := make([]diagnostics.TaskSnapshot, s.KeyGroups), &r.Stages[id]
		for g := range tasks {
			t := diagnostics.TaskSnapshot{TaskStatus: engine.TaskStatus{In: model.MaxTimestamp, Held: model.MaxTimestamp, Due: model.MaxTimestamp}, Out: model.MaxTimestamp, Remote: true}
			if others := units[0].stats[id].Others; others != nil {
				t.Out, t.Idle = others[g].Watermark, others[g].Idle
			}
			tasks[g] = t
		}
		for _, u := range units {
			l := u.stats[id]
			t := diagnostics.TaskSnapshot{TaskStatus: l.TaskStatus, Out: l.Watermark, Ended: l.Watermark == model.MaxTimestamp}
			var wait time.Duration
			t.Busy, t.InStep, wait = u.timeMeter.stageTimes(id, r.Now)
			tasks[u.index] = t
			stage.Busy, stage.Wait, r.CatchingUp = stage.Busy+t.Busy, max(stage.Wait, wait), r.CatchingUp || !t.Loaded
			if r.Member.Paused && !t.Ended && s.blocks.Plan.Stages[id].Head.Class == model.Source {
				stage.Blocked++
			}
		}
		all = append(all, tasks)
	}
	return all
}

// watermarkHoldCause returns the reason why a task's watermark is held back. It is used as the Holder callback of a
// [diagnostics.Observation].
func (s *session) watermarkHoldCause(stage, group int) (h engine.HoldCause) {
	ctx, cancel := context.WithTimeout(s.ctx, keyGroupInspectionTimeout)
	defer cancel()
	for _, u := range s.openGroupWorkers([]int{group}) {
		u.runOnGroupGoroutine(ctx, func() {
			if t := u.group.EngineTask(stage); t != nil {
				h = t.HoldCause()
			}
		})
	}
	return h
}

// A stageTimeMeter measures a groupWorker's time per stage.
type stageTimeMeter struct {
	pprofLabels []context.Context // pprof labels, by stage

	recordSentAt time.Time // send time of the record being processed, or zero; used only by the groupWorker

	mu                     sync.Mutex
	currentStage           int
	stageEnteredAt         time.Time
	busyTimes, queueDelays []time.Duration
}

const noStage = -1

func (m *stageTimeMeter) initStages(stages []*plan.Stage) {
	m.currentStage, m.busyTimes, m.queueDelays, m.pprofLabels = noStage, make([]time.Duration, len(stages)), make([]time.Duration, len(stages)), nil
	for _, s := range stages {
		m.pprofLabels = append(m.pprofLabels, diagnostics.ProfileLabels(s))
	}
}

// enterStage is the [keygroup.Host] callback that attributes the following work to a stage.
func (m *stageTimeMeter) enterStage(stage int) {
	labels := context.Background()
	if stage != noStage {
		labels = m.pprofLabels[stage]
	}
	pprof.SetGoroutineLabels(labels)
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.currentStage != noStage {
		m.busyTimes[m.currentStage] += now.Sub(m.stageEnteredAt)
	}
	if m.currentStage, m.stageEnteredAt = stage, now; stage != noStage && !m.recordSentAt.IsZero() {
		m.queueDelays[stage] = max(0, now.Sub(m.recordSentAt))
	}
}

// stageTimes returns a stage's total busy time, the duration of its current work, and the transit time of its last record.
func (m *stageTimeMeter) stageTimes(stage int, now time.Time) (busy, inStep, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.currentStage == stage {
		inStep = max(0, now.Sub(m.stageEnteredAt))
	}
	return m.busyTimes[stage], inStep, m.queueDelays[stage]
}
