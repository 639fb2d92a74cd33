package checkpointer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// A checkpointPurpose describes a checkpoint's role beyond failure recovery.
type checkpointPurpose struct {
	savepoint string // the savepoint's name, or ""
	stop      bool   // the job stops after the checkpoint
	mayWait   bool   // a failing row postpones that stop, and is not an error
	final     bool   // the pipeline has finished
}

// persistAndCommit makes checkpoint x durable and commits the sinks. All tasks must have completed x.
func (d *directorySaver) persistAndCommit(x *scheduler.PendingCheckpoint, purpose checkpointPurpose) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("checkpoint %d: %w", x.ID, err)
		}
	}()
	if err := d.applyTaskSnapshots(x); err != nil {
		return err
	}
	d.load.observe(x, d.Config)
	if d.load.isComplete {
		d.records.MarkLoaded()
	}
	if err := d.checkRowFailures(x, purpose); err != nil {
		return err
	}
	if purpose.stop {
		d.inboxes.setRejectMessages(true)
	}
	if err := d.inboxes.snapshot(d.store); err != nil {
		return err
	}
	if err := d.quarantined.Write(x.ID); err != nil {
		return err
	}
	if d.draining && !d.inputEnded {
		d.mirrors.MarkInputCutShort()
	}
	m := d.buildManifest(x, purpose)
	if err := d.Between(); err != nil {
		return err
	}
	err = d.store.Commit(m)
	if err == nil || errors.Is(err, checkpoint.ErrInDoubt) {
		d.markPendingCommit()
	}
	if err != nil {
		return err
	}
	// If the job is stopping, do not notify the tasks, so that they do not resume evicting state. Every row that a later
	// query needs is then either in memory or in this checkpoint.
	if d.spill.dirty.Store(false); !purpose.stop {
		d.Steps.NotifyCheckpointDurable(m.ID)
	}
	d.latestManifest = m
	d.jobState.upgraded = d.jobState.upgraded || d.postponesUpgrade
	d.jobState.restoreUnrecorded = false
	d.stats.recordDurable()
	d.jobState.Commits.recordDurableCheckpoint(m, d.sinkWatermarks(x))
	if err := d.Between(); err != nil {
		return err
	}
	d.mirrors.MarkLoaded(x, mirrors.Occasion{
		IsDraining: d.draining, DefersSinks: d.load.endsAttempt, IsAwaited: purpose.stop || purpose.savepoint != "",
	})
	return d.commitOutput(m)
}

// commitOutput uploads the durable checkpoint m, commits its sinks and acknowledges its sources.
func (d *directorySaver) commitOutput(m *checkpoint.Manifest) error {
	if d.CommitAfterUpload {
		d.queueUpload(m, false)
	}
	if err := d.awaitUpload(m); err != nil {
		return err
	}
	ctx, cancel := d.commitContext()
	defer cancel()
	err := d.commitSinks(ctx, m)
	d.reportPreparedBytes()
	// Queue m for upload. If m is already uploaded, this uploads only a marker, which records that the sinks have
	// committed or have lost output. Without the marker, a job restored from m would recommit transactions that the sink
	// may no longer have, or would not detect the loss.
	if err == nil || IsPermanent(err) || !d.CommitAfterUpload {
		d.queueUpload(m, err == nil)
	}
	if err != nil {
		return err
	}
	d.endRestartOutages()
	d.jobState.Commits.recordCommitLatency(d.uncommittedReadTimes)
	d.uncommittedReadTimes = nil
	d.acknowledgeSources(ctx, m)
	if m.Finished {
		// After an error, the commit stays unrecorded, which makes the next start repeat the comparisons.
		if err := d.mirrors.CompareAtEnd(); err != nil {
			return errors.Join(err, d.rejected.Publish(), d.quarantined.Publish(m.ID))
		}
	}
	err = d.store.RecordCommitted(m.ID)
	if err == nil {
		err = d.rejected.Publish()
	}
	if err := errors.Join(err, d.quarantined.Publish(m.ID)); err != nil {
		return err
	}
	return d.mirrors.CompareDue()
}

