package cli

import (
	"context"
	"errors"
	"flag"
	"sync"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/state/locate"
	"github.com/millrace/millrace/model"
)

// StoredSchemas implements [Backend].
func (o Options) StoredSchemas(ctx context.Context) (resolved.Record, error) {
	return locate.Schemas(ctx, *o.Restore, *o.StateDir)
}

// ErrNothingToRun is returned by a build function that has done all the work itself. The stored job must then stay unchanged.
var ErrNothingToRun = errors.New("there is nothing to run")

// buildOnStoredJob builds the pipeline with access to the stored schemas. The exit code applies only if there is an error.
func (p *Program) buildOnStoredJob(ctx context.Context, pipeline *model.Pipeline, library *flag.FlagSet) (int, error) {
	var readErr error
	read := sync.OnceValues(func() (record resolved.Record, _ error) {
		// -explain reads no state, and contacts no broker, except when millrace upgrade checks its new program. That
		// program may be valid only with the stored columns.
		if p.explain && p.completeUpgrade == "" {
			// A portable runner cannot store a plan version, so none of its jobs gets that of a new one.
			return resolved.Record{IsNew: p.Backend.Role().Runner != Distributed, Names: []string{}}, nil
		}
		record, readErr = p.Backend.StoredSchemas(ctx)
		return record, readErr
	})
	job := resolved.StoredJob{Read: read, IsFrozen: p.prepareUpgrade != "" || p.Launched, Log: p.Options.logger()}

	// With -restore alone, -plan-diff and EXPLAIN describe a job that will have a state directory.
	job.HasBarriers = p.Backend.Role().Runner == Direct && (*p.Options.StateDir != "" || *p.Options.Restore != "")
	withdraw := resolved.Offer(pipeline, job)
	defer withdraw()

	err := p.buildPipeline(pipeline, library)
	if readErr != nil { // it is not a mistake in the program
		return ExitFailed, readErr
	}
	return ExitUsage, err
}
