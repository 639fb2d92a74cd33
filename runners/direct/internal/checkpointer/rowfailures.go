package checkpointer

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file decides what happens while a task withholds a failing row of an updating input; see [engine.RowFailures].
//
// The results then lack that row, so a checkpoint is postponed, and the next one includes its state and output. The job
// fails only if the row stays after its input has loaded. A restarted job thus reads past the row to its correction.

// rowFailureGrace is how long a row may fail after its input has loaded. The change that retracts it may come from another
// source, which lags behind.
const rowFailureGrace = 10 * time.Second

// errPostponed is the result of a periodic checkpoint that was postponed. It does not count as a failure.
var errPostponed = errors.New("the checkpoint is postponed")

// A postponement describes the time since the first of several postponed checkpoints.
type postponement struct {
	since time.Time
	// suspects are the rows that failed at suspectSince. The first has failed ever since, although its input had loaded.
	suspects     []engine.RowFailure
	suspectSince time.Time
	wasLogged    bool
}

// remainingFailures returns the failing rows that were not retracted before the barrier of x.
func (d *directorySaver) remainingFailures(x *scheduler.PendingCheckpoint) []engine.RowFailure {
	var all engine.RowFailures
	for _, f := range d.records.WithheldRows() {
		all.Add(f)
	}
	for _, stage := range x.Stages {
		for _, t := range stage.Tasks {
			for _, f := range t.RowFailures {
				all.Add(f)
			}
		}
	}
	return all.Remaining()
}

// A rowError is the error of a row that stays. A later checkpoint would have it too, so it ends the attempt.
type rowError struct {
	error
	elements []*engine.FailedElement
}

func (e rowError) Unwrap() error { return e.error }

// rowFailureError returns the error that ends a job because of rows. It shows the first.
func rowFailureError(failures ...engine.RowFailure) error {
	err := *failures[0].Err
	err.Err = fmt.Errorf("%w; no checkpoint lacks this row; to continue, correct the row in its source or edit the query, and restart", err.Err)
	e := rowError{error: &err}
	for _, f := range failures {
		if f.Element != nil {
			e.elements = append(e.elements, f.Element)
		}
	}
	return e
}

// FailingRows returns the rows that have ended an attempt with err, because they were not retracted.
func FailingRows(err error) []*engine.FailedElement {
	e, _ := errors.AsType[rowError](err)
	return e.elements
}

// checkRowFailures returns nil if checkpoint x may become durable, errPostponed if it must wait, or the job's error.
func (d *directorySaver) checkRowFailures(x *scheduler.PendingCheckpoint, purpose checkpointPurpose) error {
	failures := d.remainingFailures(x)
	if len(failures) == 0 {
		if d.postponed.wasLogged {
			d.Log.Info("the failing row was retracted; checkpoints continue")
		}
		d.postponed = postponement{}
		return nil
	}

	now := d.Host.Now()
	p := &d.postponed
	if p.since.IsZero() {
		p.since = now
	}
	d.updateSuspect(x, failures)
	switch {
	case purpose.final || purpose.stop:
		return rowFailureError(failures...)
	case p.suspects != nil && now.Sub(p.suspectSince) >= rowFailureGrace:
		hasEnded := func(f engine.RowFailure) bool { return !slices.ContainsFunc(failures, f.IsOfSameRow) }
		return rowFailureError(slices.DeleteFunc(p.suspects, hasEnded)...)
	case now.Sub(p.since) >= d.Timeout: // the prepared transactions of sinks could expire
		return fmt.Errorf("a row has failed at every checkpoint for %v; if its correction is further on in the input, raise -checkpoint-timeout: %w",
			d.Timeout, rowFailureError(failures[0]))
	case now.Sub(p.since) >= rowFailureGrace && !p.wasLogged:
		p.wasLogged = true
		d.Log.Warn("checkpoints are postponed while a row fails", "failure", failures[0].Err, "to do", "nothing, if a later change of the input corrects the row")
	}

	if err := d.postpone(x.ID); err != nil {
		return err
	}
	return fmt.Errorf("%w, because a row fails: %v", errPostponed, failures[0].Err)
}

