package metrics

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/runners"
)

// This file exports the metrics of a Kafka-runner worker. That runner has no checkpoints and does not measure
// commits, queues or hot keys. Those series are omitted, because a 0 would look healthy.

// workerDiagnosticKinds are the diagnostic kinds that a Kafka-runner worker detects.
var workerDiagnosticKinds = slices.DeleteFunc(runners.DiagnosticKinds(), func(kind runners.DiagnosticKind) bool {
	return slices.Contains([]runners.DiagnosticKind{
		runners.CheckpointsFail, runners.UploadFails, runners.CommitHangs, runners.HotKeyFound, runners.CommitsFail, runners.ClusterUnreachable,
	}, kind)
})

func (s sampleWriter) exportWorker(r runners.Report, l *splitSeriesLimiter) {
	m := r.Member
	s.exportDiagnostics(r.Findings, workerDiagnosticKinds)
	s.add(quarantinedElements, float64(r.SetAside))
	s.add(appKeyGroups, float64(m.Of), m.App)
	s.addBool(workerWaitingToJoin, m.Waits != "")
	s.add(workerTransactions, float64(m.Steps))
	if !m.LastStepAt.IsZero() {
		s.add(transactionDuration, m.LastStep.Seconds())
		s.addTime(lastTransactionTime, m.LastStepAt)
	}
	if r.State != runners.Running { // the report lists key groups that other workers now own
		s.add(workerKeyGroups, 0)
		s.add(workerStandbys, 0)
		return
	}
	s.add(workerKeyGroups, float64(len(m.KeyGroups)))
	s.addBool(workerSourcesPaused, m.Paused && len(m.KeyGroups) > 0) // a worker without key groups has no sources
	restoring := 0
	for _, g := range m.KeyGroups {
		if s.exportKeyGroup(g); g.Restoring {
			restoring++
		}
	}
	s.exportStandbys(m.Standbys)
	s.exportTables(r.Tables)
	if len(m.KeyGroups) > 0 {
		s.addBool(jobCatchingUp, r.CatchingUp || restoring > 0)
	}
	works := restoring < len(m.KeyGroups) // stage and split metrics require at least one restored key group
	for _, x := range r.Stages {
		if len(x.Transforms) > 0 {
			s.exportWorkerStage(x, works)
		}
	}
	for _, x := range r.Sources {
		if works {
			s.exportSplits(x, l, r.Now)
		} else {
			s.exportSplitPositions(x, l, r.Now)
		}
	}
}

func (s sampleWriter) exportWorkerStage(x runners.StageReport, measured bool) {
	name := x.Transforms[0]
	if s.add(stageTasks, float64(x.Tasks-x.Ended), name); !measured {
		return
	}
	s.add(stageBusySeconds, x.Busy.Seconds(), name)
	s.add(stageBlockedTasks, float64(x.Blocked), name)
	s.exportStageLoad(x)
	if x.Wait > 0 { // otherwise the stage has received no record
		s.add(stageTransitTime, x.Wait.Seconds(), name)
	}
}

func (s sampleWriter) exportKeyGroup(g runners.KeyGroupReport) {
	group := strconv.Itoa(g.Group)
	s.addBool(keyGroupRestoring, g.Restoring, group)
	s.add(keyGroupRemoteRestoreBytes, float64(g.Restored), group)
	s.add(keyGroupLocalRestoreBytes, float64(g.Local), group)
	if !g.Restoring { // unknown until restored
		s.add(keyGroupLag, g.Lag.Seconds(), group)
		s.add(keyGroupChangelogBytes, float64(g.LogBytes), group)
	}
	if !g.Restoring && !g.BacklogPartial {
		s.add(backlog, float64(g.Backlog), group)
	}
}

func (s sampleWriter) exportStandbys(list []runners.StandbyReport) {
	s.add(workerStandbys, float64(len(list)))
	for _, x := range list {
		group := strconv.Itoa(x.Group)
		s.addBool(standbyCaughtUp, x.Current, group)
		if x.Current || x.Behind > 0 { // the end of the changelog is unknown before the first fetch
			s.add(standbyLag, float64(x.Behind), group)
		}
	}
}
