package failingrows

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
)

// A Watch counts the failing rows of a job without checkpoints, whose results may be read at any time.
type Watch struct {
	mu       sync.Mutex
	failures engine.RowFailures
	// earlier holds the failures at the previous check. logged is the latest one that was logged, if its Err is not nil.
	earlier []engine.RowFailure
	logged  engine.RowFailure
}

// Add implements engine.Config.OnRowFailure.
func (w *Watch) Add(f engine.RowFailure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures.Add(f)
}

// Err returns the error of a row that still fails, or nil.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if failures := w.failures.Remaining(); len(failures) > 0 {
		return errorOf(failures[0])
	}
	return nil
}

// lastingFailure returns a row that failed at the previous call too, unless one that it has returned still fails.
func (w *Watch) lastingFailure() (f engine.RowFailure, found bool) {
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

// Warn logs the rows that keep failing, until done is closed.
func (w *Watch) Warn(log *slog.Logger, done <-chan struct{}) {
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for {
		select {
		case <-done:
			return
		case <-check.C:
		}
		if f, found := w.lastingFailure(); found {
			log.Warn("a row fails, and the results lack it until it changes", "failure", f.Err,
				"to do", "nothing, if the input is still loading; otherwise correct the row in its source, or edit the query")
		}
	}
}
