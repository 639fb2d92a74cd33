package engine

import "github.com/millrace/millrace/model"

// A WindowLifetime determines when windows expire. It extends the windowing strategy to account for windows that an
// earlier pipeline version has expired.
type WindowLifetime struct {
	model.WindowingStrategy
	// expiredUntil is the end of the last window that had expired when the allowed lateness was increased. Windows
	// up to that point remain expired, because their state was deleted.
	expiredUntil model.Timestamp
}

// WindowLifetimeOf returns the lifetime of op's windows under w.
func WindowLifetimeOf(op *Op, w *model.Windowing) WindowLifetime {
	l := WindowLifetime{w.Strategy, model.MinTimestamp}
	if expiredUntil := op.task.cfg.ExpiredUntil; expiredUntil != nil {
		l.expiredUntil = expiredUntil(op.Node)
	}
	return l
}

// Expiry returns when the state of w is dropped.
func (l *WindowLifetime) Expiry(w model.Window) model.Timestamp {
	if w.End <= l.expiredUntil {
		return w.End
	}
	return l.WindowingStrategy.Expiry(w)
}

// EmitsUnchangedPanes reports whether the strategy requires on-time or final panes even if they repeat the previous
// pane.
func (l *WindowLifetime) EmitsUnchangedPanes() bool {
	return l.OnTime == model.FireAlways || l.Closing == model.FireAlways
}
