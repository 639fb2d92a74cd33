package direct

import (
	"context"
	"errors"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// Upgrade brings the state in Checkpoints.Dir up to date for p. Like a start of the job, it rebuilds
// results from tables and corrects sinks. It then takes a checkpoint and returns. After an error, it can be called again.
//
// It reads input only if a corrected sink or a failing row depends on a new source. It then reads the sources of the affected
// results until they have loaded.
func (r Runner) Upgrade(ctx context.Context, p *model.Pipeline) error {
	if r.Checkpoints.Dir == "" {
		return errors.New("direct: an upgrade needs a state directory; set Checkpoints.Dir")
	}

	// A stop must mean that the upgrade is complete, so only ctx can interrupt it.
	r.Stop = nil
	r.stopsBeforeReading = true
	_, err := r.Start(ctx, p).Wait()
	if err == runners.ErrStopped {
		return nil
	}
	return err
}
