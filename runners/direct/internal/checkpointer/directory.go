package checkpointer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/quarantine"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// directorySaver is the Saver of a job with a state directory. It is owned by the checkpoint goroutine while the
// workers run, and by the attempt otherwise. Some fields are also used from other goroutines: Ask uses requests and
// requestsClosed, reporting code uses stats, and both reporting code and workers read from store.
type directorySaver struct {
	pendingOutputs
	stats       checkpointStats
	store       *checkpoint.Store
	spill       spillStore          // access to the state that the tasks have evicted to d.store
	restorePlan *compat.RestorePlan // maps the restored checkpoint to the plan
	upgrade     *compat.Upgrade     // compares the plan with the checkpoint that the attempt started from
	records     *rebuild.Records    // what the consumers of tables have received
	mirrors     *mirrors.Comparer
	failingRows *failingrows.Tracker
	// postponesUpgrade is set if the upgrade becomes durable only with the job's first checkpoint; see needsSnapshot.
	postponesUpgrade bool
	load             sourceLoad
	// followsLoad is set if the attempt corrects the sinks that the previous one has run without. A stop waits for that.
	followsLoad bool
	// upgradeManifest describes the state after the upgrade's last step, or is nil.
	upgradeManifest *checkpoint.Manifest

	cellIDs       map[string]uint32 // numeric ID of each state, by state name
	cells         []checkpoint.Cell
	unloadedTasks []unloadedTask // tasks whose state is not loaded yet

	pendingCheckpoint    *scheduler.PendingCheckpoint // in progress or timed out; nil once its task snapshots are applied
	latestManifest       *checkpoint.Manifest         // the last checkpoint taken
	uncommittedReadTimes scheduler.ReadTimeLog        // read times of elements whose effects are uncommitted

	requests        chan controlRequest
	requestsClosed  chan struct{}   // closed when requests are no longer handled
	drainRequest    *controlRequest // the pending drain request, or nil
	backlogReadDone <-chan struct{} // closed when the backlog is read; nil unless a drain is reading the backlog
	draining        bool            // a drain is in progress
	inputEnded      bool            // that drain follows the end of all sources; see endLoadWithInput

	unacknowledged   []pendingAcknowledgement // oldest first
	outage           sinkOutage
	savedServerFacts int // see servers.go

	quarantineLedger *poison.Ledger
	quarantined      quarantine.Elements
	rejected         quarantine.RejectedRows
	partial          []runners.PartialReport
}

func openDirectorySaver(o pendingOutputs) (Saver, error) {
	d := &directorySaver{
		pendingOutputs: o, restorePlan: compat.NewFreshPlan(o.Plan), upgrade: compat.NoUpgrade(o.Plan), cellIDs: map[string]uint32{},
		requests: make(chan controlRequest), requestsClosed: make(chan struct{}),
	}
	d.followsLoad = d.jobState.CorrectsNext
	d.jobState.CorrectsNext = false
	if err := d.rejectScriptedSources(); err != nil {
		return nil, permanentError{err}
	}
	lease := &d.jobState.lease
	if d.Host.Driver != nil { // simulated processes may crash mid-attempt without releasing the lock
		lease = nil
	}
	var err error
	d.store, err = checkpoint.Open(d.FS, d.Dir, checkpoint.Options{
		KeyGroups: backend.DefaultKeyGroups, Retain: d.Retain, Logger: d.Log, Synchronous: d.Host.Driver != nil,
		CacheBytes: d.databaseCacheBytes(), Wait: 3 * time.Second,
		Accept: d.checkCompatibility, Lease: lease,
		AcceptFallback: d.acceptFallback,
	})
	if err != nil {
		return nil, err
	}
	d.spill.store = d.store
	if err := d.verifyTables(); err != nil {
		d.reportRebuild(nil)
		return nil, JoinShutdownError(err, d.store.Close())
	}
	d.mirrors = d.newComparer(d.upgrade)
	d.mirrors.Records = d.records
	d.mirrors.CheckEmptyOnce = d.checkEmptyOnce
	d.failingRows = failingrows.NewJobTracker(failingrows.Policy{Grace: failingrows.MinGrace, MaxPostponement: d.Timeout})
	d.rejected.Directory = d.quarantineDirectory(d.store.ID())
	d.quarantined = quarantine.Elements{Directory: d.rejected.Directory, Unpublished: d.jobState.unpublishedQuarantine}

	d.warnOfClockRewind()
	d.jobState.Restored, d.partial = d.restorePlan.Totals(), partialReports(d.Plan, d.restorePlan)
	datawarning.FromContext(d.Context).RestoreLosses(d.jobState.Restored.Losses())
	d.quarantineLedger = poison.NewLedger(d.jobState.Restored)
	if err = cmp.Or(d.restoreServers(), d.retainUsedStateCells()); err == nil {
		err = d.startUploads()
	}
	if err != nil {
		return nil, errors.Join(err, d.store.Close())
	}
	return d, nil
}

