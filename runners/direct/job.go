package direct

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/inspect"
	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/checkpointer"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// A job is one call of Run or Start, across all its attempts.
type job struct {
	stateDir    string        // the state directory, or ""
	stopTimeout time.Duration // Runner.StopTimeout
	// skipBacklog is a copy of Runner.SkipBacklog. Other goroutines must not read cfg, because the job's goroutine
	// replaces it.
	skipBacklog bool
	// stop and cancel are nil in Run, where the caller has no handle to the job.
	stop   func()
	cancel context.CancelCauseFunc
	// attemptsDone is closed when the last attempt ends. done is closed when Wait can return. If a stop times out, done
	// is closed first.
	attemptsDone, done chan struct{}
	// stopTimedOut is cancelled when a stop times out.
	stopTimedOut      context.Context
	signalStopTimeout context.CancelCauseFunc
	abortRestartDelay chan struct{} // interrupts the restart delay
	// recorderReady is closed once the recorder field no longer changes. The recorder is nil unless Runner.Debug enables it.
	recorderReady chan struct{}
	recorder      *inspect.Recorder
	stalls        stalls.Registry // set by sources, and read by the monitor
	outages       outage.Registry

	// These fields are owned by the job's goroutine, which changes them only between attempts.
	cfg            Runner
	jobState       *checkpointer.JobState
	failures       failureHistory
	dataWarnings   *datawarning.Registry
	unmet          runners.UnmetNeeds
	controlServer  *control.Server // nil if the control socket is not open
	poisonElements poisonElementTracker

	// observeMu is held while the monitor observes an attempt, and keeps the attempt from ending.
	observeMu sync.Mutex

	mu             sync.Mutex
	publishedState *checkpointer.JobState // jobState, published for other goroutines
	// attempt is set only while its tasks run, so that readers never see a partly built one.
	attempt         *attempt
	attemptChanged  chan struct{} // closed when attempt changes
	lastReport      runners.Report
	analysis        *diagnostics.Analysis
	retainedAttempt *attempt // the last attempt, if it succeeded and has tables
	ended           bool
	err             error // valid once done is closed
}

func newJob(r Runner) *job {
	overdue, giveUp := context.WithCancelCause(context.Background())
	return &job{
		stopTimedOut: overdue, signalStopTimeout: giveUp,
		stateDir: r.Checkpoints.Dir, stopTimeout: r.StopTimeout, skipBacklog: r.SkipBacklog, cfg: r,
		attemptsDone: make(chan struct{}), done: make(chan struct{}), abortRestartDelay: make(chan struct{}), recorderReady: make(chan struct{}), attemptChanged: make(chan struct{}),
		lastReport: runners.Report{State: runners.Starting},
	}
}

// mergeStopSignals makes both Job.Stop and Runner.Stop stop the job.
func (j *job) mergeStopSignals() {
	external, merged := j.cfg.Stop, make(chan struct{})
	j.cfg.Stop, j.stop = merged, sync.OnceFunc(func() {
		close(merged)
		j.startStopTimeout()
	})
	select {
	case <-external:
		j.stop()
	default:
		go func() {
			select {
			case <-external:
				j.stop()
			case <-j.done:
			}
		}()
	}
}

// run runs p to completion.
func (j *job) run(ctx context.Context, p *model.Pipeline) {
	ctx = stalls.WithRegistry(ctxlog.WithLogger(ctx, j.cfg.Logger), &j.stalls)
	ctx = outage.WithRegistry(ctx, &j.outages)
	j.dataWarnings = datawarning.Of(p)
	ctx = datawarning.WithRegistry(ctx, j.dataWarnings)
	report := runners.Report{State: runners.Failed}
	err := errGoexit
	defer func() { j.setResult(report, err) }()
	if err = j.openSharedState(ctx, p); err != nil {
		close(j.attemptsDone)
		return
	}
	stopWatching := j.startMonitoring()
	defer func() {
		close(j.attemptsDone)
		stopWatching()
		if j.controlServer != nil { // close the socket before unlocking the directory, where the next process creates its own
			err = checkpointer.JoinShutdownError(err, j.controlServer.Close())
		}
		if writing := j.cfg.Debug.writeTrace(j.recorder); writing != nil {
			err = checkpointer.JoinShutdownError(err, writing)
		}
		if closing := j.jobState.Close(); closing != nil {
			j.cfg.Logger.Warn("failed to close the state directory or the object store", "failure", closing)
		}
	}()
	err = errGoexit
	report, err = j.runAttempts(ctx)
}

// errGoexit remains the job's error if its goroutine exits without returning.
var errGoexit = errors.New("direct: user code has called runtime.Goexit in the job's goroutine, as t.FailNow does; return an error instead")

// setResult sets the result of Wait, unless it is already set.
func (j *job) setResult(report runners.Report, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.ended {
		return
	}
	j.ended, j.lastReport, j.err = true, report, err
	close(j.done)
	if j.cancel != nil {
		j.cancel(nil)
	}
}

