package direct

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/queryable"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/checkpointer"
)

// This file handles requests to a job, from this process or from the control socket. A request between two attempts
// waits for the next one.

func (j *job) Checkpoint(ctx context.Context, name string) (string, error) {
	return j.checkpointPathOf(j.sendControlRequest(ctx, control.Request{Savepoint: name}, nil))
}

func (j *job) StopWithSavepoint(ctx context.Context, name string, drain bool) (string, error) {
	return j.checkpointPathOf(j.sendControlRequest(ctx, control.Request{Savepoint: name, Stop: true, Drain: drain, SkipBacklog: j.skipBacklog}, nil))
}

func (j *job) checkpointPathOf(a control.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return filepath.Join(j.stateDir, "checkpoints", a.Dir), nil
}

// sendControlRequest passes q to the current attempt, or waits for the next attempt. If the quit channel is not nil and
// the job is waiting to restart, it instead interrupts the restart delay and returns the zero Response.
func (j *job) sendControlRequest(ctx context.Context, q control.Request, quit chan<- struct{}) (response control.Response, err error) {
	if j.stateDir == "" {
		return response, checkpointer.ErrNoDirectory
	}
	if q.Stop {
		cancelTimeout := j.startStopTimeout()
		defer func() {
			if checkpointer.IsStopInProgress(err) {
				err = errors.Unwrap(err)
			} else if err != nil { // the job continues, or has already ended
				cancelTimeout()
			}
		}()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(j.stopTimedOut, func() { cancel(context.Cause(j.stopTimedOut)) })()
	for {
		a, changed := j.currentAttempt()
		if a != nil {
			if response, err = a.saver.Ask(ctx, q); !errors.Is(err, checkpointer.ErrAttemptEnded) { // after ErrAttemptEnded, retry with the job's next attempt
				return response, err
			}
		}
		select {
		case <-changed:
		case quit <- struct{}{}:
			return control.Response{}, nil
		case <-j.attemptsDone:
			return response, cmp.Or(context.Cause(j.stopTimedOut), checkpointer.ErrAttemptEnded)
		case <-ctx.Done():
			return response, context.Cause(ctx)
		}
	}
}

// currentAttempt returns the current attempt, or nil, and a channel that is closed when that changes.
func (j *job) currentAttempt() (*attempt, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.attempt, j.attemptChanged
}

// Query implements [runners.Querier].
func (j *job) Query(ctx context.Context, q runners.Query) (answer runners.Answer, err error) {
	for {
		a, err := j.awaitQueryableAttempt(ctx)
		if err != nil {
			return answer, fmt.Errorf("the table %s cannot be read: %w", q.Table, err)
		}
		l, err := query.New(j.jobState.Plan, q)
		if err != nil {
			return answer, err
		}
		err = a.saver.Query(func() (err error) {
			answer, err = l.Answer(j.jobState.Parallelism, func(task int, f func(*queryable.QueryableTable)) error {
				return a.sched.WithTaskLocked(ctx, l.Stage.ID, task, func(t *engine.Task) { f(queryable.TableOf(t)) })
			})
			return err
		})
		if !errors.Is(err, checkpointer.ErrAttemptEnded) { // after ErrAttemptEnded, retry with the job's next attempt
			return answer, err
		}
	}
}

// awaitQueryableAttempt waits for an attempt whose tables can be queried, and returns it.
func (j *job) awaitQueryableAttempt(ctx context.Context) (*attempt, error) {
	for {
		a, changed := j.currentAttempt()
		if a != nil {
			return a, nil
		}
		select {
		case <-changed:
		case <-j.attemptsDone:
			return j.attemptRetainedForQueries()
		case <-ctx.Done():
			return nil, fmt.Errorf("the job is %s: %w", j.Report().State, context.Cause(ctx))
		}
	}
}

// retainTablesForQueries retains the tasks of the last attempt, so that tables can be queried after the job ends.
func (j *job) retainTablesForQueries(a *attempt) {
	if slices.ContainsFunc(j.jobState.Plan.Stages, func(s *plan.Stage) bool { return engine.QueryableTableInfoOf(s.Head) != nil }) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.retainedAttempt = a
	}
}

func (j *job) attemptRetainedForQueries() (*attempt, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.retainedAttempt == nil {
		return nil, errors.New("the job has ended without queryable rows: it failed, has no table, was stopped during startup, or had finished before this start")
	}
	return j.retainedAttempt, nil
}

// openControlSocket opens the control socket. The job must have locked the state directory. A failure is logged but not fatal.
func (j *job) openControlSocket() {
	if j.controlServer != nil || j.stateDir == "" || !checkpoint.IsLocalDisk(j.jobState.FS) {
		return
	}
	var err error
	if j.controlServer, err = control.Listen(j.stateDir, j.handleControlRequest); err != nil {
		j.cfg.Logger.Warn("cannot open the control socket, so savepoints cannot be requested", "error", err)
	}
}

// queryTimeout is how long a query from another process waits for the job to start.
const queryTimeout = 30 * time.Second

// handleControlRequest handles a request from another process.
func (j *job) handleControlRequest(q control.Request) (response control.Response) {
	var err error
	switch {
	case q.Inspect != nil:
		response.Inspected, err = j.inspectJSON(q.Inspect)
	case q.Query != nil:
		response.Rows, err = j.queryRows(q.Query)
	case q.Report:
		response.Report, err = json.Marshal(j.Report())
	case q.Stop && q.Savepoint == "" && !q.Drain: // a failed job has nothing to save beyond its newest checkpoint
		response, err = j.sendControlRequest(context.Background(), q, j.abortRestartDelay)
	default:
		response, err = j.sendControlRequest(context.Background(), q, nil)
	}
	if err != nil {
		return control.Response{Error: err.Error()}
	}
	return response
}

func (j *job) queryRows(q *control.Query) (rows []byte, err error) {
	key := func(text *[]byte) any {
		if text == nil {
			return nil
		}
		return runners.KeyText(*text)
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	a, err := j.Query(ctx, runners.Query{Table: q.Table, Key: key(q.Key), From: key(q.From), To: key(q.To), Prefix: string(q.Prefix), Limit: q.Limit})
	if err != nil {
		return nil, err
	}
	err = engine.CallWithRecover(func() (err error) { // marshaling may run user code
		rows, err = json.Marshal(a)
		return err
	})
	return rows, err
}
