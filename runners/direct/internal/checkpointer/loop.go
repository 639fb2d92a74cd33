package checkpointer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file triggers checkpoints: periodically, on request, and at a stop. One goroutine takes them sequentially.

func (d *directorySaver) StartBackground() (wait func() error) {
	d.resumeDrain()
	if d.hasNewTailingSource() {
		d.holdGroups() // they have no input yet
		d.beginCheckpoint()
	}
	done, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		err := d.runCheckpointLoop(done)
		if err != nil {
			d.Steps.Fail(err)
		}
		ended <- err
	}()
	return func() error {
		close(done)
		return <-ended
	}
}

// hasNewTailingSource reports whether a [source.Tailing] source has no saved position. If so, the caller starts a
// checkpoint immediately, to record the source's starting position. Reading begins without waiting for that checkpoint
// to be durable.
func (d *directorySaver) hasNewTailingSource() bool {
	for _, s := range d.Plan.Stages {
		spec, ok := s.Head.Spec.(engine.SourceSpec)
		if !ok {
			continue
		}
		_, resumed := d.restorePlan.Source(s)
		if t, ok := source.As[source.Tailing](spec.Reads()); ok && t.Tails() && !resumed {
			return true
		}
	}
	return false
}

// runCheckpointLoop completes the checkpoint in progress, if any. It then takes checkpoints until the done channel is
// closed. When a stop is requested, it takes a final checkpoint and returns ErrStopped.
func (d *directorySaver) runCheckpointLoop(done <-chan struct{}) error {
	due := time.NewTimer(d.checkpointInterval())
	defer due.Stop()
	if d.followsLoad && d.postponesUpgrade { // the corrections wait for this checkpoint
		due.Reset(0)
	}
	err := d.completeCheckpoint(time.Now(), checkpointPurpose{}, done)
	var pauseEnd time.Time // end of the minimum pause after the last checkpoint
	// A stop takes priority over a due checkpoint.
	for err = d.recordCheckpointResult(err); err == nil && !d.StopRequested(); {
		select {
		case <-done:
			return nil
		case <-d.Stop:
		case q := <-d.requests:
			err = d.handleControlRequest(q, done)
		case <-d.backlogReadDone:
			err = d.drainBetweenTransactions(done)
		case <-d.Rules.FirstMatch():
			due.Reset(0)
		case <-d.Steps.CheckpointNeeded():
			due.Reset(time.Until(pauseEnd))
		case <-due.C:
			start := time.Now()
			err = d.recordCheckpointResult(d.takePeriodicCheckpoint(done))
			if err == nil && d.load.needsNextAttempt() && !d.outage.isAwaited {
				err = d.endLoad(done)
			}
			pauseEnd = time.Now().Add(d.MinPause)
			due.Reset(max(d.checkpointInterval()-time.Since(start), d.MinPause, d.failingRows.Pause(d.Host.Now())))
		}
	}
	if err != nil {
		return err
	}
	return d.stopWithCheckpoint(done)
}

// stopWithCheckpoint handles a request to stop. It returns nil if the job finishes first.
func (d *directorySaver) stopWithCheckpoint(done <-chan struct{}) error {
	before := d.latestManifest
	err := d.takeCheckpoint(checkpointPurpose{stop: true}, done)
	if failingrows.IsRowError(err) && d.load.isUnderWay() && !d.jobState.upgraded {
		d.Log.Warn("stopping without a checkpoint, because a row fails while new sources load; the next start repeats the upgrade")
		return runners.ErrStopped
	}
	if err != nil || d.latestManifest == before {
		return err
	}
	d.jobState.CorrectsNext = d.load.needsNextAttempt()
	return runners.ErrStopped
}

// takeCheckpoint takes one checkpoint, unless the job ends before all tasks complete it.
func (d *directorySaver) takeCheckpoint(purpose checkpointPurpose, done <-chan struct{}) error {
	if purpose.stop {
		// A snapshot cannot end once reading is suspended.
		if err := d.holdBetweenTransactions(done); err != nil {
			return unlessEnded(err)
		}
		d.awaitCalls(done)
	}
	start := time.Now()
	// The barrier of a timed-out checkpoint is still in flight, and no other barrier can overtake it.
	if late := d.pendingCheckpoint; late != nil {
		if completed, err := d.awaitTaskSnapshots(late, done); !completed {
			return err
		}
		if err := d.applyTaskSnapshots(late); err != nil {
			return err
		}
	}
	if err := d.holdBetweenTransactions(done); err != nil {
		return unlessEnded(err)
	}
	d.beginCheckpointFor(purpose)
	return d.completeCheckpoint(start, purpose, done)
}