func (d *directorySaver) End(err error) error {
	if err != nil {
		return err
	}
	start := time.Now()
	if d.pendingCheckpoint != nil { // the checkpoint timed out, but the workers completed it before they exited
		if err := d.applyTaskSnapshots(d.pendingCheckpoint); err != nil {
			return err
		}
	}
	if d.pendingCheckpoint, err = d.Steps.FinalCheckpoint(d.nextCheckpointID()); err != nil {
		return err
	}
	if d.load.endsAttempt {
		return d.endLoadWithInput()
	}
	purpose := checkpointPurpose{final: true}
	if d.drainRequest != nil {
		purpose.savepoint = d.drainRequest.Savepoint
	}
	if err := d.persistAndCommit(d.pendingCheckpoint, purpose); err != nil {
		return err
	}
	if d.Host.Driver == nil { // simulations do not time checkpoints
		d.stats.recordDuration(time.Since(start))
	}
	if d.drainRequest != nil {
		d.drainRequest.response <- d.latestCheckpointResponse()
		d.drainRequest = nil
	}
	return nil
}

// nextCheckpointID allocates the next checkpoint number. Numbers of abandoned checkpoints are not reused, because sinks need a
// new one for each prepare.
func (d *directorySaver) nextCheckpointID() uint64 {
	d.jobState.lastID = d.peekNextCheckpointID()
	return d.jobState.lastID
}

// peekNextCheckpointID returns a number above that of every checkpoint so far, including failed ones.
func (d *directorySaver) peekNextCheckpointID() uint64 {
	return max(d.jobState.lastID+1, d.store.NextID())
}

// applyTaskSnapshots applies the snapshots of all tasks to the store. It continues after an error, so that no snapshot
// is lost.
func (d *directorySaver) applyTaskSnapshots(x *scheduler.PendingCheckpoint) (err error) {
	d.pendingCheckpoint = nil
	d.releaseGroups()
	d.collectPreparedOutput(x)
	d.reportPreparedBytes()
	for _, a := range x.Arrivals {
		d.uncommittedReadTimes.Add(a)
	}
	for i, parts := range x.Stages {
		for _, p := range parts.Tasks {
			d.quarantined.Add(p.Quarantined)
			d.records.AddSnapshot(d.Plan.Stages[i].Head, p.Snapshot)
			err = errors.Join(err, d.store.Apply(&p.Changes))
		}
	}
	return errors.Join(err, d.records.Flush())
}

// buildManifest describes checkpoint x. The state itself is in the store.
func (d *directorySaver) buildManifest(x *scheduler.PendingCheckpoint, purpose checkpointPurpose) *checkpoint.Manifest {
	totals := d.restorePlan.Totals()
	d.restorePlan.AddLosses(totals, datawarning.FromContext(d.Context).Losses())
	for _, parts := range x.Stages {
		for _, p := range parts.Tasks {
			totals.AddOperatorCounters(p.Tallies)
		}
	}
	m := &checkpoint.Manifest{
		ID: x.ID, Created: d.Host.Now(), Cells: d.stateCellsOf(x), Transforms: d.restorePlan.TransformsWithTotals(totals), KeyGroups: backend.DefaultKeyGroups,
		Savepoint: purpose.savepoint, Finished: purpose.final, Draining: d.draining && !purpose.final, InputEnded: d.inputEnded && !purpose.final,
	}
	for id, parts := range x.Stages {
		head := d.Plan.Stages[id].Head
		at := checkpointedStage(head.Name, parts.Tasks)
		if before := d.restorePlan.Progress(d.Plan.Stages[id]).Highest; before != nil && (at.Highest == nil || *at.Highest < *before) {
			at.Highest = before
		}
		m.Stages = append(m.Stages, at)
		if purpose.final { // a finished job is never resumed, so the manifest omits unread and finished splits
			parts.Unread = splits.UnreadSplits{Listed: parts.Unread.Listed}
		}
		if head.Class == model.Source {
			m.Sources = append(m.Sources, checkpointedSource(head.Name, parts))
		}
	}
	m.Sinks = d.preparedSinks()
	m.Servers = d.jobState.Servers.Facts()
	d.records.Describe(m)
	d.mirrors.Describe(m)
	return m
}

