// Package abandoned is the contract by which a runner aborts the output of failed attempts while new writers are running.
// A runner that has a moment without writers calls [sink.Sweeper] instead.
//
// Invariant: output is aborted only if it was listed before its shard's new writer was opened, and the restored checkpoint
// does not contain it.
package abandoned

import (
	"context"

	"github.com/millrace/millrace/model/sink"
)

// A Sink is a sink whose uncommitted output blocks the readers of its destination.
type Sink interface {
	// ListUncommitted returns the output of an owner's writers that is neither committed nor aborted, whether or not it was
	// prepared. Each result has the index of its shard, and is valid only for AbortExcept.
	ListUncommitted(ctx context.Context, owner string) ([]sink.Committable, error)
	// AbortExcept aborts the listed output, except for that of the prepared committables. It ignores output that has been
	// committed since it was listed.
	AbortExcept(ctx context.Context, listed, prepared []sink.Committable) error
}