// awaitCalls suspends reading and new asynchronous calls, and waits for the calls in progress. The wait is limited, so
// that a job can be stopped while a service is down.
func (d *directorySaver) awaitCalls(done <-chan struct{}) {
	limit := time.NewTimer(d.CallWait)
	defer limit.Stop()
	select {
	case <-d.Steps.BeginHalt():
	case <-done:
	case <-limit.C:
		if stages := d.Steps.StagesWithCalls(); stages != nil {
			d.Log.Warn("stopping while asynchronous calls are in progress; the next start repeats the calls whose results are not emitted", "stages", stages, "waited", d.CallWait,
				"to do", "nothing if the calls are safe to repeat; otherwise raise -stop-timeout, half of which is the limit of this wait")
		}
	}
}

// beginCheckpoint starts a checkpoint, unless the job has ended.
func (d *directorySaver) beginCheckpoint() { d.beginCheckpointFor(checkpointPurpose{}) }

// beginCheckpointFor starts a checkpoint with the given purpose, unless the job has ended. The barrier of a named
// savepoint does not interrupt a task that is firing windows for a watermark advance, because other runners and earlier
// Millrace versions cannot restore a partly finished advance.
func (d *directorySaver) beginCheckpointFor(purpose checkpointPurpose) {
	d.outage.retried = nil
	d.inboxes.beginCheckpoint()
	id := d.nextCheckpointID()
	if purpose.stop {
		d.Steps.HaltAtBarrier(id)
	}
	d.pendingCheckpoint = d.Steps.StartCheckpoint(id, purpose.savepoint != "")
}

// completeCheckpoint finishes the checkpoint in progress, if any.
func (d *directorySaver) completeCheckpoint(start time.Time, purpose checkpointPurpose, done <-chan struct{}) error {
	x := d.pendingCheckpoint
	if x == nil {
		return nil
	}
	if completed, err := d.awaitTaskSnapshots(x, done); !completed {
		return err
	}
	if err := d.persistAndCommit(x, purpose); err != nil {
		return err
	}
	d.stats.recordDuration(time.Since(start))
	return nil
}

// slowCheckpointThreshold is the age at which a checkpoint is first logged as slow. The interval doubles after each warning.
const slowCheckpointThreshold = 10 * time.Second

// awaitTaskSnapshots waits until all tasks have completed x. It returns false if the job ends first or x times out.
func (d *directorySaver) awaitTaskSnapshots(x *scheduler.PendingCheckpoint, done <-chan struct{}) (completed bool, err error) {
	timeout := time.NewTimer(d.Timeout)
	defer timeout.Stop()
	pause := slowCheckpointThreshold
	long := time.NewTimer(pause)
	defer long.Stop()
	for {
		select {
		case <-x.Done:
			return true, nil
		case <-done:
			return isClosed(x.Done), nil // if x.Done is closed, the job ended cleanly and the checkpoint is complete
		case <-timeout.C:
			return false, fmt.Errorf("checkpoint %d: timed out after %v while waiting for %s", x.ID, d.Timeout, d.Steps.DescribeUnacknowledgedStages(x))
		case <-long.C:
			d.Log.Warn("a checkpoint is slow", "checkpoint", x.ID, "age", time.Since(x.Begun).Round(time.Millisecond),
				"time-out", d.Timeout, "waits for", d.Steps.DescribeUnacknowledgedStages(x))
			pause *= 2
			long.Reset(pause)
		}
	}
}

