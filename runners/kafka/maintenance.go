package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file restores, saves and drains an application.

// A maintenanceOp is an operation that must run while no other worker is active. The worker that runs it joins the
// consumer group with a unique protocol name, so it gets either all key groups or none. Its transactions are fenced
// like those of any worker.
type maintenanceOp struct {
	activity, completedVerb string
	// If runsBeforeKeyGroups is true, the operation runs before any key group is opened. If pausesTimeAndSources is
	// true, processing time does not advance and no source is read.
	runsBeforeKeyGroups, pausesTimeAndSources bool
	run                                       func(*session) error // nil if the key groups complete the operation without further calls
	// alreadyDone, if set, reports whether another worker has completed the operation.
	alreadyDone func() bool
}

// finalError turns a graceful stop into an error, so that scripts do not mistake an interrupted operation for a
// completed one. The receiver may be nil.
func (e *maintenanceOp) finalError(err error) error {
	if e != nil && err == runners.ErrStopped {
		return fmt.Errorf("the worker was stopped before the application was %s; start the worker again", e.completedVerb)
	}
	return err
}

func (j *job) requestedMaintenance() *maintenanceOp {
	switch {
	case j.SaveTo != "":
		return &maintenanceOp{activity: "saves the application", completedVerb: "saved", pausesTimeAndSources: true, run: (*session).writeSavepoint}
	case j.Drain:
		return &maintenanceOp{activity: "drains the application", completedVerb: "drained"}
	}
	return nil
}

// checkMaintenanceAllowed returns an error if the requested operation is impossible.
func (a *application) checkMaintenanceAllowed(ctx context.Context) error {
	if a.SaveTo == "" && !a.Drain {
		return nil
	}
	switch all, err := a.readPipelineVersions(ctx); {
	case err != nil:
		return a.addRemedyToError(err)
	case all == nil:
		return fmt.Errorf("%s has not run on this cluster, so there is nothing to save or to drain; check -app and -brokers", a.App)
	case a.SaveTo != "":
		if err := savepoints.CheckWritable(a.SaveTo, a.KeyGroups); err != nil {
			return err
		}
		return a.announceSavepointWorker(ctx)
	}
	return nil
}

// runMaintenance runs the operation in the background, and then ends the session.
func (s *session) runMaintenance() {
	if s.maintenance == nil || s.maintenance.run == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing { // close may already have waited for the background goroutines
		return
	}
	s.runInBackground(func() error {
		err := s.maintenance.run(s)
		if err == nil && s.ctx.Err() == nil {
			s.jobEnded.send()
		}
		return err
	})
}

// writeSavepoint writes a savepoint. It first waits until all in-flight records are processed and committed, so that the key
// groups have a consistent state.
func (s *session) writeSavepoint() error {
	if _, ok := s.awaitIdle(); !ok || !s.quarantineFailingRows() {
		return nil
	}
	err := savepoints.Write(s.SaveTo, s.job.pipeline, time.Now(), func(to keygroup.ExportTarget) (err error) {
		for _, u := range s.ownedGroupWorkers() {
			if !u.runOnGroupGoroutine(s.ctx, func() { err = engine.CallWithRecover(func() error { return s.exportKeyGroup(u, to) }) }) {
				return errors.New("the worker stopped, or lost its key groups, before the savepoint was complete; start the worker again to retry the savepoint")
			}
			if err != nil {
				return err
			}
		}
		return context.Cause(s.ctx) // a nil cause proves that no key group has been revoked
	})
	if err != nil {
		return keygroup.MarkPermanent(fmt.Errorf("saving %s to %s: %w", s.App, s.SaveTo, err))
	}
	saved := *s.plan.Versions[len(s.plan.Versions)-1]
	saved.Saved, saved.Renamed = s.SaveTo, nil
	if s.upgrade != nil {
		saved.Upgrade = s.upgrade.dir
	}
	var first keyGroupPosition
	s.mu.Lock()
	if u := s.workers[0]; u != nil {
		first = u.committedPosition
	}
	s.mu.Unlock()
	if _, err := s.commitRecords(first, &kgo.Record{Topic: s.plansTopic(), Value: saved.Encode()}); err != nil {
		return keygroup.MarkPermanent(fmt.Errorf("%s is saved to %s, but recording the savepoint in the application failed: %w", s.App, s.SaveTo, err))
	}
	if s.upgrade != nil { // the upgrade continues from the savepoint itself
		return nil
	}
	s.Logger.Info("the application is saved", "to", s.SaveTo, "to do", "resume from there with -state-dir or -restore; if this application also runs again, all later results are duplicated")
	return nil
}

// pendingRestoreCheckpoint returns the checkpoint that the application has yet to restore, or nil.
func (a *application) pendingRestoreCheckpoint(ctx context.Context, p *model.Pipeline) (*savepoints.LocatedCheckpoint, error) {
	if a.Restore == "" {
		return nil, nil
	}
	all, err := a.readPipelineVersions(ctx)
	if err != nil {
		return nil, a.addRemedyToError(err)
	}
	from, err := savepoints.LocateCheckpoint(ctx, a.Restore, p, a.upgradeOptions(), a.Logger)
	switch {
	case err != nil && all == nil:
		return nil, fmt.Errorf("restoring %s: %w", a.Restore, err)
	case err != nil && all[0].From == "":
		return nil, fmt.Errorf("restoring %s: %w\n%s has state already; omit -restore to resume from that state", a.Restore, err, a.App)
	case err != nil:
		a.Logger.Warn("the -restore checkpoint was not found; the application was restored before, and continues from its own state", "from", all[0].From, "error", err, "to do", "omit -restore")
		return nil, nil
	case all == nil:
		return from, nil
	}
	return nil, errors.Join(a.checkRestoredFrom(all, from), from.Close())
}

