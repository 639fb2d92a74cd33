package checkpointer

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file sums the failing rows of all tasks for a [failingrows.Tracker], and postpones checkpoints as it decides.

// checkRowFailures returns nil if checkpoint x may become durable, ErrPostponed if it must wait, or the job's error.
func (d *directorySaver) checkRowFailures(x *scheduler.PendingCheckpoint, purpose checkpointPurpose) error {
	hasLoaded := func(n *model.Node) bool { return hasLoadedInputOf(d.Plan, x, n) }
	isLast := purpose.final || purpose.stop && !purpose.mayWait
	d.failingRows.Observe(remainingFailures(d.records.WithheldRows(), x))
	err := d.failingRows.CheckCheckpoint(d.Host.Now(), isLast, hasLoaded, d.Log)
	if errors.Is(err, failingrows.ErrPostponed) {
		return cmp.Or(d.postpone(x.ID), err)
	}
	return err
}

// remainingFailures returns the failing rows that were not retracted before the barrier of x.
func remainingFailures(ofUpgrade []engine.RowFailure, x *scheduler.PendingCheckpoint) []engine.RowFailure {
	var all engine.RowFailures
	for _, f := range ofUpgrade {
		all.Add(f)
	}
	for _, stage := range x.Stages {
		for _, t := range stage.Tasks {
			for _, f := range t.RowFailures {
				all.Add(f)
			}
		}
	}
	return all.Remaining()
}

// liveFailures replaces [remainingFailures] in a job without barriers, whose tasks report each failure at once.
type liveFailures struct {
	mu  sync.Mutex
	all engine.RowFailures
}

func (l *liveFailures) add(f engine.RowFailure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Add(f)
}

func (l *liveFailures) remaining() []engine.RowFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Remaining()
}

// postpone leaves the state and output of a checkpoint to the next checkpoint. The tasks are notified, because one that exceeds its
// memory waits for the checkpoint before it evicts state, and would never read further.
func (d *directorySaver) postpone(id uint64) error {
	if err := d.store.Postpone(); err != nil {
		return err
	}
	d.spill.dirty.Store(true)
	d.Steps.NotifyCheckpointPostponed(id)
	return nil
}

// hasLoadedInputOf reports whether all that the sources of n had when the attempt started has reached n.
func hasLoadedInputOf(pl *plan.Plan, x *scheduler.PendingCheckpoint, n *model.Node) bool {
	upstream := describe.UpstreamNodes(n)
	isLoading := func(t *scheduler.TaskSnapshot) bool { return !t.Done && (!t.Loaded || t.Load.IsPresumed) }
	for _, s := range pl.Stages {
		if slices.Contains(upstream, s.Head) && slices.ContainsFunc(x.Stages[s.ID].Tasks, isLoading) {
			return false
		}
	}
	return true
}
