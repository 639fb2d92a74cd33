package rebuild

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A Saver connects an upgrade to the state directory and the sinks.
type Saver interface {
	// Source returns the tables of the latest checkpoint.
	Source() Source
	// NewUpgradeTask creates a task. Unless cfg has a Store, the task gets the state of the latest checkpoint.
	NewUpgradeTask(cfg engine.Config) (*engine.Task, error)
	// Load loads the state of the tasks created so far. It calls open as soon as their sinks may be opened.
	Load(open func() error) error
	// Entries returns the stored entries in a range of keys.
	Entries(start, end []byte) backend.Entries
	// Watermark returns the checkpointed output watermark of a stage's first transform.
	Watermark(*model.Node) model.Timestamp
	// Commit takes a checkpoint in which the given transforms have run. The snapshot function receives the checkpoint's ID.
	Commit(ran func(*model.Node) bool, snapshot func(id uint64) ([]Snapshot, error)) error
	// Postpones reports whether those checkpoints become durable only with the job's next one. Rows may then still fail at
	// the end of the upgrade; see [Records.WithheldRows].
	Postpones() bool
	// Postpone makes Postpones true.
	Postpone()
	// Advance makes the last committed checkpoint the one from which new tasks start.
	Advance()
}

// Seed creates the ledgers that the checkpoint lacks for the mirrors that will be corrected. It must be called before the
// state of the rebuilt transforms is deleted.
func (r *Records) Seed(from Source) error {
	j := newJob(from)
	for _, in := range r.upgrade.Seeded {
		r.observe(j, in)
		for _, c := range in.Origins {
			if _, replayed := r.replay.Tables[c.Producer]; replayed {
				j.addTables([]*model.Node{c.Producer})
			}
		}
	}
	return r.fill(j, nil, "verifying", r.finishUncommitted)
}

// observe makes j compute new records for the taps of an input.
func (r *Records) observe(j *job, in *describe.Input) {
	j.addEdges(in.EdgesToTaps())
	for _, tap := range in.TapsAndChecks() {
		j.taps = append(j.taps, tap)
		r.byTap[tap] = r.newRecord(tap)
	}
}

// Upgrade rebuilds the stale state and corrects the stale mirrors. The output of the restored checkpoint must be
// committed, and the state of the rebuilt transforms deleted.
func (r *Records) Upgrade(to Saver) error {
	u, j := r.upgrade, newJob(to.Source())
	isProvisional := to.Postpones() || r.AwaitingConsumers() != nil
	if isProvisional {
		j.keepsFailures = true
		defer func() { r.withheldRows = j.remainingFailures() }()
	}

	// In the first phase, the taps of a corrected mirror record the rows that it should have, in place of those it has.
	other := map[*engine.Tap]*record{}
	if err := r.migrateLedgers(); err != nil {
		return err
	}
	for _, in := range u.Corrected {
		r.inputs[in].Pending = true
		r.inputs[in].Loading = r.isDeferred(in)
		r.inputs[in].Rewrite = u.Work(in).Rewrites
		for _, tap := range in.Taps {
			other[tap] = r.byTap[tap]
			j.graph.Wanted[tap] = true
		}
	}
	for _, in := range slices.Concat(u.Rebuilt, u.Corrected, u.Adopted) {
		for _, tap := range in.Taps {
			if l := r.byTap[tap].ledger; l != 0 && other[tap] == nil {
				if err := l.drop(r.store); err != nil {
					return err
				}
			}
		}
		r.observe(j, in)
		j.addTables(u.Nodes(u.Work(in).Tables))
	}
	for _, in := range u.Rebuilt {
		j.addEdges(in.Edges)
		j.graph.Rebuilt[in.Node] = true
	}
	if len(u.Rebuilt)+len(u.Corrected) == 0 {
		if err := r.fill(j, nil, "verifying", r.finishUncommitted); err != nil {
			return err
		}
		return r.fillVersions(to)
	}
	err := r.fill(j, to, "rebuilding", func(j *job) error {
		return to.Commit(func(n *model.Node) bool { return j.graph.Rebuilt[n] }, func(id uint64) ([]Snapshot, error) {
			snapshots, err := r.snapshot(j, id)
			if err == nil {
				err = r.checkKeptRows()
			}
			if isProvisional && len(j.remainingFailures()) > 0 {
				to.Postpone()
			}
			for tap, rec := range other {
				other[tap], r.byTap[tap] = r.byTap[tap], rec
			}
			for _, s := range snapshots {
				s.Tallies = nil // rows in expired windows were not dropped from the input
			}
			return snapshots, err
		})
	})
	if err == nil {
		err = r.fillVersions(to)
	}
	// The corrections of one mirror may pass through a table to another, which must be correct by then.
	for _, in := range slices.Backward(u.Corrected) {
		if err != nil {
			break
		}
		if r.isDeferred(in) {
			err = r.dropProvisionalRows(in, other)
			continue
		}
		to.Advance()
		if err = r.correct(to, in, other); err != nil && !errors.Is(err, runners.ErrStopped) {
			err = fmt.Errorf("correcting %s: %w", in.Node.Name, err)
		}
	}
	if err == nil {
		to.Advance()
	}
	return err
}