// recordCheckpointResult records a checkpoint's result. It returns an error if the job must fail.
func (d *directorySaver) recordCheckpointResult(err error) error {
	d.applyBackpressure(err)
	if errors.Is(err, failingrows.ErrPostponed) || d.outage.isAwaited {
		return nil
	}
	if err == runners.ErrStopped { // while waiting for the end of a transaction
		return err
	}
	before, inARow := d.stats.recordResult(err)
	var p model.PermanentError
	switch {
	case err == nil && before > 0:
		d.Log.Info("checkpoints succeed again", "failed", before)
	case err == nil:
	case errors.As(err, &p) && p.Permanent():
		return err
	case failingrows.IsRowError(err):
		return err
	case IsPermanent(err): // the next checkpoint would treat the lost output as committed
		return err
	case inARow <= int64(d.Tolerate):
		d.Log.Warn("a checkpoint failed; the next one will include its data", "failure", err, "in a row", inARow, "tolerated", d.Tolerate)
	case inARow > 1:
		return fmt.Errorf("%d checkpoints failed in a row, and the limit is %d (-checkpoint-failures, or millrace.Options.CheckpointFailures); the last failure: %w", inARow, d.Tolerate, err)
	default:
		return err
	}
	return nil
}

// checkpointStats counts checkpoints for reports.
type checkpointStats struct {
	mu                                               sync.Mutex
	completedCount, failedCount, consecutiveFailures int64
	lastDuration                                     time.Duration
	lastFailure                                      string
}

func (t *checkpointStats) recordDurable() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.completedCount++
}

func (t *checkpointStats) recordDuration(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastDuration = d
}

// recordResult records a checkpoint's result, and returns the number of consecutive failures before and after it.
func (t *checkpointStats) recordResult(err error) (before, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, t.consecutiveFailures = t.consecutiveFailures, 0
	if err != nil {
		t.failedCount, t.consecutiveFailures, t.lastFailure = t.failedCount+1, before+1, err.Error()
	}
	return before, t.consecutiveFailures
}

func (t *checkpointStats) addToReport(r *runners.CheckpointReport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.Taken, r.Last, r.Failed, r.InARow, r.LastFailure = t.completedCount, t.lastDuration, t.failedCount, t.consecutiveFailures, t.lastFailure
}

// A controlRequest is a control request with its response channel.
type controlRequest struct {
	control.Request
	response chan controlResponse // capacity 1
}

// A controlResponse is the result of a request.
type controlResponse struct {
	control.Response
	err error
}

func (d *directorySaver) Ask(ctx context.Context, q control.Request) (control.Response, error) {
	request := controlRequest{q, make(chan controlResponse, 1)}
	select {
	case d.requests <- request:
	case <-d.requestsClosed:
		return control.Response{}, ErrAttemptEnded
	case <-ctx.Done():
		return control.Response{}, context.Cause(ctx)
	}
	select {
	case a := <-request.response:
		return a.Response, a.err
	case <-ctx.Done():
		if q.Stop {
			return control.Response{}, stopInProgressError{context.Cause(ctx)}
		}
		return control.Response{}, context.Cause(ctx)
	}
}

type stopInProgressError struct{ error }

func (b stopInProgressError) Unwrap() error { return b.error }

// IsStopInProgress reports whether err, returned by [Saver.Ask], means that the caller gave up waiting but the
// requested stop continues.
func IsStopInProgress(err error) bool { return errors.As(err, new(stopInProgressError)) }

