package service

import (
	"context"
	"sync"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
)

// Warnings logs each warning about a table once. It is safe for concurrent use.
type Warnings struct {
	Table string

	mu     sync.RWMutex
	logged map[[2]string]bool
}

// Warn logs a message, unless it was logged for the column before. The column may be "".
func (w *Warnings) Warn(ctx context.Context, column, message, remedy string) {
	if !w.isFirst([2]string{column, message}) {
		return
	}
	log := ctxlog.FromContext(ctx).With("table", w.Table)
	if column != "" {
		log = log.With("column", column)
	}
	log.Warn(message, "to do", remedy)
}

func (w *Warnings) isFirst(key [2]string) bool {
	// Every row may repeat a warning, so tasks must not wait for each other.
	w.mu.RLock()
	isLogged := w.logged[key]
	w.mu.RUnlock()
	if isLogged {
		return false
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.logged == nil {
		w.logged = map[[2]string]bool{}
	}
	isLogged = w.logged[key]
	w.logged[key] = true
	return !isLogged
}

// LogContext returns a context with the logger of the program that is building p, for functions that receive no context.
func LogContext(p *model.Pipeline) context.Context {
	if job, isKnown := resolved.JobOf(p); isKnown && job.Log != nil {
		return ctxlog.WithLogger(context.Background(), job.Log)
	}
	return context.Background()
}
