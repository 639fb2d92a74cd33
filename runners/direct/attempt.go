package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/checkpointer"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// An attempt executes the plan once. It opens the state directory, resumes from the newest checkpoint, and keeps
// nothing in memory afterwards, so a new attempt is equivalent to a process restart.
type attempt struct {
	job            *job
	callerCtx, ctx context.Context // ctx is also cancelled when the attempt fails
	cancel         context.CancelCauseFunc
	start          time.Time
	sched          *scheduler.Scheduler
	saver          checkpointer.Saver // nil if the attempt ended before the saver was created
	restoredTotals totals.ByTransform
	groupMembers   map[*model.Node]sourcegroup.Member

	// Owned by the job's monitor goroutine while the tasks run.
	warnings        *diagnostics.WarningLogger
	monitorTicks    int
	stateSizes      []int64
	unloggedHotKeys []scheduler.HotKey // not logged yet

	setupSucceeded bool // setup succeeded, so a failure may be transient
	stopped        bool // ended by a graceful stop
}

func newAttempt(caller context.Context, j *job) *attempt {
	jobState := j.jobState
	a := &attempt{job: j, callerCtx: caller, start: jobState.Host.Now(), warnings: diagnostics.NewWarningLogger(jobState.Plan.Pipeline, jobState.Log)}
	a.ctx, a.cancel = context.WithCancelCause(caller)

	// A simulation has no goroutine that could wait for a group, and Kafka workers continue an offline upgrade without groups.
	if jobState.Host.Driver == nil && !j.cfg.stopsBeforeReading {
		a.groupMembers = checkpointer.GroupMembers(jobState.Plan)
	}
	a.sched = scheduler.New(scheduler.Config{
		Context: a.ctx, Cancel: a.cancel, Plan: jobState.Plan, Parallelism: j.cfg.Parallelism, SourceBatch: j.cfg.SourceBatch,
		Stop: j.cfg.Stop, Host: jobState.Host, Clock: jobState.Clock, Log: jobState.Log, Rules: jobState.Rules, Inspector: j.recorder.BeginAttempt(),
		GroupMembers: a.groupMembers, OnFirstRead: jobState.Servers.RecordContact, BlockCacheBytes: jobState.BlockCacheBytes(),
	})
	return a
}

// run executes the attempt and returns its final report, which it also passes to Runner.Progress.
func (a *attempt) run() (runners.Report, error) {
	defer a.cancel(nil)
	err := a.execute()
	report, _ := a.report()
	if a.continuesUpgrade(err) {
		return report, err
	}
	a.job.addCrossAttemptStats(&report)
	report.State = finalJobState(err)
	err = checkpointer.JoinShutdownError(err, a.reportProgress(a.job.withOutages(report)))
	report.State = finalJobState(err)
	a.warnings.End(report)
	return report, err
}

// continuesUpgrade reports whether the attempt has ended only so that the next one corrects the sinks.
func (a *attempt) continuesUpgrade(err error) bool {
	return err == runners.ErrStopped && a.job.jobState.CorrectsNext
}

// execute opens a [checkpointer.Saver], runs the tasks unless the pipeline has already finished, and closes the saver.
func (a *attempt) execute() (err error) {
	if err := cancellationCause(a.callerCtx); err != nil {
		return err
	}
	for _, m := range a.groupMembers {
		m.BeginAttempt(a.job.jobState.Dir != "")
		defer m.EndAttempt()
	}
	a.saver, err = a.job.jobState.NewSaver(checkpointer.Attempt{
		Context: a.ctx, Caller: a.callerCtx, Steps: a.sched, GroupMembers: a.groupMembers, Between: a.runTasksDuringCommit,
	})
	if err != nil {
		err = checkpointer.UnjoinStop(err)
		a.stopped, a.setupSucceeded = err == runners.ErrStopped, errors.As(err, new(*model.UserError)) // user code runs on stored tables
		return err
	}
	a.job.openControlSocket()
	var ended bool
	a.setupSucceeded, ended, err = a.saver.Resume()
	err = checkpointer.UnjoinStop(err)
	if err == nil && a.job.cfg.stopsBeforeReading && !a.saver.AwaitsSources() { // the tasks still run, to take the final checkpoint
		a.job.stop()
	}
	if a.restoredTotals = a.job.jobState.Restored; err == nil && !ended {
		err = a.runTasks()
	} else {
		a.stopped = err == runners.ErrStopped
	}
	a.saver.Shutdown(err)
	return checkpointer.JoinShutdownError(err, a.saver.Close())
}

// runTasks builds, runs and closes the tasks.
func (a *attempt) runTasks() error {
	err := a.sched.Build(a.saver)
	if err == nil {
		err = checkpointer.UnjoinStop(a.saver.Load(a.sched.Open))
	}
	loaded := err == nil
	if loaded {
		a.setupSucceeded = true
		// A job that was both cancelled and stopped may have ended before it noticed the cancellation. Report the
		// cancellation in that case too.
		if err = a.runUntilFinished(); errors.Is(err, runners.ErrStopped) {
			err = cmp.Or(cancellationCause(a.callerCtx), err)
		}
		err = a.saver.End(err)
	}
	a.stopped = err == runners.ErrStopped // not errors.Is: user code may return another job's ErrStopped
	left, closing := a.sched.Close()
	err = a.saver.Settle(checkpointer.JoinShutdownError(err, closing), left)
	if loaded && (err == nil || err == runners.ErrStopped) && !a.continuesUpgrade(err) {
		a.job.retainTablesForQueries(a)
	}
	return err
}