func (c Config) quarantineDirectory(owner string) quarantine.Directory {
	return quarantine.Directory{
		FS: c.FS, Path: cmp.Or(c.QuarantineDir, c.FS.PathJoin(c.Dir, "set-aside")), StateDir: c.Dir, Owner: owner,
		Rules: c.Rules, Tally: c.QuarantineTally, Host: c.Host, Log: c.Log,
	}
}

// rejectScriptedSources returns an error for each source that replays a test script, because such a source cannot
// resume from a checkpoint.
func (d *directorySaver) rejectScriptedSources() error {
	var errs []error
	for _, n := range d.Plan.Pipeline.Nodes() {
		if spec, ok := n.Spec.(engine.SourceSpec); ok && spec.Lockstep() {
			errs = append(errs, fmt.Errorf("%v: %s: a scripted source cannot resume from a checkpoint; run it without a state directory", n.Site, n.Name))
		}
	}
	return errors.Join(errs...)
}

// checkCompatibility rejects a checkpoint that the pipeline cannot resume from, before the directory is modified.
func (d *directorySaver) checkCompatibility(in checkpoint.Inspection) (err error) {
	if d.upgrade, err = d.jobState.compare(in); err != nil {
		return err
	}
	if err := d.upgrade.Diff.Err(d.AllowDropped); err != nil {
		return permanentError{err}
	}
	return d.upgrade.HandOverSources(d.Context)
}

// warnOfClockRewind logs a warning if the restored processing time is ahead of the clock.
func (d *directorySaver) warnOfClockRewind() {
	if rewind := d.restorePlan.MaxClockRewind(); rewind >= env.MinLoggedAdjustment {
		d.Log.Warn("the clock is behind that of the job which took the checkpoint; rewinding processing time to the clock",
			"by", rewind.Round(time.Millisecond), "checkpoint", d.restorePlan.From.ID,
			"to do", "check which of the two clocks is wrong; processing-time timers and panes are shifted back by the same amount")
	}
}

// retainUsedStateCells keeps the checkpoint's state cells that the pipeline still uses. It deletes the entries of
// unused cells, because a new cell may reuse their IDs.
func (d *directorySaver) retainUsedStateCells() error {
	if d.restorePlan.From == nil {
		return nil
	}
	d.cells = slices.Clone(d.restorePlan.Cells)
	for _, cell := range d.cells {
		d.cellIDs[cell.Name] = cell.ID
	}
	for _, cell := range d.restorePlan.From.Cells {
		if _, exists := d.cellIDs[cell.Name]; exists {
			continue
		}
		if err := d.store.Write(checkpoint.DroppedState(cell.ID)); err != nil {
			return err
		}
	}
	return nil
}

// cellID returns the ID of a state cell, allocating one if necessary.
func (d *directorySaver) cellID(name string) uint32 {
	id, ok := d.cellIDs[name]
	if !ok {
		for _, cell := range d.cells {
			id = max(id, cell.ID)
		}
		id++
		d.cellIDs[name] = id
		d.cells = append(d.cells, checkpoint.Cell{ID: id, Name: name})
	}
	return id
}

