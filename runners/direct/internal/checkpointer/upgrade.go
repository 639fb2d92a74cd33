package checkpointer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file brings the results that are computed from tables up to date before an attempt reads input. Package rebuild
// does the work; the saver gives it state and takes its checkpoints.

// verifyTables replays the restored checkpoint's tables to find changed functions, and completes the restore plan.
func (d *directorySaver) verifyTables() error {
	u, depth := d.upgrade, rebuild.Sampled
	if d.jobState.upgraded {
		depth = rebuild.Trusted
	}
	from := d.sourceOf(u.Manifest().Cells)
	from.Parallelism = d.verifiers()
	replay, err := rebuild.Verify(from, u, depth, d.Log)
	if err != nil {
		return err
	}
	if err := u.Diff.Err(d.AllowDropped); err != nil {
		return permanentError{err}
	}
	if u.Diff.Checkpoint != 0 {
		d.restorePlan = u.RestorePlan(d.Clock.Now())
		d.logUpgrade()
		d.logCautions(d.restorePlan.From)
		if !d.jobState.upgraded || d.jobState.Unverified.Load() == nil {
			d.jobState.Unverified.Store(&u.Unverified)
		}
	}
	options := rebuild.Options{MaxBytes: d.maxTappedBytes(), Program: d.jobState.program, Log: d.Log}
	options.CanAwaitSources = d.Host.Driver == nil // a simulation controls the checkpoints and attempts
	if d.records, err = rebuild.Open(d.store, u, replay, options); err != nil {
		return err
	}
	return d.records.Seed(from)
}

// verifiers returns the number of goroutines that may verify tables.
func (c Config) verifiers() int {
	if c.Host.Driver != nil { // a simulation has no goroutines
		return 1
	}
	return c.Parallelism
}

// maxTappedBytes returns the memory for the rows that mirrors have received since the last checkpoint. Filling it
// forces a checkpoint, which writes all changed state, so a small budget gives it a larger share.
func (c Config) maxTappedBytes() int {
	smallShare := min(c.Memory/4, 16<<20)
	return int(min(max(c.Memory/8, smallShare, 4<<20), 1<<30))
}

// logUpgrade logs how the pipeline differs from the restored checkpoint.
func (d *directorySaver) logUpgrade() {
	for i, change := range d.upgrade.Diff.Changes {
		change.Name = cmp.Or(change.Subject, change.Name)
		if verdict := change.Verdict.String(); change.Verdict != runners.Kept || change.Corrected {
			if change.Corrected && change.Verdict != runners.New {
				verdict = "correct"
			}
			d.Log.Info("resuming from another version of the pipeline", "verdict", verdict,
				"what", change.What, "name", change.Name, "details", strings.Join(change.Details, "; "))
		}
		if change.Partial != "" {
			d.Log.Warn("a transform starts without its earlier input", "name", change.Name, "partial", change.Partial)
		}
		if change.Unverified != "" && !d.upgrade.Decision.Changes[i].IsReminder {
			d.Log.Warn("a result may differ from that of a run from scratch", "name", change.Name, "unverified", change.Unverified)
		}
		for _, loss := range change.Lost {
			if !loss.StartsAtZero {
				d.Log.Warn("this pipeline version does not restore some saved values; they will be lost with the next checkpoint", "name", change.Name, "what", loss.String(),
					"to do", "nothing, if the field was removed on purpose; otherwise restore a savepoint, and check new versions with -plan-diff -strict")
			}
		}
	}
	if names := d.upgrade.Diff.FromStreams; len(names) > 0 {
		d.Log.Info("the program has changed; if an edit affects these results of streams, it applies only to later input", "unverified", strings.Join(names, ", "))
	}
}

// ErrPrecautionFailed is part of the error of an attempt in which a function has failed during a precautionary rebuild. The
// job must make another attempt. The third one omits such rebuilds, and so can start.
var ErrPrecautionFailed = errors.New("a precautionary rebuild has failed")

// upgradeTables rebuilds stale state and corrects stale sinks.
func (d *directorySaver) upgradeTables() error {
	start := d.Host.Now()
	shareCommit, err := d.linkCorrections()
	if err != nil {
		return err
	}
	d.postponesUpgrade = !d.IsOffline && !d.restorePlan.From.Draining && (d.needsSnapshot() || shareCommit)
	err = d.records.Upgrade(upgradeSaver{d})
	d.unloadedTasks = nil
	d.reportRebuild(nil)
	if rebuild.IsUserError(err) && d.upgrade.Decision.IsPrecautionary {
		d.jobState.failedPrecautions++
		err = fmt.Errorf("%w: %w", ErrPrecautionFailed, err)
	}
	if errors.As(err, new(rebuild.RefusalError)) {
		err = permanentError{err}
	}
	if err != nil {
		return d.abort(err, d.sinks())
	}

	d.beginLoad()
	d.jobState.upgraded = d.jobState.upgraded || !d.postponesUpgrade
	if d.load.endsAttempt || d.postponesUpgrade && !d.followsLoad {
		d.Log.Info("the sinks keep their rows until the job has read each table or column that is new")
		return nil
	}
	if u := d.upgrade; len(u.Rebuilt)+len(u.Corrected) > 0 {
		d.Log.Info("the upgrade is complete", "took", d.Host.Now().Sub(start).Round(time.Millisecond), "checkpoint", d.restorePlan.From.ID)
	}
	return nil
}

// progressLogInterval is the time between two log messages about a rebuild.
const progressLogInterval = 5 * time.Second