// preparedSinks returns the output that the next checkpoint commits.
func (d *directorySaver) preparedSinks() (all []checkpoint.Sink) {
	for _, n := range d.sinks() {
		if prepared := d.committablesFor(n); len(prepared) > 0 {
			all = append(all, checkpoint.Sink{Name: n.Name, Prepared: prepared})
		}
	}
	return all
}

// checkpointedStage returns a stage's watermarks and processing time in checkpoint form.
func checkpointedStage(name string, tasks []*scheduler.TaskSnapshot) checkpoint.Stage {
	at := checkpoint.Stage{Name: name, Out: model.MaxTimestamp, Now: model.MinTimestamp}
	watermarks := make([]model.Timestamp, len(tasks))
	for i, p := range tasks {
		watermarks[i], at.Out, at.Now = p.Watermark, min(at.Out, p.Out), max(at.Now, p.Now)
		if p.Highest > model.MinTimestamp && (at.Highest == nil || p.Highest > *at.Highest) {
			at.Highest = &p.Highest
		}
		if p.LastWatermark != nil && (at.LastWatermark == nil || *p.LastWatermark > *at.LastWatermark) {
			at.LastWatermark = p.LastWatermark
		}
		if p.PartialAdvance != nil {
			at.Midway = append(at.Midway, checkpoint.PartialAdvance(*p.PartialAdvance))
		}
		for cell, hasPending := range p.Waiting {
			if hasPending && !slices.Contains(at.Waiting, cell) {
				at.Waiting = append(at.Waiting, cell)
			}
		}
	}
	slices.Sort(at.Waiting)
	// The tasks of a stage can have different watermarks. This happens if an idle input channel with a low watermark
	// became active again, and some tasks had advanced their watermarks before they noticed.
	if at.Watermark = slices.Min(watermarks); slices.Max(watermarks) > at.Watermark {
		at.Tasks = watermarks
	}
	return at
}

// checkpointedSource returns a source's splits in checkpoint form.
func checkpointedSource(name string, parts scheduler.StageSnapshot) checkpoint.Source {
	unread := parts.Unread
	src := checkpoint.Source{Name: name, Listed: unread.Listed}
	for task, p := range parts.Tasks {
		list := p.Splits
		if unread.Assigned != nil {
			list, src.Of = slices.Concat(list, unread.Assigned[task]), len(parts.Tasks)
			src.Tasks = append(src.Tasks, slices.Repeat([]int{task}, len(list))...)
		}
		src.Splits = append(src.Splits, list...)
	}
	src.Splits = append(src.Splits, unread.Splits...)
	left := map[string]bool{}
	for _, x := range src.Splits {
		left[x.ID] = true
	}
	for _, id := range unread.Known {
		if !left[id] {
			src.Ended = append(src.Ended, id)
		}
	}
	return src
}

// stateCellsOf returns the state cells of checkpoint x. It omits a cell that stores a transform's pending asynchronous
// calls if there are none, so that the next pipeline version may remove that transform.
func (d *directorySaver) stateCellsOf(x *scheduler.PendingCheckpoint) []checkpoint.Cell {
	waiting := map[string]bool{}
	for _, parts := range x.Stages {
		for _, p := range parts.Tasks {
			for cell, hasPending := range p.Waiting {
				waiting[cell] = waiting[cell] || hasPending
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(d.cells), func(cell checkpoint.Cell) bool {
		hasPending, calls := waiting[cell.Name]
		return calls && !hasPending
	})
}
