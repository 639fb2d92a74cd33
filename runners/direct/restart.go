package direct

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/checkpointer"
	"github.com/millrace/millrace/runners/restart"
)

// A RestartsError is the error of a job that has restarted, failed again, and will not be restarted.
type RestartsError struct {
	// Restarts is the number of restarts. The job failed once more than that.
	Restarts int
	// Elapsed is the time from the first failure to the last one.
	Elapsed time.Duration
	// Why is the reason for not restarting.
	Why string
	// Failures has the first lines of the job's errors, most frequent first.
	Failures []FailureCount
	// Err is the last failure.
	Err error
}

// A FailureCount is the number of failures with a given error text.
type FailureCount struct {
	Text  string
	Count int
}

func (e *RestartsError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the job failed %s in %v and will not be restarted: %s; its failures:", plural.Format(e.Restarts+1, "time"), e.Elapsed.Round(time.Millisecond), e.Why)
	for _, f := range e.Failures {
		fmt.Fprintf(&b, "\n  %s: %s", plural.Format(f.Count, "time"), f.Text)
	}
	fmt.Fprintf(&b, "\nthe last one:\n%v", e.Err)
	return b.String()
}

func (e *RestartsError) Unwrap() error { return e.Err }

// isRetryable reports whether another attempt might succeed after err.
func isRetryable(err error) bool {
	if checkpointer.IsPermanent(err) || restart.IsPermanent(err) {
		return false
	}
	for _, permanent := range []error{
		checkpoint.ErrLocked, checkpoint.ErrNotStateDirectory, checkpoint.ErrNewerVersion, checkpoint.ErrNoIntactCheckpoint, checkpoint.ErrKeyGroupCountChanged, checkpoint.ErrCorrupt,
	} {
		if errors.Is(err, permanent) {
			return false
		}
	}
	return !remote.IsPermanent(err)
}

// failureHistory records the failures of one call of Run.
type failureHistory struct {
	host            env.Host
	restartDecider  restart.Decider
	restarts        int
	firstFailureAt  time.Time
	countsByMessage map[string]int    // failure counts, by the first line of the error
	lastMessage     string            // the last failure that led to a restart
	latestFailures  []runners.Failure // the newest first
}

// decideRestart returns the delay before the next attempt after err, or the reason for not restarting.
func (f *failureHistory) decideRestart(err error, uptime time.Duration) (delay time.Duration, reason string) {
	f.recordFailure(err)
	if !isRetryable(err) {
		return 0, "the last failure is permanent"
	}
	return f.restartDecider(f.host.Now(), uptime)
}

// awaitOutage returns the delay before the next attempt if err is an outage that the job waits out.
func (j *job) awaitOutage(err error, uptime time.Duration) (delay time.Duration, isOutage bool) {
	if !isRetryable(err) {
		return 0, false
	}
	transform, delay := j.jobState.OutagePolicy.Await(err, uptime)
	if transform == "" {
		return 0, false
	}
	j.jobState.Unavailable[transform] = true

	// The errors' own texts differ in port numbers, and their number has no limit.
	j.failures.recordFailureAs("the server of "+transform+" was unavailable", err)
	return delay, true
}

// recordFailure records a failure for the summary in errorWithHistory.
func (f *failureHistory) recordFailure(err error) {
	text, _, _ := strings.Cut(err.Error(), "\n")
	f.recordFailureAs(text, err)
}

func (f *failureHistory) recordFailureAs(text string, err error) {
	if f.firstFailureAt.IsZero() {
		f.firstFailureAt = f.host.Now()
	}
	f.countsByMessage[text]++
	f.latestFailures = diagnostics.RecordFailure(f.latestFailures, err, f.host.Now())
}

// errorWithHistory returns err, together with the failures before it.
func (f *failureHistory) errorWithHistory(err error, reason string) error {
	if f.restarts == 0 {
		return err
	}
	e := &RestartsError{Restarts: f.restarts, Elapsed: f.host.Now().Sub(f.firstFailureAt), Why: reason, Err: err}
	for _, text := range slices.Sorted(maps.Keys(f.countsByMessage)) {
		e.Failures = append(e.Failures, FailureCount{text, f.countsByMessage[text]})
	}
	slices.SortStableFunc(e.Failures, func(a, b FailureCount) int { return b.Count - a.Count })
	return e
}

func (f *failureHistory) recentFailures() []runners.Failure { return slices.Clone(f.latestFailures) }

func (f *failureHistory) restartReport() runners.RestartReport {
	return runners.RestartReport{Restarts: f.restarts, LastFailure: f.lastMessage}
}

// checkRestartStrategy validates r.Restart.
func (r Runner) checkRestartStrategy() error {
	if _, isNone := r.Restart.(restart.None); isNone {
		return nil
	}
	if _, err := restart.NewDecider(r.Restart); err != nil {
		return fmt.Errorf("direct: Restart: %w", err)
	}
	if r.Checkpoints.Dir == "" {
		return errors.New("direct: a restart needs a state directory (-state-dir, or millrace.Options.StateDir): without a checkpoint to resume from, the failed attempt's output would be duplicated")
	}
	return nil
}

// newRestartDecider returns a decider for r.Restart, which withDefaults has validated.
func (r Runner) newRestartDecider() restart.Decider {
	decide, _ := restart.NewDecider(r.Restart)
	return decide
}