func (d *directorySaver) sourceOf(cells []checkpoint.Cell) rebuild.Source {
	logged := d.Host.Now()
	return rebuild.Source{Context: d.Context, Plan: d.Plan, State: &d.spill, Cells: cells, Totals: d.upgrade.SavedTotals(), Progress: func(r runners.RebuildReport) error {
		if d.reportRebuild(&r); d.Host.Now().Sub(logged) >= progressLogInterval {
			logged = d.Host.Now()
			d.Log.Info("upgrading", "progress", r.String())
		}
		if d.Context.Err() == nil && d.StopRequested() && !d.followsLoad {
			return runners.ErrStopped // the last checkpoint is consistent, and the next start continues from it
		}
		return context.Cause(d.Context)
	}}
}

func (d *directorySaver) reportRebuild(r *runners.RebuildReport) { d.jobState.RebuildProgress.Store(r) }

// upgradeSaver implements [rebuild.Saver].
type upgradeSaver struct{ *directorySaver }

func (d upgradeSaver) Source() rebuild.Source { return d.sourceOf(d.restorePlan.Cells) }

func (d upgradeSaver) NewUpgradeTask(cfg engine.Config) (*engine.Task, error) {
	cfg.DescribeRejection = d.jobState.Rules.RejectionDescriber()
	if cfg.Store == nil {
		t, _, err := d.NewTask(cfg)
		if err == nil {
			t.Store().SetPeers(new(noPeers))
		}
		return t, err
	}
	d.configure(&cfg)
	t, err := engine.NewTask(cfg)
	if at := d.Watermark(cfg.Stage.Head); err == nil && at < model.EndOfGlobalWindow {
		t.SetDownstreamWatermark(at)
	}
	return t, err
}

// noPeers is the [backend.Peers] of the only task of a stage.
type noPeers struct{ sync.Mutex }

func (*noPeers) Passed(uint32, int, model.Timestamp) model.Timestamp { return model.MaxTimestamp }

func (d upgradeSaver) Entries(start, end []byte) backend.Entries { return d.store.Entries(start, end) }

// dropRepeatedCalls deletes the checkpointed asynchronous calls of the given states from the store and from m.
func (d upgradeSaver) dropRepeatedCalls(m *checkpoint.Manifest, states map[string]bool) (err error) {
	for i, s := range m.Stages {
		m.Stages[i].Waiting = slices.DeleteFunc(slices.Clone(s.Waiting), func(name string) bool {
			_, repeated := states[name]
			if repeated {
				err = errors.Join(err, d.store.Apply(checkpoint.DroppedState(d.cellIDs[name])))
			}
			return repeated
		})
	}
	return err
}

func (d upgradeSaver) Watermark(head *model.Node) model.Timestamp {
	return d.restorePlan.Progress(d.Plan.Stages[slices.IndexFunc(d.Plan.Stages, func(s *plan.Stage) bool { return s.Head == head })]).Out
}

func (d upgradeSaver) Postpones() bool { return d.postponesUpgrade }

func (d upgradeSaver) Postpone() { d.postponesUpgrade = true }

func (d upgradeSaver) Advance() {
	if d.upgradeManifest != nil {
		d.restorePlan = d.restorePlan.Advance(d.Plan, d.upgradeManifest, d.Clock.Now())
		d.jobState.Restored = d.restorePlan.Totals()
	}
}

func (d upgradeSaver) Commit(ran func(*model.Node) bool, snapshot func(id uint64) ([]rebuild.Snapshot, error)) error {
	id := d.nextCheckpointID()
	snapshots, err := snapshot(id)
	totals, stages := d.restorePlan.Totals(), []checkpoint.Stage(nil)
	for _, s := range snapshots {
		d.addPreparedOutput(s.Prepared)
		d.quarantined.Add(s.Quarantined)
		if totals.AddOperatorCounters(s.Tallies); s.Changes != nil && err == nil {
			stages = append(stages, checkpointedStage(s.Stage.Head.Name, []*scheduler.TaskSnapshot{{Snapshot: s.Snapshot}}))
			err = d.store.Apply(s.Changes)
		}
	}
	if err != nil {
		return err
	}
	m := d.upgrade.IntermediateManifest(d.restorePlan, totals, stages, ran)
	m.ID, m.Created, m.Cells, m.Sinks = id, d.Host.Now(), slices.Clone(d.cells), d.preparedSinks()
	d.records.Describe(m)
	d.mirrors.Describe(m)
	for _, s := range snapshots {
		err = errors.Join(err, d.dropRepeatedCalls(m, s.Waiting))
	}
	d.upgradeManifest = m
	if d.postponesUpgrade {
		d.spill.dirty.Store(true)
		return errors.Join(err, d.store.Postpone())
	}

	if err = errors.Join(err, d.inboxes.snapshot(d.store), d.quarantined.Write(id)); err == nil {
		err = d.store.Commit(m)
	}
	if err == nil || errors.Is(err, checkpoint.ErrInDoubt) {
		d.markPendingCommit()
	}
	if err == nil {
		d.spill.dirty.Store(false)
		d.latestManifest = m
		d.jobState.Commits.recordDurableCheckpoint(m, d.restoredSinkWatermarks())
		err = errors.Join(d.commitOutput(m), d.quarantined.Publish(id))
	}
	if err != nil {
		return fmt.Errorf("checkpoint %d: %w", id, err)
	}
	return nil
}

// partialReports describes the transforms that have missed input.
func partialReports(pl *plan.Plan, f *compat.RestorePlan) (all []runners.PartialReport) {
	for i, n := range pl.Pipeline.Nodes() {
		if p := f.Transforms[i].Partial; p != nil {
			all = append(all, runners.PartialReport{Name: n.Name, Text: compat.DescribePartial(n, p)})
		}
	}
	return all
}