// A RefusalError rejects an edit because of the result of its rebuild.
type RefusalError struct{ error }

// checkKeptRows returns a [RefusalError] if the rebuild has changed the rows of an input that must keep them.
func (r *Records) checkKeptRows() error {
	for _, in := range r.upgrade.Adopted {
		work := r.upgrade.Work(in)
		if !work.MustKeepRows {
			continue
		}
		var difference uint64
		for _, tap := range in.Taps {
			difference += r.byTap[tap].digest.Sum
		}
		for _, saved := range work.Saved.Taps {
			difference -= saved.Sum
		}
		if difference != 0 {
			return RefusalError{r.upgrade.RefuseChangedRows(in)}
		}
	}
	return nil
}

// WithheldRows returns the rows that have failed in an upgrade whose checkpoints were postponed. The job must see their
// retractions before it takes a checkpoint.
func (r *Records) WithheldRows() []engine.RowFailure { return r.withheldRows }

// fill replays the tables of j, and then calls finish. The saver is nil if no stage of j has state.
func (r *Records) fill(j *job, to Saver, phase string, finish func(*job) error) error {
	if len(j.tables) == 0 && to == nil {
		return nil
	}
	for _, m := range j.Plan.Pipeline.Metrics() { // a replay is not input
		defer m.Restore(m.Snapshot())
	}
	j.failures = new(engine.RowFailures)
	j.afterStep = func(t *engine.Task) error {
		if t.TapsAreFull() {
			r.Add(t.TakeTapChanges())
			if err := r.Flush(); err != nil {
				return err
			}
		}
		if t.Store() == nil || !t.Store().NeedsCheckpointToEvict() {
			return nil
		}
		s, err := j.snapshotTask(t, 1) // a side input can evict only what it has saved
		if err != nil {
			return err
		}
		r.AddSnapshot(s.Stage.Head, s.Snapshot)
		defer t.Store().NotifyCommitted()
		return r.store.Write(s.Changes)
	}
	return r.run(j, to, func() error {
		for _, n := range j.tables {
			report := runners.RebuildReport{Phase: phase}
			if r.replay != nil {
				report.Total = r.replay.Tables[n].Rows
			}
			if _, err := j.replay(n, 0, backend.DefaultKeyGroups, report); err != nil {
				return err
			}
		}
		return finish(j)
	})
}

// run builds and loads the tasks of j, calls work, and closes the tasks.
func (r *Records) run(j *job, to Saver, work func() error) error {
	calls := map[*plan.Stage]*backend.Store{}
	err := j.build(func(cfg engine.Config) (*engine.Task, error) {
		if cfg.MaxTappedBytes = r.maxBytes; to == nil {
			return engine.NewTask(cfg)
		}
		cfg.Resumes = j.savedStore()
		calls[cfg.Stage] = cfg.Resumes
		return to.NewUpgradeTask(cfg)
	})
	switch {
	case err != nil:
	case to == nil:
		err = j.begin()
	default:
		err = to.Load(j.begin)
	}
	if err == nil {
		err = j.each((*engine.Task).Resume) // the checkpoint may have interrupted a watermark advance
	}
	if err == nil && to != nil { // the results of checkpointed calls precede all corrections
		err = j.each(func(t *engine.Task) error {
			if err := calls[t.Stage()].Load(to.Entries, func() error { return nil }); err != nil {
				return err
			}
			return t.Replayer().RepeatCalls()
		})
	}
	if err == nil {
		err = work()
	}
	if closing := j.close(); closing != nil && !errors.Is(err, runners.ErrStopped) {
		return errors.Join(err, closing)
	}
	return err
}

// snapshot takes a snapshot of j, and adds the changes of its taps to the records.
func (r *Records) snapshot(j *job, id uint64) ([]Snapshot, error) {
	snapshots, err := j.snapshot(id)
	if err != nil {
		return snapshots, err
	}
	for _, s := range snapshots {
		r.AddSnapshot(s.Stage.Head, s.Snapshot)
	}
	return snapshots, r.Flush()
}

// finishUncommitted ends a job that only computes records. They become part of the next checkpoint.
func (r *Records) finishUncommitted(j *job) error {
	_, err := r.snapshot(j, 1)
	return err
}

// settle marks a mirror as correct. The wanted records hold the rows that it now has.
func (r *Records) settle(in *describe.Input, wanted map[*engine.Tap]*record) (err error) {
	r.inputs[in].Pending = false
	r.inputs[in].Rewrite = false
	for _, tap := range in.Taps {
		r.byTap[tap].digest = wanted[tap].digest
		err = errors.Join(err, wanted[tap].ledger.drop(r.store))
	}
	return err
}