// handleControlRequest executes q. It returns an error if the job must end.
func (d *directorySaver) handleControlRequest(q controlRequest, done <-chan struct{}) error {
	if q.Drain && q.SkipBacklog && d.load.endsAttempt {
		q.response <- controlResponse{err: errSkipsLoad}
		return nil
	}
	if q.Drain && d.load.endsAttempt {
		d.Log.Info("the drain waits until the new sources have loaded")
		d.load.drains = append(d.load.drains, q)
		return nil
	}
	if d.backlogReadDone != nil && q.Drain && q.SkipBacklog {
		d.drainRequest.response <- controlResponse{err: errors.New("a later drain request ended the input before the backlog was fully read")}
		d.drainRequest = nil
	}
	if d.drainRequest != nil || d.draining && !q.Drain {
		q.response <- controlResponse{err: errors.New("a drain is already in progress")}
		return nil
	}
	if err := d.store.CheckSavepoint(q.Savepoint); err != nil {
		q.response <- controlResponse{err: err}
		return nil
	}
	if q.Drain { // End sends the response
		d.drainRequest = &q
		d.inboxes.setRejectMessages(true)
		if q.SkipBacklog || d.draining {
			d.Log.Info("draining: ending the input as requested")
			return d.drainBetweenTransactions(done)
		}
		d.Log.Info("reading the backlog before the drain", "to do", "nothing; to end the input without reading it, repeat the request with -skip-backlog")
		var err error
		if d.backlogReadDone, err = d.Steps.ReadBacklog(); err != nil {
			d.drainRequest = nil
			d.inboxes.setRejectMessages(false)
			q.response <- controlResponse{err: fmt.Errorf("the job was not drained: %w", err)}
		}
		return nil
	}
	before := d.latestManifest
	switch err := d.takeCheckpoint(checkpointPurpose{savepoint: q.Savepoint, stop: q.Stop}, done); {
	case err != nil:
		d.inboxes.setRejectMessages(false)
		q.response <- controlResponse{err: err}
		if err = d.recordCheckpointResult(err); err == nil && q.Stop {
			d.Steps.CancelHalt()
		}
		return err
	case d.latestManifest == before:
		q.response <- controlResponse{err: ErrAttemptEnded}
		return nil
	}
	q.response <- d.latestCheckpointResponse()
	if q.Stop {
		return runners.ErrStopped
	}
	return d.recordCheckpointResult(nil)
}

// latestCheckpointResponse returns a response that identifies the newest checkpoint.
func (d *directorySaver) latestCheckpointResponse() controlResponse {
	return controlResponse{Response: control.Response{Checkpoint: d.latestManifest.ID, Dir: checkpoint.DirName(d.latestManifest)}}
}

// drain ends the input. All windows then fire, which may take a long time. Tasks finish one by one, so a checkpoint
// taken meanwhile lacks the splits of the finished tasks. The manifest of such a checkpoint is therefore marked as
// draining, and a job that resumes from it reads no input.
func (d *directorySaver) drain() {
	d.draining, d.backlogReadDone = true, nil
	d.Steps.Stop(true)
}

// drainBetweenTransactions is like drain, but first waits for the source groups to reach the end of a transaction.
func (d *directorySaver) drainBetweenTransactions(done <-chan struct{}) error {
	if err := d.holdBetweenTransactions(done); err != nil {
		return unlessEnded(err)
	}
	d.drain()
	return nil
}

// resumeDrain continues a drain that was in progress at the restored checkpoint.
func (d *directorySaver) resumeDrain() {
	from := d.restorePlan.From
	if from == nil || !from.Draining {
		return
	}
	d.inputEnded = from.InputEnded
	if !d.inputEnded {
		d.Log.Info("resuming a drain that was in progress at the checkpoint; no more input is read", "checkpoint", from.ID)
	}
	d.drain()
}

// A simulatedSaver replaces runCheckpointLoop in a simulation.
type simulatedSaver struct {
	*directorySaver
	stopping bool
}

func (d *directorySaver) Driven() SimulatedSaver {
	d.resumeDrain()
	if d.hasNewTailingSource() {
		d.beginCheckpoint()
	}
	return &simulatedSaver{directorySaver: d}
}

func (d *simulatedSaver) Phase() env.CheckpointPhase {
	switch {
	case d.pendingCheckpoint == nil:
		return env.BetweenCheckpoints
	case isClosed(d.pendingCheckpoint.Done):
		return env.BarrierComplete
	}
	return env.BarrierInFlight
}

func (d *simulatedSaver) Do(v env.ActionKind) error {
	d.stopping = d.stopping || v == env.Stop
	switch phase := d.Phase(); {
	case phase == env.BetweenCheckpoints && (v == env.BeginCheckpoint || v == env.Stop):
		d.beginCheckpointFor(checkpointPurpose{stop: d.stopping})
	case phase == env.BarrierComplete && v == env.CommitCheckpoint:
		err := d.persistAndCommit(d.pendingCheckpoint, checkpointPurpose{stop: d.stopping})
		if d.stopping {
			return cmp.Or(err, runners.ErrStopped)
		}
		return d.recordCheckpointResult(err)
	}
	return nil
}

func (d *simulatedSaver) Finish() error {
	if d.Phase() != env.BarrierComplete || d.Host.Dead() {
		return nil
	}
	return d.persistAndCommit(d.pendingCheckpoint, checkpointPurpose{})
}
