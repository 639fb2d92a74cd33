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

// ErrPostponed is the result of a checkpoint that must wait. It does not count as a failure.
var ErrPostponed = errors.New("the checkpoint is postponed")

// A Gate postpones the checkpoints of a whole job while its results lack a failing row. The job fails only if the row stays
// after its input has loaded. A restarted job thus reads past the row to its correction.
type Gate struct {
	// Timeout limits a postponement, because the prepared transactions of sinks could expire.
	Timeout time.Duration
	Log     *slog.Logger

	postponement
}

// A postponement describes the time since the first of several postponed checkpoints.
type postponement struct {
	since time.Time
	// suspects are the rows that failed at suspectSince. The first has failed ever since, although its input had loaded.
	suspects     []engine.RowFailure
	suspectSince time.Time
	wasLogged    bool
}

// Check returns nil if a checkpoint with the given failures may become durable, [ErrPostponed] if it must wait, or the job's
// error. The last checkpoint of a job cannot wait.
func (g *Gate) Check(failures []engine.RowFailure, now time.Time, isLast bool, hasLoaded func(*model.Node) bool) error {
	if len(failures) == 0 {
		if g.wasLogged {
			g.Log.Info("the failing row was retracted; checkpoints continue")
		}
		g.postponement = postponement{}
		return nil
	}

	if g.since.IsZero() {
		g.since = now
	}
	hasEnded := func(f engine.RowFailure) bool { return !slices.ContainsFunc(failures, f.IsOfSameRow) }
	if g.suspects != nil && hasEnded(g.suspects[0]) {
		g.suspects = nil
	}
	if g.suspects == nil && hasLoaded(failures[0].Node) {
		g.suspects = failures
		g.suspectSince = now
	}

	switch {
	case isLast:
		return errorOf(failures...)
	case g.suspects != nil && now.Sub(g.suspectSince) >= MinGrace:
		return errorOf(slices.DeleteFunc(g.suspects, hasEnded)...)
	case now.Sub(g.since) >= g.Timeout:
		return fmt.Errorf("a row has failed at every checkpoint for %v; if its correction is further on in the input, raise -checkpoint-timeout: %w",
			g.Timeout, errorOf(failures[0]))
	case now.Sub(g.since) >= MinGrace && !g.wasLogged:
		g.wasLogged = true
		g.Log.Warn("checkpoints are postponed while a row fails", "failure", failures[0].Err, "to do", "nothing, if a later change of the input corrects the row")
	}
	return fmt.Errorf("%w, because a row fails: %v", ErrPostponed, failures[0].Err)
}

// Pause returns the least time between checkpoints. It grows, because each makes the sinks prepare a transaction that stays
// open.
func (g *Gate) Pause(now time.Time) time.Duration {
	if g.since.IsZero() {
		return 0
	}
	return now.Sub(g.since) / 4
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
