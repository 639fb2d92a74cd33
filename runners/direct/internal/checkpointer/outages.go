package checkpointer

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/outage"
)

// This file turns an unavailable destination into backpressure:
//
//  1. Checkpoints continue, and each retries the commit. The other sinks commit as usual.
//  2. When the pending output reaches its bound, the sources pause. One more checkpoint commits the other sinks' output.
//  3. Only the commit is then retried, because each checkpoint would write all pending output again.

const (
	// The sources pause at either bound. The count is per shard. It covers committables that only name files, and sinks
	// such as ClickHouse's, which can deduplicate only a limited number of batches per commit.
	maxPendingOutputBytes  = 4 << 20
	maxPendingCommittables = 8
	// maxCommitRetryDelay applies if checkpoints are further apart.
	maxCommitRetryDelay = 10 * time.Second
)

// An unavailableSinksError reports that outages have caused all the failed commits of a durable checkpoint.
type unavailableSinksError struct {
	error
	manifest *checkpoint.Manifest
}

func (e unavailableSinksError) Unwrap() error { return e.error }

// A sinkOutage is the state of a wait for unavailable sinks.
type sinkOutage struct {
	// isAwaited is set if the last commit has failed, and does not count as a failed checkpoint.
	isAwaited bool
	isPaused  bool
	// retried is set in step 3. It is the last checkpoint, and has all the pending output.
	retried *checkpoint.Manifest
}

// applyBackpressure pauses or resumes the sources after the result of a checkpoint. Any failure other than an outage
// resumes them, because later input may resolve it.
func (d *directorySaver) applyBackpressure(result error) {
	if d.Host.Driver != nil { // a simulation may never begin another checkpoint
		return
	}
	failure, isOutage := errors.AsType[unavailableSinksError](result)
	wasPaused := d.outage.isPaused
	d.outage = sinkOutage{
		isAwaited: isOutage && d.jobState.OutagePolicy != nil && d.Tolerate == 0,
		isPaused:  isOutage && d.isPendingOutputFull(),
	}
	if d.outage.isPaused && wasPaused {
		d.outage.retried = failure.manifest
	} else if d.outage.isPaused {
		d.Log.Info("pausing the sources until the pending output is committed")
	}
	d.Steps.PauseSources(d.outage.isPaused)
}

func (o *pendingOutputs) isPendingOutputFull() bool {
	bytes, maxCount := 0, 0
	for _, list := range o.pendingCommit {
		countByShard := map[int]int{}
		for _, output := range list {
			bytes += output.Bytes()
			countByShard[output.Shard.Index]++
			maxCount = max(maxCount, countByShard[output.Shard.Index])
		}
	}
	return bytes >= maxPendingOutputBytes || maxCount >= maxPendingCommittables
}

// takePeriodicCheckpoint takes a checkpoint, unless the sources are paused and the commit still fails.
func (d *directorySaver) takePeriodicCheckpoint(done <-chan struct{}) error {
	if m := d.outage.retried; m != nil {
		ctx, cancel := d.commitContext()
		defer cancel()
		if err := d.commitSinks(ctx, d.withoutCommittedSinks(m)); err != nil {
			return fmt.Errorf("checkpoint %d: %w", m.ID, err)
		}
	}
	return d.takeCheckpoint(checkpointPurpose{}, done)
}

func (d *directorySaver) withoutCommittedSinks(m *checkpoint.Manifest) *checkpoint.Manifest {
	rest := *m
	rest.Sinks = d.preparedSinks()
	return &rest
}

// checkpointInterval returns the time from the start of a periodic checkpoint to that of the next.
func (d *directorySaver) checkpointInterval() time.Duration {
	interval := d.load.checkpointInterval(d.Every, d.Host.Now())
	if d.outage.isAwaited {
		return min(interval, maxCommitRetryDelay)
	}
	return interval
}

// isSinkOutage reports whether the error of a commit is an outage, as opposed to a sign of a wrong address.
func (d *directorySaver) isSinkOutage(sink string, err error) bool {
	return outage.Is(err) && !IsPermanent(err) && d.jobState.Servers.HasWorked(sink, err)
}

// recordSinkAvailability updates the job's outages and its history of servers with the result of a commit.
func (d *directorySaver) recordSinkAvailability(g sinkGroup, err error) {
	registry := outage.FromContext(d.Context)
	for _, n := range g.withOutput {
		if err == nil {
			d.jobState.Servers.RecordCommit(n.Name)
		}
		if outage.Is(err) {
			registry.Record(n.Name, err, d.Every)
		} else {
			registry.End(n.Name)
		}
	}
	d.saveServers()
}

// endRestartOutages ends the outages that have failed earlier attempts. The job has just committed a checkpoint.
func (d *directorySaver) endRestartOutages() {
	for transform := range d.jobState.Unavailable {
		outage.FromContext(d.Context).End(transform)
	}
	clear(d.jobState.Unavailable)
}
