package distributed

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/runners"
)

// A jobHealth logs and reports the failures of a running job. Beam's job service reports none while Flink restarts the
// job, so they come from Flink's REST API or from the workers of this process. It is safe for concurrent use.
type jobHealth struct {
	logger *slog.Logger
	// outages lists the unavailable servers that have failed a task.
	outages outage.Registry

	mu       sync.Mutex
	failures []loggedFailure // newest first
	// unhealthyUntil is when the job counts as recovered, unless it fails again. A job that fails on the same element after
	// each restart runs briefly in between, which must not make it ready.
	unhealthyUntil time.Time

	// The remaining fields are zero without Flink's REST API.
	flink      flinkStatus
	restarts   int
	isStarting bool // Flink has not run the job yet
}

type loggedFailure struct {
	runners.Failure
	loggedAt time.Time
}

const (
	recoveryTime = 30 * time.Second
	// failureLogInterval is the minimum time between two log records for the same failure.
	failureLogInterval  = time.Minute
	maxReportedFailures = 10
)

// addFailure records a failure. Texts with the same first line count as one failure, because stack traces vary.
func (h *jobHealth) addFailure(now time.Time, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addFailureLocked(now, now, text)
}

func (h *jobHealth) addFailureLocked(at, now time.Time, text string) {
	if transform, cause := parseOutage(text); cause != nil && now.Sub(at) < recoveryTime {
		h.outages.Record(transform, cause, 0)
	}

	var f loggedFailure
	f.Error, _, _ = strings.Cut(text, "\n")
	if i := slices.IndexFunc(h.failures, func(other loggedFailure) bool { return other.Error == f.Error }); i >= 0 {
		f = h.failures[i]
		h.failures = slices.Delete(h.failures, i, i+1)
	}
	f.At = at
	f.Times++
	if now.Sub(f.loggedAt) >= failureLogInterval {
		f.loggedAt = now
		h.logger.Error("a task of the job failed", "times", f.Times, "error", text)
	}
	h.failures = slices.Insert(h.failures[:min(len(h.failures), maxReportedFailures-1)], 0, f)
	h.unhealthyUntil = at.Add(recoveryTime)
}

// update records the status that Flink reports.
func (h *jobHealth) update(now time.Time, s flinkStatus) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range slices.Backward(s.exceptions) {
		if e.Timestamp > h.flink.lastFailureMillis() {
			h.restarts++
			h.addFailureLocked(h.failureTime(now, e), now, explainLostWorker(e.cause()))
		}
	}
	h.flink = s
	h.isStarting = h.isStarting && (s.state == "INITIALIZING" || s.state == "CREATED" || s.hasWaitingTasks)
}

// failureTime returns when a new exception has occurred. The first status has the job's whole history. Later exceptions are
// recent, so they do not depend on Flink's clock.
func (h *jobHealth) failureTime(now time.Time, e flinkException) time.Time {
	at := time.UnixMilli(e.Timestamp)
	if h.flink.state == "" && at.Before(now) {
		return at
	}
	return now
}

// hasFlinkStatus reports whether Flink has ever returned the job's status.
func (h *jobHealth) hasFlinkStatus() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.flink.state != ""
}

// addTo completes a report.
func (h *jobHealth) addTo(rep *runners.Report, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.failures {
		rep.Failures = append(rep.Failures, f.Failure)
	}
	rep.Checkpoints = h.flink.checkpoints.report()
	if rep.State == runners.Stopped || rep.State == runners.Finished { // the end of a job aborts its pending checkpoint
		rep.Checkpoints.InARow = 0
	}
	rep.Restart.Restarts = h.restarts
	if rep.State == runners.Failed && h.flink.state == "FAILED" { // no restart has followed the last failure
		rep.Restart.Restarts = max(0, h.restarts-1)
	}
	if rep.State == runners.Running && (now.Before(h.unhealthyUntil) || h.flink.state == "RESTARTING" || h.restarts > 0 && h.flink.hasWaitingTasks) {
		rep.State = runners.Restarting
	}
	if rep.State == runners.Running && h.isStarting {
		rep.State = runners.Starting
	}
	if len(h.failures) > 0 && (rep.State == runners.Restarting || rep.Restart.Restarts > 0) {
		rep.Restart.LastFailure = h.failures[0].Error
	}
}
