// Package ctxlog carries a job's logger in a context, so that connectors write to the job's log. It depends on
// neither runners nor connectors.
package ctxlog

import (
	"context"
	"log/slog"
)

type loggerContextKey struct{}

// WithLogger returns ctx with a logger.
func WithLogger(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerContextKey{}, log)
}

// FromContext returns the logger of ctx, or the default one.
func FromContext(ctx context.Context) *slog.Logger {
	if log, _ := ctx.Value(loggerContextKey{}).(*slog.Logger); log != nil {
		return log
	}
	return slog.Default()
}
