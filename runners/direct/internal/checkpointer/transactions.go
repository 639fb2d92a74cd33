package checkpointer

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// This file keeps checkpoints and commits from dividing a transaction or a snapshot of a source group; see package
// sourcegroup.

// GroupMembers returns the sources of a plan that are members of source groups.
func GroupMembers(pl *plan.Plan) map[*model.Node]sourcegroup.Member {
	members := map[*model.Node]sourcegroup.Member{}
	for _, s := range pl.Stages {
		spec, isSource := s.Head.Spec.(engine.SourceSpec)
		if !isSource {
			continue
		}
		if m, ok := source.As[sourcegroup.Member](spec.Reads()); ok {
			members[s.Head] = m
		}
	}
	return members
}

// holdGroups holds all source groups, and reports whether they are between two transactions.
func (d *directorySaver) holdGroups() bool {
	between := true
	for _, m := range d.GroupMembers {
		between = m.Hold() && between
	}
	return between
}

// releaseGroups releases the members that their tasks have not released. A drain keeps its hold.
func (d *directorySaver) releaseGroups() {
	if d.draining {
		return
	}
	for _, m := range d.GroupMembers {
		m.Release()
	}
}

// transactionPollInterval is how often a waiting checkpoint looks for the end of a transaction or snapshot.
const transactionPollInterval = 10 * time.Millisecond

// holdBetweenTransactions waits until it can hold the source groups between two transactions. The result is
// ErrAttemptEnded if the job ends first. A stop does not wait, because a snapshot can take hours; its result is ErrStopped.
func (d *directorySaver) holdBetweenTransactions(done <-chan struct{}) error {
	start := time.Now()
	warnAfter := 6 * slowCheckpointThreshold
	for !d.holdGroups() && !d.draining {
		d.releaseGroups()
		d.Steps.PauseSources(false) // only reading can end the transaction
		select {
		case <-done:
			return ErrAttemptEnded
		case <-d.Stop:
			d.Log.Warn("stopping within a snapshot or a large transaction, without a checkpoint; the next start reads it again")
			return runners.ErrStopped
		case <-d.Steps.CheckpointNeeded():
			if err := d.flushState(done); err != nil {
				return err
			}
		case <-time.After(transactionPollInterval):
			// The caller may have consumed the request of a blocked task, which does not repeat it.
			if d.Steps.AnyTaskAwaitsCheckpoint() {
				if err := d.flushState(done); err != nil {
					return err
				}
			}
		}
		if time.Since(start) >= warnAfter {
			warnAfter *= 2
			d.Log.Warn("checkpoints wait for the end of a snapshot or a large transaction", "age", time.Since(start).Round(time.Second),
				"to do", "nothing; if a table is too large to read in one run, declare it with share_slot = false")
		}
	}
	return nil
}

// flushState writes the state of the tasks to the store without a durable checkpoint, so that they can evict it.
func (d *directorySaver) flushState(done <-chan struct{}) error {
	d.beginCheckpoint()
	x := d.pendingCheckpoint
	if x == nil {
		return ErrAttemptEnded
	}
	completed, err := d.awaitTaskSnapshots(x, done)
	if err != nil {
		return err
	}
	if !completed {
		return ErrAttemptEnded
	}
	if err := d.applyTaskSnapshots(x); err != nil {
		return err
	}
	return d.postpone(x.ID)
}

// unlessEnded returns nil for ErrAttemptEnded, which the job's own result supersedes.
func unlessEnded(err error) error {
	if errors.Is(err, ErrAttemptEnded) {
		return nil
	}
	return err
}

// needsSnapshot reports whether a source of the restored job starts by reading a table that its checkpoint lacks.
//
// An upgrade rebuilds results before the job reads any input. It then computes them for an empty table, which the database
// never had. The upgrade's checkpoints are therefore postponed: its state, its corrections and its failing rows become part
// of the first checkpoint after the snapshot. After a crash, the whole upgrade is repeated.
func (d *directorySaver) needsSnapshot() bool {
	return slices.ContainsFunc(d.Plan.Stages, func(s *plan.Stage) bool {
		spec, isSource := s.Head.Spec.(engine.SourceSpec)
		if !isSource {
			return false
		}
		saved, _ := d.restorePlan.Source(s)
		if w, ok := source.As[sourcegroup.Widening](spec.Reads()); ok && w.ExpectWidening(saved.Splits) {
			return true
		}
		if d.followsLoad { // deferred corrections must not divide the snapshot either
			saved.Splits = nil
		}
		snapshotting, ok := source.As[sourcegroup.Snapshotting](spec.Reads())
		return ok && snapshotting.NeedsSnapshot(saved.Splits)
	})
}
