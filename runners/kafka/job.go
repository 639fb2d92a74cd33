package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/newerfiles"
	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/runners/restart"
)

// A job represents a worker from start to exit. It runs a sequence of sessions, and starts a new one after a
// recoverable error (rule 8 in doc.go).
type job struct {
	Runner
	pipeline         *model.Pipeline
	unmet            runners.UnmetNeeds
	stop             func()
	stopping         chan struct{}
	done             chan struct{}
	processedElement atomic.Bool // the worker has processed an element, so the pipeline is not simply misconfigured

	knownBlocksTopicGaps map[blocksTopicGap]bool // missing records that earlier sessions encountered; used only by the run method
	quarantine           quarantineState
	warnings             *diagnostics.WarningLogger
	dataWarnings         *datawarning.Registry
	stalls               stalls.Registry
	outages              outage.Registry
	outagePolicy         *outagewait.Policy // nil during maintenance, which must end
	servers              *outagewait.History
	hasInbox             atomic.Bool // an inbox receives messages

	mu             sync.Mutex
	session        *session       // the current session, or nil
	sessionChanged chan struct{}  // closed when session changes
	lastReport     runners.Report // the report returned while there is no session
	restartReport  runners.RestartReport
	failures       []runners.Failure
	analysis       *diagnostics.Analysis
	waitingReason  string
	clusterFailed  bool                       // the cluster has caused the last restart
	unverified     []runners.UnverifiedReport // the consumers that this worker could not verify when it started
	err            error
}

func newJob(r Runner, p *model.Pipeline) *job {
	j := &job{Runner: r, pipeline: p, knownBlocksTopicGaps: map[blocksTopicGap]bool{}, stopping: make(chan struct{}), done: make(chan struct{}), sessionChanged: make(chan struct{}), lastReport: runners.Report{State: runners.Starting}}
	j.unmet = r.unmetNeeds(p)
	j.dataWarnings = datawarning.Of(p)
	j.stop = sync.OnceFunc(func() { close(j.stopping) })
	return j
}

func (j *job) run(ctx context.Context) {
	defer close(j.done)
	ctx = outage.WithRegistry(ctx, &j.outages)
	ctx = datawarning.WithRegistry(ctx, j.dataWarnings)
	err := j.openAndRun(stalls.WithRegistry(ctxlog.WithLogger(ctx, j.Logger), &j.stalls))
	if ctx.Err() != nil && err != nil {
		err = context.Cause(ctx)
	}
	j.mu.Lock()
	j.analysis = nil
	j.hasInbox.Store(false)
	j.err, j.lastReport.State, j.restartReport.Next = err, runners.Failed, time.Time{}
	switch err {
	case nil:
		j.lastReport.State = runners.Finished
	case runners.ErrStopped:
		j.lastReport.State = runners.Stopped
	}
	last := j.lastReport
	j.mu.Unlock()
	if last.Member != nil {
		j.warnings.End(last)
	}
}

// openAndRun opens the application, and runs the configured operation.
func (j *job) openAndRun(ctx context.Context) error {
	if err := protocol.CheckJob(ctx); err != nil {
		return err
	}
	if err := j.unmet.Err(); err != nil {
		return err
	}
	if j.SaveTo == "" { // a savepoint is the way to the direct runner
		if err := linked.CheckSeparateCommits(ctx, j.Logger, j.pipeline, "the Kafka runner"); err != nil {
			return keygroup.MarkPermanent(err)
		}
	}
	from, err := j.compatibleRestoreCheckpoint(ctx)
	if err != nil {
		return err
	} else if from != nil {
		defer from.Close()
	}
	a, err := inspectApplication(ctx, j.Runner, j.pipeline, j.SaveTo == "" && !j.Drain)
	if err != nil {
		return err
	}
	defer a.close()
	if err := j.prepareToJoin(ctx, a); err != nil {
		return j.addRemedyToError(err)
	}
	j.warnings = diagnostics.NewWarningLogger(j.pipeline, j.Logger)
	j.unmet.Warn(j.Logger)
	diagnostics.WarnUnnamedTransforms(j.pipeline, j.Logger)
	diagnostics.WarnSQL(j.pipeline, j.Logger)
	defer j.startMonitoring(a)()
	detach, err := j.attachInboxes(ctx, a)
	if err != nil {
		return err
	}
	defer detach()
	if err := j.restore(ctx, a, from); err != nil {
		return err
	}
	if j.upgrade != nil && j.Restore != "" { // an upgrade reads no input
		return nil
	}
	if err := j.rejectChangedFunctions(ctx, a); err != nil {
		return j.addRemedyToError(err)
	}
	if j.Drain && !j.SkipBacklog {
		if err := j.readBacklog(ctx, a); err != nil {
			return err
		}
	}
	all, diff, err := a.checkVersionCompatible(ctx)
	if err != nil {
		return j.addRemedyToError(err)
	}
	if err := j.checkNewMirrors(ctx, a, all, diff); err != nil {
		return err
	}
	if err := a.handOverSources(ctx, all); err != nil {
		return j.addRemedyToError(err)
	}
	j.servers = outagewait.NewHistory(j.pipeline)
	e := j.requestedMaintenance()
	if e == nil && j.upgrade == nil {
		j.outagePolicy = outagewait.New(j.pipeline, j.Restart, &j.outages, j.servers)
		j.hasInbox.Store(slices.ContainsFunc(j.pipeline.Nodes(), func(n *model.Node) bool { return msglog.SourceOf(n) != nil }))
	}
	err = j.runSessions(ctx, a, newPipelineVersion(all), e)
	if restart.IsPermanent(err) && a.wasReplaced(ctx) { // the error's remedy would delete the new application
		return keygroup.MarkPermanent(fmt.Errorf("%s was reset and started again while this worker was paused or disconnected; the new application needs no repair: restart this worker to join it", a.App))
	}
	if e == nil && !j.processedElement.Load() {
		if err == nil {
			err = j.rejectNewerFiles(ctx, all)
		}
		j.logExitWithoutElements(err, len(all) == 1)
	}
	return err
}