// cancellationCause returns the cause of ctx's cancellation, or nil. If several jobs run in an errgroup, the first
// job's error becomes the cause for the others. A cause of ErrStopped is therefore replaced, so that it is not mistaken
// for a graceful stop of this job.
func cancellationCause(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, runners.ErrStopped) {
		return fmt.Errorf("%w, because another job was stopped", context.Canceled)
	}
	return cause
}

// runUntilFinished runs the tasks until all have finished or the job fails.
func (a *attempt) runUntilFinished() error {
	stopRefreshing := a.sched.Start()
	defer stopRefreshing()
	if err := context.Cause(a.ctx); err != nil { // cancelled while the tasks were being built
		a.sched.Fail(err)
	}
	a.job.setCurrentAttempt(a, runners.Report{})
	defer func() {
		a.job.observeMu.Lock()
		defer a.job.observeMu.Unlock()
		last, _ := a.report()
		a.job.setCurrentAttempt(nil, last)
	}()
	stopWatching := context.AfterFunc(a.ctx, func() { a.sched.Fail(context.Cause(a.ctx)) })
	defer stopWatching()
	if a.job.cfg.Progress != nil {
		defer runPeriodically(a.job.cfg.ProgressEvery, func() {
			if err := a.reportProgress(a.job.Report()); err != nil {
				a.sched.Fail(err)
			}
		})()
	}
	if a.job.jobState.Host.Driver != nil {
		return a.runUnderSimulation()
	}
	wait := a.saver.StartBackground()
	err := a.sched.RunTasks()
	return cmp.Or(err, wait())
}

// report returns the attempt's report and the status of its tasks. It may be called concurrently while the tasks
// run.
func (a *attempt) report() (runners.Report, [][]diagnostics.TaskSnapshot) {
	view, jobState := a.sched.Stats(), a.job.jobState
	rep := runners.Report{
		State: runners.Running, Elapsed: jobState.Host.Now().Sub(a.start), Stages: view.Stages, Edges: view.Edges,
		Checkpoints: view.Checkpoints, Restart: a.job.failures.restartReport(),
		// A sink may determine its guarantee only once it has connected.
		Guarantees: diagnostics.Guarantees(jobState.Plan.Pipeline, a.job.cfg.deliveryGuarantee),
		Unmet:      a.job.unmet,
		Failures:   a.job.failures.recentFailures(), LastDropped: view.Dropped,
	}
	if a.saver != nil {
		a.saver.Report(&rep.Checkpoints)
		rep.Partial = a.saver.Partial()
	}
	if unverified := jobState.Unverified.Load(); unverified != nil {
		rep.Unverified = slices.Clone(*unverified)
	}
	for n, c := range view.Counts {
		if i := slices.IndexFunc(rep.Partial, func(p runners.PartialReport) bool { return p.Name == n.Name }); i >= 0 {
			rep.Partial[i].Withheld = c.Withheld
		}
	}
	diagnostics.AddCounts(&rep, jobState.Plan.Pipeline, func(n *model.Node) engine.Counts {
		c := view.Counts[n]
		c.Add(a.restoredTotals[n.Name].AsRestoredCounts())
		return c
	})
	watermarks := map[string]model.Timestamp{}
	for _, s := range view.Stages {
		watermarks[s.Transforms[0]] = s.Watermark
	}
	for i, counted := range rep.Sources {
		src := view.Sources[counted.Name]
		src.Name, src.Elements, src.Watermark = counted.Name, counted.Elements, watermarks[counted.Name]
		src.Disorder = counted.Disorder
		rep.Sources[i] = src
	}
	for i := range rep.Groupings {
		rep.Groupings[i].Watermark = watermarks[rep.Groupings[i].Name]
	}
	tables := rep.Tables
	for _, s := range jobState.Plan.Stages {
		if engine.QueryableTableInfoOf(s.Head) != nil {
			tables[0].Watermark, tables = view.Stages[s.ID].Watermark, tables[1:]
		}
		rep.CatchingUp = rep.CatchingUp || slices.ContainsFunc(view.Tasks[s.ID], func(t diagnostics.TaskSnapshot) bool { return !t.Loaded })
	}
	return rep, view.Tasks
}

// finalJobState returns the state of a job that ended with err.
func finalJobState(err error) runners.State {
	switch err {
	case nil:
		return runners.Finished
	case runners.ErrStopped:
		return runners.Stopped
	}
	return runners.Failed
}

// reportProgress passes rep to Runner.Progress, if that is set.
func (a *attempt) reportProgress(rep runners.Report) error {
	onProgress := a.job.cfg.Progress
	if onProgress == nil {
		return nil
	}
	if err := engine.CallWithRecover(func() error { onProgress(rep); return nil }); err != nil {
		return fmt.Errorf("direct: calling Runner.Progress: %w", err)
	}
	return nil
}

// runPeriodically calls f at intervals of d until stop is called. Stop waits for a running call of f.
func runPeriodically(d time.Duration, f func()) (stop func()) {
	tick := time.NewTicker(d)
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-tick.C:
				f()
			case <-end:
				return
			}
		}
	}()
	return func() {
		tick.Stop()
		close(end)
		<-ended
	}
}
