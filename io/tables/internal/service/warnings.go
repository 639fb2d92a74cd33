package service

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/warning"
)

// Warnings reports the data warnings of a table.
type Warnings struct{ Table string }

// Warn reports a warning about a column, which may be "". Every row may repeat the call.
func (w *Warnings) Warn(ctx context.Context, code warning.Code, column, message, remedy string) {
	log := code.Report(ctx, w.Table, column, message)
	if !log.Enabled(ctx, slog.LevelWarn) {
		return
	}
	log = log.With("table", w.Table)
	if column != "" {
		log = log.With("column", column)
	}
	log.Warn(message, "to do", remedy)
}

// LogContext returns a context with the data warnings of p and the logger of the program that is building p, for
// functions that receive no context.
func LogContext(p *model.Pipeline) context.Context {
	ctx := datawarning.WithRegistry(context.Background(), datawarning.Of(p))
	if job, isKnown := resolved.JobOf(p); isKnown && job.Log != nil {
		return ctxlog.WithLogger(ctx, job.Log)
	}
	return ctx
}