func (d *directorySaver) Resume() (resumed, ended bool, err error) {
	from := d.restorePlan.From
	if err := d.quarantined.Recover(d.upgrade.Diff.Checkpoint); err != nil {
		return from != nil, false, err
	}
	if err := d.rejected.Load(); err != nil {
		return from != nil, false, err
	}
	if err := d.openInboxes(d.store, from == nil || !from.Draining && !from.Finished); err != nil {
		return false, false, err
	}
	if from == nil {
		if err := d.removeUncommittedOutput(); err != nil {
			return false, false, err
		}
		return false, false, d.mirrors.Select()
	}
	d.jobState.Commits.recordDurableCheckpoint(from, d.restoredSinkWatermarks())
	if !d.store.SinksCommitted() {
		err = d.recommitRestoredCheckpoint(from)
	}
	if err == nil {
		err = d.rejected.Publish()
	}
	if err == nil {
		d.jobState.Commits.recordRestoreCommitted()
		err = d.removeUncommittedOutput()
	}
	if err == nil && from.Finished {
		err = d.checkFinishedJob()
	}
	if err == nil && from.Finished {
		d.Log.Info("the pipeline has already finished; remove the state directory to run it again", "dir", d.Dir)
	}
	if err == nil && !from.Finished {
		err = d.mirrors.Select()
	}
	if err == nil && !from.Finished {
		err = d.upgradeTables()
	}
	return true, from.Finished, err
}

// recommitRestoredCheckpoint repeats the actions that follow a durable checkpoint, such as committing sinks and
// acknowledging sources, for the restored checkpoint.
func (d *directorySaver) recommitRestoredCheckpoint(from *checkpoint.Manifest) error {
	if err := d.awaitUpload(from); err != nil {
		return err
	}
	if err := d.recommitSinks(); err != nil {
		return err
	}
	d.acknowledgeSources(d.Context, from)
	if from.Finished {
		if err := d.mirrors.CompleteFinished(); err != nil {
			return err
		}
	}
	if err := d.store.RecordCommitted(from.ID); err != nil {
		return err
	}
	d.queueUpload(from, true)
	return nil
}

func (d *directorySaver) Settle(err error, left []engine.PreparedOutput) error {
	if err == nil {
		return nil
	}
	if d.pendingCheckpoint != nil {
		d.collectPreparedOutput(d.pendingCheckpoint)
	}
	d.addPreparedOutput(left)
	return d.abort(err, d.sinks())
}

func (d *directorySaver) Shutdown(cause error) {
	d.reportRebuild(nil)
	d.saveServers()
	for _, q := range d.load.drains {
		q.response <- controlResponse{err: ErrAttemptEnded}
	}
	if d.drainRequest != nil {
		d.drainRequest.response <- controlResponse{err: cmp.Or(cause, ErrAttemptEnded)}
		d.drainRequest = nil
	}
	if d.jobState.uploads != nil {
		// Finish the queued uploads if the job ended cleanly, or if it failed permanently because sink output was lost.
		d.jobState.uploads.stopUploads(d.Caller, cause == nil || errors.Is(cause, runners.ErrStopped) || IsPermanent(cause))
		ctx, cancel := context.WithTimeout(d.Caller, commitGracePeriod)
		d.acknowledgeUploadedCheckpoint(ctx)
		cancel()
	}
	d.spill.endedCleanly = cause == nil || cause == runners.ErrStopped
	close(d.requestsClosed)
}

func (d *directorySaver) Close() error {
	d.spilledOutput.Reset()
	return d.spill.close()
}

func (d *directorySaver) Query(read func() error) error { return d.spill.query(read) }

func (d *directorySaver) Partial() []runners.PartialReport { return slices.Clone(d.partial) }

func (d *directorySaver) Report(r *runners.CheckpointReport) {
	d.stats.addToReport(r)
	r.Bytes = d.store.Bytes()
	if d.jobState.uploads != nil {
		r.Shipping = d.jobState.uploads.status()
	}
}