// postpone leaves the state and output of a checkpoint to the next checkpoint. The tasks are notified, because one that exceeds its
// memory waits for the checkpoint before it evicts state, and would never read further.
func (d *directorySaver) postpone(id uint64) error {
	if err := d.store.Postpone(); err != nil {
		return err
	}
	d.spill.dirty.Store(true)
	d.Steps.NotifyCheckpointPostponed(id)
	return nil
}

// updateSuspect replaces a suspect that has been retracted.
func (d *directorySaver) updateSuspect(x *scheduler.PendingCheckpoint, failures []engine.RowFailure) {
	p := &d.postponed
	if p.suspects != nil && slices.ContainsFunc(failures, p.suspects[0].IsOfSameRow) {
		return
	}
	p.suspects = nil
	if d.hasLoadedInputOf(x, failures[0].Node) {
		p.suspects = failures
		p.suspectSince = d.Host.Now()
	}
}

// hasLoadedInputOf reports whether all that the sources of n had when the attempt started has reached n.
func (d *directorySaver) hasLoadedInputOf(x *scheduler.PendingCheckpoint, n *model.Node) bool {
	upstream := describe.UpstreamNodes(n)
	isLoading := func(t *scheduler.TaskSnapshot) bool { return !t.Done && (!t.Loaded || t.Load.IsPresumed) }
	for _, s := range d.Plan.Stages {
		if slices.Contains(upstream, s.Head) && slices.ContainsFunc(x.Stages[s.ID].Tasks, isLoading) {
			return false
		}
	}
	return true
}

// pauseWhilePostponed returns the least time between checkpoints. It grows, because each makes the sinks prepare a
// transaction that stays open.
func (d *directorySaver) pauseWhilePostponed() time.Duration {
	if d.postponed.since.IsZero() {
		return 0
	}
	return d.Host.Now().Sub(d.postponed.since) / 4
}

// A failureWatch counts the failing rows of a job without checkpoints, whose results may be read at any time.
type failureWatch struct {
	mu       sync.Mutex
	failures engine.RowFailures
	// earlier holds the failures at the previous check. logged is the latest one that was logged, if its Err is not nil.
	earlier []engine.RowFailure
	logged  engine.RowFailure
}

func (w *failureWatch) add(f engine.RowFailure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures.Add(f)
}

func (w *failureWatch) remaining() []engine.RowFailure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures.Remaining()
}

// lastingFailure returns a row that failed at the previous call too, unless one that it has returned still fails.
func (w *failureWatch) lastingFailure() (f engine.RowFailure, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	earlier := w.earlier
	w.earlier = w.failures.Remaining()
	if w.logged.Err != nil && slices.ContainsFunc(w.earlier, w.logged.IsOfSameRow) {
		return f, false
	}
	w.logged = engine.RowFailure{}
	if len(earlier) == 0 || !slices.ContainsFunc(w.earlier, earlier[0].IsOfSameRow) {
		return f, false
	}
	w.logged = earlier[0]
	return w.logged, true
}

// failureCheckInterval is the time between the checks of a failureWatch.
const failureCheckInterval = time.Second

// warnOfRowFailures logs the rows that keep failing, until done is closed.
func (u *memorySaver) warnOfRowFailures(done <-chan struct{}) {
	check := time.NewTicker(failureCheckInterval)
	defer check.Stop()
	for {
		select {
		case <-done:
			return
		case <-check.C:
		}
		if f, found := u.watch.lastingFailure(); found {
			u.Log.Warn("a row fails, and the results lack it until it changes", "failure", f.Err,
				"to do", "nothing, if the input is still loading; otherwise correct the row in its source, or edit the query")
		}
	}
}
