package failingrows

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file tracks the rows of a whole job. A row and its retraction may fail in different tasks, so the runner sums the
// counts of all tasks, and passes the result to [Tracker.Observe].

// ErrPostponed is the result of a checkpoint that must wait. It does not count as a failure.
var ErrPostponed = errors.New("the checkpoint is postponed")

// A postponement describes the time since the first of several postponed checkpoints.
type postponement struct {
	since, latest time.Time
	wasLogged     bool
}

// NewJobTracker returns a Tracker without rows for all transforms of a job.
func NewJobTracker(policy Policy) *Tracker { return &Tracker{policy: policy} }

// Observe replaces the rows with a result of [engine.RowFailures.Remaining]. A row that the Tracker has already keeps its age.
func (t *Tracker) Observe(failures []engine.RowFailure) {
	for _, f := range failures {
		if t.withholderOf(f.Node) == nil {
			t.withholders = append(t.withholders, &withholder{node: f.Node})
		}
	}

	// An error shows the first row, which should be the one furthest upstream.
	slices.SortFunc(t.withholders, func(a, b *withholder) int { return a.node.ID - b.node.ID })

	for _, w := range t.withholders {
		var rows Rows
		for _, f := range failures {
			if f.Node == w.node {
				rows.Named = append(rows.Named, row{Error: f.RowText(), Count: f.Count, failure: f})
			}
		}
		rows.keepAges(w.Rows)
		w.Rows = rows
	}
}

// failingFor returns the observed rows that have at least the given age.
func (t *Tracker) failingFor(minAge time.Duration) (failures []engine.RowFailure) {
	for _, w := range t.withholders {
		for _, r := range w.Named {
			if r.age >= minAge {
				failures = append(failures, r.failure)
			}
		}
	}
	return failures
}

// CheckCheckpoint returns nil if a checkpoint with the observed rows may become durable, [ErrPostponed] if it must wait, or
// the job's error. The last checkpoint of a job cannot wait.
func (t *Tracker) CheckCheckpoint(now time.Time, isLast bool, hasLoaded func(*model.Node) bool, log *slog.Logger) error {
	failures := t.failingFor(0)
	p := &t.postponed
	if len(failures) == 0 {
		if p.wasLogged {
			log.Info("the failing row was retracted; checkpoints continue")
		}
		*p = postponement{}
		return nil
	}
	if p.since.IsZero() {
		*p = postponement{since: now, latest: now}
	}

	// A row ages only after its input has loaded, so that a restarted job reads past the row to its correction.
	for _, w := range t.withholders {
		if len(w.Named) > 0 && hasLoaded(w.node) {
			w.advance(max(now.Sub(p.latest), 0))
		}
	}
	p.latest = now

	switch overdue := t.failingFor(t.policy.Grace); {
	case isLast:
		return errorOf(failures...)
	case len(overdue) > 0:
		return errorOf(overdue...)
	case now.Sub(p.since) >= t.policy.MaxPostponement:
		return fmt.Errorf("a row has failed at every checkpoint for %v; if its correction is further on in the input, raise -checkpoint-timeout: %w",
			t.policy.MaxPostponement, errorOf(failures[0]))
	case now.Sub(p.since) >= t.policy.Grace && !p.wasLogged:
		p.wasLogged = true
		log.Warn("checkpoints are postponed while a row fails", "failure", failures[0].Err, "to do", "nothing, if a later change of the input corrects the row")
	}
	return fmt.Errorf("%w, because a row fails: %v", ErrPostponed, failures[0].Err)
}

// Pause returns the least time between checkpoints. It grows, because each makes the sinks prepare a transaction that stays
// open.
func (t *Tracker) Pause(now time.Time) time.Duration {
	if t.postponed.since.IsZero() {
		return 0
	}
	return now.Sub(t.postponed.since) / 4
}

// Warn observes a job without checkpoints, whose results may be read at any time. It logs the rows that keep failing, until
// done is closed.
func (t *Tracker) Warn(failures func() []engine.RowFailure, log *slog.Logger, done <-chan struct{}) {
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for {
		select {
		case <-done:
			return
		case <-check.C:
		}
		t.Observe(failures())
		for _, w := range t.withholders {
			w.advance(checkInterval)
			w.logExample(log)
		}
	}
}

// logExample logs a row that failed at the previous check too, unless one that it has logged still fails.
func (f *Rows) logExample(log *slog.Logger) {
	i := slices.IndexFunc(f.Named, func(r row) bool { return r.age > 0 })
	if i < 0 || slices.ContainsFunc(f.Named, func(r row) bool { return r.isExample }) {
		return
	}
	f.Named[i].isExample = true
	log.Warn("a row fails, and the results lack it until it changes", "failure", f.Named[i].failure.Err,
		"to do", "nothing, if the input is still loading; otherwise correct the row in its source, or edit the query")
}

// CheckEnd returns the error of a job without checkpoints that ends with the given failures, or nil if there are none.
func CheckEnd(failures []engine.RowFailure) error {
	if len(failures) == 0 {
		return nil
	}
	return errorOf(failures[0])
}

// A rowError is the error of a row that stays. A later checkpoint would have it too, so it ends the attempt.
type rowError struct {
	error
	elements []*engine.FailedElement
}

func (e rowError) Unwrap() error { return e.error }

// errorOf returns the error that ends a job because of rows. It shows the first.
func errorOf(failures ...engine.RowFailure) error {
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

// ElementsOf returns the rows that have ended an attempt with err, because they were not retracted.
func ElementsOf(err error) []*engine.FailedElement {
	e, _ := errors.AsType[rowError](err)
	return e.elements
}

// IsRowError reports whether err is that of a row that stays.
func IsRowError(err error) bool { return errors.As(err, new(rowError)) }
