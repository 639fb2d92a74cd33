package checkpointer

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
)

// This file keeps a start or a restore from repeating the output of sinks because the latest checkpoint is unusable.

// acceptFallback is [checkpoint.Options.AcceptFallback] for the job's own directory.
func (d *directorySaver) acceptFallback(f checkpoint.Fallback) error {
	if err := d.checkFallback(&f, "directory"); err != nil {
		return err
	}
	d.reportFallback(d.Context, &f)
	return nil
}

// checkFallback refuses to repeat the output of sinks, unless the user has allowed that. The fallback may be nil. The place is
// the noun for the location of the checkpoints.
func (c Config) checkFallback(f *checkpoint.Fallback, place string) error {
	if c.AllowRepeatedOutput || !compat.RepeatsOutput(c.Plan, f) {
		return nil
	}
	return permanentError{fmt.Errorf("%v, and its sinks would commit results a second time; restore the %s from a backup, "+
		"or start once with -allow-repeated-output (millrace.Options.AllowRepeatedOutput) and remove the duplicates from destinations that append", f, place)}
}

// reportFallback warns of a fallback that checkFallback has accepted.
func (c Config) reportFallback(ctx context.Context, f *checkpoint.Fallback) {
	if compat.RepeatsOutput(c.Plan, f) {
		warncode.OutputRepeated.Report(ctxlog.WithLogger(ctx, c.Log)).Warn("sinks commit results a second time, because -allow-repeated-output is set", "cause", f.String())
	}
}
