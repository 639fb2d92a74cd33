package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A backend is the direct runner for one execution.
type backend struct {
	cli.Options
	execution *execution
}

// withAbort returns a context that ends when the execution is aborted.
func (b backend) withAbort(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(b.execution.aborted, cancel)
	if b.execution.aborted.Err() != nil { // AfterFunc would let the job start
		cancel()
	}
	return ctx
}

// runnerOptions returns the options for the runner, which is unaware of batches and of the memory of their operators.
func (b backend) runnerOptions() cli.Options {
	options := b.Options
	if b.execution.spills { // the runner would refuse the flag without a state directory
		options.StateMemory = new(int64)
	}
	if show := *options.Progress; show != nil {
		options.Progress = new(func(r runners.Report) { show(inRows(r, b.execution.progress)) })
	}
	return options
}

// inRows returns a report with only the sources of the script, whose elements are rows.
func inRows(r runners.Report, progress *plan.Progress) runners.Report {
	var sources []runners.SourceReport
	for _, source := range r.Sources {
		if !progress.IsInternal(source.Name) {
			source.Elements = progress.Rows(source.Name, source.Elements)
			sources = append(sources, source)
		}
	}
	r.Sources = sources
	return r
}

// Start implements [cli.Backend].
func (b backend) Start(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	return b.runnerOptions().Start(b.withAbort(ctx), p)
}

// Run implements [cli.Backend].
func (b backend) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	ctx = b.withAbort(ctx)
	if err := ctx.Err(); err != nil {
		return cli.WaitForJob(nil, err)
	}
	kind := b.execution.kind
	if kind == finiteQuery {
		*b.Logger = slog.New(withoutSlowSteps{(*b.Logger).Handler()})
	}
	if b.execution.spills {
		defer tuneCollectorForBatches()()
	}
	report, err := b.runnerOptions().Run(ctx, p)
	if kind == finiteQuery || kind == finiteJob {
		err = inTermsOfSQL(ctx, err)
	}
	return report, err
}

// inTermsOfSQL replaces the transform, timestamp and window in the error of an expression with the position of its row.
// If that is unknown, it shows the row.
func inTermsOfSQL(ctx context.Context, err error) error {
	if errors.Is(err, plan.ErrInterrupted) {
		return plan.ErrInterrupted
	}
	failure, ok := errors.AsType[*model.UserError](err)
	_, isOfExpression := errors.AsType[value.Error](err)
	row, isOfRow := errors.AsType[*plan.RowFailure](err)
	if !ok || !isOfExpression && !isOfRow {
		return err
	}
	if isOfRow && row.Locate != nil {
		if position := row.Locate(ctx); position != "" {
			return fmt.Errorf("%s: %w\n  in the statement at %v", position, failure.Err, failure.Site)
		}
	}
	if isOfRow && row.IsOfBatch {
		failure.Element = strings.TrimPrefix(row.Row, "row ")
	}
	if failure.Element == "" {
		return fmt.Errorf("%v: %w", failure.Site, failure.Err)
	}
	const emptyKey = "(): "
	return fmt.Errorf("%v: %w\n  row: %s", failure.Site, failure.Err, strings.TrimPrefix(failure.Element, emptyKey))
}

// withoutSlowSteps drops the warning that code does not return. One step of a large join or sort takes long, and is not a
// fault.
type withoutSlowSteps struct{ slog.Handler }

func (h withoutSlowSteps) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "finding" && a.Value.String() == string(runners.StepHangs) {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (h withoutSlowSteps) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutSlowSteps{h.Handler.WithAttrs(attrs)}
}