// configure validates the options and plans p.
func (j *job) configure(ctx context.Context, p *model.Pipeline) (pl *plan.Plan, err error) {
	defer close(j.recorderReady)
	if err := protocol.CheckJob(ctx); err != nil {
		return nil, err
	}
	if j.cfg, err = j.cfg.withDefaults(); err != nil {
		return nil, err
	}
	if pl, err = plan.New(p); err != nil {
		return nil, err
	}
	j.recorder, err = j.cfg.Debug.newRecorder(p)
	return pl, err
}

// openSharedState creates the state that all attempts share.
func (j *job) openSharedState(ctx context.Context, p *model.Pipeline) (err error) {
	pl, err := j.configure(ctx, p)
	if err != nil {
		return err
	}
	j.setCurrentAttempt(nil, runners.Report{State: runners.Starting, Endless: diagnostics.HasUnboundedSource(p)})
	host := env.HostFromContext(ctx, scheduler.DefaultStepLimits())
	if j.cfg.Checkpoints.Dir == "" && host.Driver == nil { // a simulation has no senders
		if err := refuseLossyAcknowledgements(p); err != nil {
			return err
		}
	}
	if j.jobState, err = checkpointer.Open(ctx, j.cfg.checkpointerConfig(pl, host)); err != nil {
		return err
	}
	j.jobState.QuarantineTally = &j.poisonElements.Tally
	j.failures = failureHistory{host: host, restartDecider: j.cfg.newRestartDecider(), countsByMessage: map[string]int{}}
	if host.Driver == nil && !j.cfg.stopsBeforeReading { // simulations and offline upgrades must end
		j.jobState.Servers = outagewait.NewHistory(p)
		j.jobState.OutagePolicy = outagewait.New(p, j.cfg.Restart, &j.outages, j.jobState.Servers)
	}
	j.cfg.logGuarantees(pl.Pipeline, diagnostics.Guarantees(pl.Pipeline, j.cfg.deliveryGuarantee))
	j.unmet = j.cfg.unmetNeeds(p)
	j.unmet.Warn(j.cfg.Logger)
	diagnostics.WarnSQL(p, j.cfg.Logger)
	if j.cfg.Checkpoints.Dir != "" {
		diagnostics.WarnUnnamedTransforms(p, j.cfg.Logger)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.publishedState = j.jobState
	return nil
}

// runAttempts executes the plan, and restarts it after each failure for as long as the restart strategy allows.
func (j *job) runAttempts(ctx context.Context) (runners.Report, error) {
	host, started := j.jobState.Host, false
	for {
		a := newAttempt(ctx, j)
		report, err := a.run()
		if errors.Is(err, checkpointer.ErrPrecautionFailed) {
			j.cfg.Logger.Warn("starting again; after a second failure, the rebuild is omitted, because no edit is certain", "failure", err)
			continue
		}
		started = started || a.setupSucceeded
		if a.continuesUpgrade(err) {
			j.cfg.Logger.Info("the new sources have loaded; correcting the sinks")
			continue
		}
		refusal := j.jobState.OutagePolicy.Refuse(err)
		if refusal != nil {
			err = refusal
		}
		if err == nil || refusal != nil || a.stopped || !started || ctx.Err() != nil || j.jobState.StopRequested() || host.Dead() {
			if err != nil && !a.stopped && ctx.Err() == nil {
				j.failures.latestFailures = diagnostics.RecordFailure(j.failures.latestFailures, err, host.Now())
				report.Failures = j.failures.recentFailures()
			}
			return report, err
		}
		delay, reason, err := j.decideRestart(a, err)
		if report.Failures = j.failures.recentFailures(); reason != "" {
			return report, j.failures.errorWithHistory(err, reason)
		}
		j.failures.restarts++
		j.failures.lastMessage = err.Error()
		j.cfg.Logger.Error("the job failed; restarting from the last checkpoint", "failure", err, "restart", j.failures.restarts,
			"in", delay, "at", host.Now().Add(delay), "strategy", j.cfg.Restart.String())
		report.State, report.Restart = runners.Restarting, j.failures.restartReport()
		report.Restart.Next = host.Now().Add(delay)
		j.setCurrentAttempt(nil, report)
		if waited := j.waitBeforeRestart(ctx, delay); waited != nil {
			report.State, report.Restart.Next = finalJobState(waited), time.Time{}
			return report, fmt.Errorf("%w, while the job waited to restart after this failure: %w", waited, err)
		}
	}
}

// waitBeforeRestart waits for d. It returns an error if the job is cancelled or stopped first.
func (j *job) waitBeforeRestart(ctx context.Context, d time.Duration) error {
	if host := j.jobState.Host; host.Driver != nil {
		return waitForSimulatedTime(host, d)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return cancellationCause(ctx)
	case <-j.cfg.Stop:
		return runners.ErrStopped
	case <-j.abortRestartDelay:
		return runners.ErrStopped
	}
}

// setCurrentAttempt routes reports and requests to the given attempt. If the attempt is nil, Report returns the report
// passed as last, and requests wait for the next attempt.
func (j *job) setCurrentAttempt(a *attempt, last runners.Report) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.attempt = a; !j.ended {
		j.lastReport = last
	}
	close(j.attemptChanged)
	j.attemptChanged = make(chan struct{})
}

func (j *job) Stop() { j.stop() }

func (j *job) Done() <-chan struct{} { return j.done }

func (j *job) Wait() (runners.Report, error) {
	<-j.done
	return j.lastReport, j.err
}