// rejectNewerFiles returns an error if an application that had already finished has files that it has not read.
func (j *job) rejectNewerFiles(ctx context.Context, all []*versions.Version) error {
	firstStart := all[0].Recorded
	if firstStart.IsZero() || all[len(all)-1].Drained {
		return nil
	}
	var errs []error
	for _, n := range j.pipeline.Nodes() {
		errs = append(errs, newerfiles.Of(ctx, n, firstStart, firstStart).Err(n, "another -app"))
	}
	return errors.Join(errs...)
}

// logExitWithoutElements logs advice when a worker exits without having processed an element.
func (j *job) logExitWithoutElements(err error, isNew bool) {
	switch {
	case isNew && errors.As(err, new(pipelineError)):
		j.Logger.Warn("the first start failed, but the application has already stored the names of its inputs and outputs; later starts must use the same ones", "to do", "if you correct an input or output, start once with -allow-changed-io, or choose another -app")
	case !isNew && err == nil:
		j.Logger.Info("the application's input has ended, and nothing was left for this worker", "to do", "to read the input again, choose another -app")
	}
}

// prepareToJoin checks and opens everything that a worker needs before it joins.
func (j *job) prepareToJoin(ctx context.Context, a *application) error {
	if a.replicationFactor == 1 && a.brokerCount > 1 {
		j.Logger.Warn("the application's state is on one broker only, and would be lost with its disk", "topic", a.stateTopic(), "to do", "give the application's topics three replicas")
	}
	for _, f := range []func(context.Context) error{a.checkMaintenanceAllowed, a.openStorage} {
		if err := f(ctx); err != nil {
			return keygroup.MarkPermanent(err)
		}
	}
	return j.quarantine.initQuarantine(ctx, a)
}

// runSessions runs sessions until one succeeds or fails permanently.
func (j *job) runSessions(ctx context.Context, a *application, v pipelineVersion, e *maintenanceOp) (err error) {
	defer func() { err = e.finalError(err) }()
	decide, _ := restart.NewDecider(j.Restart) // already validated by Check
	for faults := 0; ; {
		s := newSession(ctx, j, a, v, e)
		err := j.runSession(s)
		if err == nil || err == runners.ErrStopped || ctx.Err() != nil {
			return err
		}
		if paused, ok := errors.AsType[pausedForSavepointError](err); ok {
			j.awaitSavepointWorker(ctx, a, paused)
			continue
		}
		exempt, err := j.quarantine.recordElementFailure(a, err)
		if restart.IsPermanent(err) && !exempt {
			return err
		}
		if refusal := j.outagePolicy.Refuse(err); refusal != nil {
			return refusal
		}
		if faults++; s.transactionCount.Load() > 0 {
			faults = 1
		}
		delay := backoff.Exponential{First: 100 * time.Millisecond, Max: 5 * time.Second}.After(faults)
		unavailable, outageDelay := j.outagePolicy.Await(err, time.Since(s.startedAt))
		switch reason := ""; {
		case errors.Is(err, kerr.InconsistentGroupProtocol) && e != nil && e.alreadyDone != nil && e.alreadyDone():
			return nil
		case errors.Is(err, kerr.InconsistentGroupProtocol):
			delay = 2 * j.heartbeatInterval()
			j.setJoinBlockedReason(j.joinBlockedReason(v, e))
			if v.raisesLevel && e == nil {
				j.awaitEarlierRelease(ctx, a, v)
			}
		case exempt:
			delay = 0
			j.recordRestart(err, delay)
		case !errors.As(err, new(pipelineError)):
			j.recordRestart(err, delay)
		case unavailable != "":
			delay = outageDelay
			j.recordRestart(err, delay)
		case !j.processedElement.Load():
			return err
		default:
			if delay, reason = decide(time.Now(), time.Since(s.startedAt)); reason != "" && j.Report().Restart.Restarts == 0 {
				return err
			} else if reason != "" {
				return fmt.Errorf("%w\nthe worker does not rejoin: %s", err, reason)
			}
			j.recordRestart(err, delay)
		}
		select {
		case <-time.After(delay):
		case <-j.stopping:
			return runners.ErrStopped
		case <-ctx.Done():
			return err
		}
	}
}