// checkRestoredFrom returns an error unless the application was initialized from the given checkpoint.
func (a *application) checkRestoredFrom(all []*versions.Version, from *savepoints.LocatedCheckpoint) error {
	if len(all) > 0 && all[0].From == from.Name() {
		return nil
	}
	return keygroup.MarkPermanent(fmt.Errorf("restoring %s: %s has state already, and was not restored from %s; omit -restore to resume from that state, or %s", a.Restore, a.App, from.Name(), a.resetAdvice()))
}

// compatibleRestoreCheckpoint returns the checkpoint that the application has yet to restore, after checking its
// compatibility. It creates no topics, because they would fix the number of key groups.
func (j *job) compatibleRestoreCheckpoint(ctx context.Context) (*savepoints.LocatedCheckpoint, error) {
	if j.Restore == "" {
		return nil, nil
	}
	a, err := inspectApplication(ctx, j.Runner, j.pipeline, false)
	if err != nil {
		return nil, err
	}
	defer a.close()
	from, err := a.pendingRestoreCheckpoint(ctx, j.pipeline)
	if from == nil {
		return nil, err
	}
	if err := errors.Join(from.CheckFallback(), from.Diff.Err(a.AllowDropped), from.Check(a.KeyGroups), from.CheckNotInUse()); err != nil {
		return nil, errors.Join(fmt.Errorf("restoring %s: %w", a.Restore, err), from.Close())
	}
	return from, nil
}

// restore writes the initial snapshots of a new application. The checkpoint may be nil.
func (j *job) restore(ctx context.Context, a *application, from *savepoints.LocatedCheckpoint) error {
	if from == nil {
		return nil
	}
	if err := j.checkRestoredMirrors(ctx, a, from); err != nil {
		return err
	}
	if err := j.runSessions(ctx, a, pipelineVersion{}, &maintenanceOp{
		activity: "restores the application", completedVerb: "restored", runsBeforeKeyGroups: true, run: func(s *session) error { return s.importCheckpoint(from) },
		alreadyDone: func() bool { all, _ := a.readPipelineVersions(ctx); return all != nil },
	}); err != nil {
		return err
	}
	all, err := a.readPipelineVersions(ctx)
	if err != nil {
		return a.addRemedyToError(err)
	}
	if err := a.checkRestoredFrom(all, from); err != nil { // another worker may have restored first
		return err
	}
	j.reportUnverified(from.Diff)
	return nil
}

// importCheckpoint writes the changelogs, and then the version record. Workers ignore the changelogs until that
// record exists.
func (s *session) importCheckpoint(from *savepoints.LocatedCheckpoint) error {
	if all, err := s.readPipelineVersions(s.ctx); err != nil || all != nil {
		return err
	}
	first, _, err := versions.NewSuccessor(s.blocks, nil, s.versionOptions())
	if err != nil {
		return keygroup.MarkPermanent(err)
	}
	first.Topics, first.From = s.id, from.Name()
	s.membersLost.send()
	s.Logger.Info("writing the application's initial state", "from", s.Restore)
	scratch := filepath.Join(cmp.Or(s.LocalDir, os.TempDir()), s.namePrefix()+"restore") // a retry removes the leftovers of a killed process
	imported := make([]keyGroupPosition, s.KeyGroups)
	err = from.Import(s.ctx, s.blocks, scratch, func(group int, snapshot *keygroup.Snapshot) (err error) {
		s.upgrade.restoreFailingRows(group, snapshot)
		for part := range slices.Chunk(changelog.SnapshotRecords(snapshot.Step, snapshot.Values), maxSnapshotRecordsPerTransaction) {
			var records []*kgo.Record
			for _, r := range part {
				records = append(records, &kgo.Record{Topic: s.stateTopic(), Partition: int32(group), Key: r.Key, Value: r.Value})
			}
			if imported[group], err = s.commitRecords(keyGroupPosition{}, records...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil { // a transaction error has already ended the session
		return keygroup.MarkPermanent(fmt.Errorf("restoring %s: %w", s.Restore, err))
	}
	if _, err = s.commitRecords(imported[0], &kgo.Record{Topic: s.plansTopic(), Value: first.Encode()}); err == nil {
		s.Logger.Info("the application was restored from a checkpoint", "from", s.Restore, "which", first.From)
	}
	return err
}

// commitRecords commits a transaction that contains only the given records, all for one partition. Fencing requires
// every transaction to commit an offset (rule 2 in doc.go), so it also commits the given position for that partition's
// key group. It returns the new position.
func (s *session) commitRecords(at keyGroupPosition, records ...*kgo.Record) (keyGroupPosition, error) {
	s.transactionMu.Lock()
	defer s.transactionMu.Unlock()
	t, group := s.newTransaction(), records[0].Partition
	t.otherRecords, t.offsets[group] = records, at
	err := t.run()
	return t.offsets[group], err
}
