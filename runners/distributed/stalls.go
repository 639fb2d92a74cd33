package distributed

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/runners"
)

// A stallDetector diagnoses a job on Flink that produces no results although no task has failed. It uses only this
// process's clock, and is safe for concurrent use.
//
// A hung task updates no metrics, but it also acknowledges no checkpoint. A bounded job's checkpoints wait for the end of
// its input, so they prove nothing.
type stallDetector struct {
	logger      *slog.Logger
	isUnbounded bool

	mu          sync.Mutex
	statusDueAt time.Time // when the cluster counts as unreachable, unless it returns the job's status
	pending     pendingCheckpoint
	pendingAt   time.Time // when pending last changed
	findings    []runners.Diagnostic
}

const (
	unreachableThreshold = 30 * time.Second
	// submissionThreshold applies until Flink lists the job, because the job service first uploads its libraries.
	submissionThreshold = 3 * time.Minute
	// hangThreshold is longer than on the other runners, because a checkpoint also waits for queued input.
	hangThreshold  = time.Minute
	stuckThreshold = 5 * time.Minute
)

// update records the status of the job and of its sinks.
func (d *stallDetector) update(now time.Time, s flinkStatus, commits []commitStatus) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.statusDueAt = now.Add(unreachableThreshold)
	if pending := s.checkpoints.oldestPending(); pending != d.pending {
		d.pending = pending
		d.pendingAt = now
	}

	var list []runners.Diagnostic
	if age := now.Sub(d.pendingAt); d.isUnbounded && d.pending.ID > 0 && age >= hangThreshold {
		list = append(list, runners.Diagnostic{
			Kind: runners.StepHangs, Since: d.pendingAt, Stuck: age >= stuckThreshold,
			What: "Results are blocked: a task hangs, or has become very slow",
			Why:  fmt.Sprintf("Checkpoint %d makes no progress: %d of %d tasks have acknowledged it. Nothing is lost.", d.pending.ID, d.pending.Acknowledged, d.pending.Tasks),
			ToDo: []string{
				"Find the first task without an acknowledgement in Flink's list of checkpoints, and check the services, databases and disks that it uses.",
				"Flink restarts the job after `-checkpoint-timeout`.",
			},
		})
	}
	for _, c := range commits {
		list = append(list, c.diagnostics(now)...)
	}
	d.replaceFindings(list)
}

// recordError records a failed request for the job's status.
func (d *stallDetector) recordError(now time.Time, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.statusDueAt.IsZero() {
		d.statusDueAt = now.Add(submissionThreshold)
	}
	if now.Before(d.statusDueAt) {
		return
	}
	d.replaceFindings([]runners.Diagnostic{{
		Kind: runners.ClusterUnreachable, Since: now,
		What: "The job's state is unknown: Flink does not report it",
		Why:  fmt.Sprintf("All figures are out of date. The last request failed with: %v", err),
		ToDo: []string{"Check the job manager, and that `-flink` names the cluster to which the job service submits."},
	}})
}

// replaceFindings logs the new findings, and keeps the start times of the others.
func (d *stallDetector) replaceFindings(list []runners.Diagnostic) {
	for i := range list {
		f := &list[i]
		f.Severity = runners.SeverityError
		f.Stage = -1
		isSame := func(old runners.Diagnostic) bool { return old.Kind == f.Kind && old.Subject == f.Subject }
		if old := slices.IndexFunc(d.findings, isSame); old >= 0 {
			f.Since = d.findings[old].Since
		} else {
			d.logger.Warn(f.What, "why", f.Why, "to do", f.ToDo[0])
		}
	}
	d.findings = list
}

// addTo completes a report.
func (d *stallDetector) addTo(rep *runners.Report) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch rep.State {
	case runners.Starting, runners.Running:
		rep.Findings = slices.Concat(d.findings, rep.Findings)
	case runners.Restarting: // the failure comes first, because it has the cause
		rep.Findings = slices.Concat(rep.Findings, d.findings)
	}
}