// runSession runs a session.
func (j *job) runSession(s *session) error {
	j.mu.Lock()
	j.setSession(s)
	j.restartReport.Next = time.Time{}
	j.mu.Unlock()
	err := s.run()
	last := s.statusSnapshot(time.Now()).Report
	last.Member.KeyGroups, last.Member.Standbys = nil, nil
	j.mu.Lock()
	defer j.mu.Unlock()
	j.setSession(nil)
	j.lastReport = last
	if err == nil || err == runners.ErrStopped {
		return err
	}
	return j.addRemedyToError(err)
}

// setSession replaces the current session. The caller holds j.mu.
func (j *job) setSession(s *session) {
	close(j.sessionChanged)
	j.session, j.sessionChanged = s, make(chan struct{})
}

// joinBlockedReason returns the reason why a worker cannot join, and the remedy.
func (j *job) joinBlockedReason(v pipelineVersion, e *maintenanceOp) (reason, do string) {
	if e != nil {
		do = "stop them, unless they do the same"
		if j.SaveTo != "" {
			do = "nothing under millrace savepoint, which pauses them; otherwise " + do
		}
		return fmt.Sprintf("other workers own the key groups of %s; this one %s when they have all left", j.App, e.activity), do
	}

	// The status server reports a worker as ready if its reason starts with these words, so that a deployment proceeds.
	owners := "workers with another pipeline or release of Millrace own the key groups of " + j.App
	if v.raisesLevel {
		return fmt.Sprintf("%s, and cannot read the state that this release writes; this one takes over %v after they have all left", owners, j.takeoverDelay()),
			"to upgrade, take a savepoint and stop them; their release cannot run the application afterwards; to keep their release, stop this worker, which has changed nothing"
	}
	return owners + ", or one that restores, saves or drains it; this one takes over when they have all left",
		"stop them if this is an upgrade; nothing, if one of them restores, saves or drains the application; if it is another program, give it another -app"
}

// setJoinBlockedReason records why the worker cannot join; "" means that it has joined.
func (j *job) setJoinBlockedReason(reason, do string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if reason != j.waitingReason && reason != "" {
		j.Logger.Warn("the worker is waiting to join the application", "why", reason, "to do", do)
	}
	j.waitingReason = reason
}

func (j *job) recordRestart(err error, delay time.Duration) {
	j.Logger.Warn("the worker discards its uncommitted work and rejoins", "error", err, "in", delay)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastReport.State, j.failures = runners.Restarting, diagnostics.RecordFailure(j.failures, err, time.Now())
	j.clusterFailed = !errors.As(err, new(pipelineError))
	j.restartReport = runners.RestartReport{Restarts: j.restartReport.Restarts + 1, LastFailure: err.Error(), Next: time.Now().Add(delay)}
}

var errNoSavepoints = errors.New("the Kafka runner takes no checkpoints: each transaction is durable. For a savepoint of the application, use `millrace savepoint -brokers`, or stop all workers and start one with -save-to (kafka.Runner.SaveTo); to drain it, with -drain")

func (j *job) Checkpoint(context.Context, string) (string, error) { return "", errNoSavepoints }

func (j *job) StopWithSavepoint(context.Context, string, bool) (string, error) {
	return "", errNoSavepoints
}

func (j *job) Stop() { j.stop() }

func (j *job) Done() <-chan struct{} { return j.done }

func (j *job) Wait() (runners.Report, error) {
	<-j.done
	return j.Report(), j.err
}
