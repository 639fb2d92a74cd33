package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/runners/restart"
)

// This file upgrades an application whose results must be rebuilt from its tables. The state moves to a directory, where
// the direct runner rebuilds it, and then replaces the application's topics.
//
// Invariant: from the savepoint until the new state is complete, no worker starts. Each step can be repeated until the
// directory records that it is complete, so an upgrade can be killed at any time.

// An OfflineRun brings a state directory up to date for a pipeline, as direct.Runner.Upgrade does.
type OfflineRun func(ctx context.Context, stateDir string) error

// PrepareUpgrade is the first half of the command millrace upgrade. The pipeline must be the one that the workers have
// run. PrepareUpgrade waits until all workers have stopped, saves the application in dir, and records there which rows
// each sink has received. Workers then refuse to start until [Runner.CompleteUpgrade] has succeeded. After a failure, call
// PrepareUpgrade again with the same directory.
//
// If a stateless function of a table fails on a row, PrepareUpgrade stores the row, skips the function, and writes
// the row to APP-set-aside. The lock on the application is a record in APP-plans, and lasts until the new state is
// complete.
func (r Runner) PrepareUpgrade(ctx context.Context, p *model.Pipeline, dir string, run OfflineRun) error {
	u, err := openUpgrade(ctx, r, p, dir)
	if err != nil {
		return err
	}
	defer u.close()
	return u.runSteps(ctx,
		upgradeStep{stepSave, "saving the application", u.save},
		upgradeStep{stepRecord, "recording the rows that the old program has written", func(ctx context.Context) error { return u.record(ctx, run) }},
		upgradeStep{stepRelease, "releasing the rows on which the old program has failed", u.releaseSkippedRows},
	)
}

// CompleteUpgrade is the second half of the command millrace upgrade. It rebuilds the state in dir for the new pipeline p,
// corrects the sinks, and replaces the application's state with the result. After a failure, call
// CompleteUpgrade again with the same directory.
//
// It reads input only if a result depends on a new or replaced source, and then only the sources of such results.
// The result of an aggregation without a key whose input is empty may reach its sink only when the new workers
// start. The number of key groups stays the same.
func (r Runner) CompleteUpgrade(ctx context.Context, p *model.Pipeline, dir string, run OfflineRun) error {
	u, err := openUpgrade(ctx, r, p, dir)
	if err != nil {
		return err
	}
	defer u.close()

	switch done := u.progress.Done; {
	case done < stepRelease:
		return fmt.Errorf("the old program has not prepared an upgrade in %s; run millrace upgrade with both programs", u.dir)
	case done >= stepRebuild && u.progress.Program != u.program(ctx):
		return fmt.Errorf("the state in %s was rebuilt for another program; finish that upgrade with that program, and then upgrade again with a new directory", u.dir)
	}
	return u.runSteps(ctx,
		upgradeStep{stepRebuild, "rebuilding the state and correcting the sinks", func(ctx context.Context) error { return u.rebuild(ctx, run) }},
		upgradeStep{stepDelete, "deleting the old state", u.deleteOldState},
		upgradeStep{stepRestore, "writing the new state", u.restore},
	)
}

// save writes the savepoint, and locks the application.
func (u *upgrade) save(ctx context.Context) error {
	a, err := openExistingApplication(ctx, u.runner)
	if err != nil {
		return err
	}
	a.close()
	if backend.DefaultKeyGroups%a.KeyGroups != 0 {
		return fmt.Errorf("%s has %d key groups, and only a power of two up to %d can be restored; move it to a new application with -save-to and -restore first", a.App, a.KeyGroups, backend.DefaultKeyGroups)
	}
	u.progress.KeyGroups = a.KeyGroups

	err = u.runSavingWorker(ctx)
	failure, ok := errors.AsType[pipelineError](err)
	if !ok || failure.element == nil || !isComputedFromTables(failure.element.Node) {
		return err
	}

	// The savepoint needs the in-flight rows in their tables. The new program computes their results from there.
	u.runner.Logger.Warn("the old program fails on a row of a table; skipping such rows until the rebuild", "error", err)
	u.skipsRows = true
	return u.runSavingWorker(ctx)
}

func (u *upgrade) runSavingWorker(ctx context.Context) error {
	if err := os.RemoveAll(u.savepointDir()); err != nil {
		return err
	}
	u.progress.Failing = savedFailingRows{Program: u.program(ctx), ByKeyGroup: map[int]json.RawMessage{}}
	r := u.runner
	r.SaveTo = u.savepointDir()
	r.Restart = restart.None{}
	if u.skipsRows {
		r.QuarantineAfter = 1
	}
	_, err := r.Run(ctx, u.pipeline)
	return err
}

// isComputedFromTables reports whether a rebuild passes all elements through n again.
func isComputedFromTables(n *model.Node) bool {
	return digests.IsRowFunction(n) && !slices.ContainsFunc(n.Inputs, func(c *model.Collection) bool { return !holdsTableRows(c) })
}

func holdsTableRows(c *model.Collection) bool {
	if n := c.Producer; n.Class == model.Exchange && engine.IsRedistributionOnly(n) {
		return holdsTableRows(n.Inputs[0])
	}
	return describe.IsTable(c) || isComputedFromTables(c.Producer)
}

// allowSkipping reports whether the saving worker may quarantine an element. It first records the transform, so that its
// rows are released even if this process is killed.
func (u *upgrade) allowSkipping(element *engine.FailedElement) (bool, error) {
	if element == nil || !isComputedFromTables(element.Node) {
		return false, nil
	}
	if slices.Contains(u.progress.Skipping, element.Node.Name) {
		return true, nil
	}
	u.progress.Skipping = append(u.progress.Skipping, element.Node.Name)
	err := u.writeProgress()
	return err == nil, err
}

// record runs the old program on a copy of the savepoint. Only its functions can tell which rows the sinks have.
func (u *upgrade) record(ctx context.Context, run OfflineRun) error {
	if err := savepoints.CopyOnce(u.savepointDir(), u.stateDir()); err != nil {
		return err
	}
	ctx = compat.WithApplication(u.withFailingRows(ctx), compat.Application{Name: u.runner.App, IsOldProgram: true})
	return run(ctx, u.stateDir())
}

func (u *upgrade) releaseSkippedRows(context.Context) error {
	return savepoints.ReleaseWithheldRows(u.stateDir(), u.progress.Skipping)
}

// rebuild runs the new program on the state directory, and checks that the result can replace the application's state.
func (u *upgrade) rebuild(ctx context.Context, run OfflineRun) error {
	if err := u.checkStillLocked(ctx); err != nil {
		return err
	}
	ctx = compat.WithApplication(u.withFailingRows(ctx), compat.Application{Name: u.runner.App})
	if err := run(ctx, u.stateDir()); err != nil {
		return fmt.Errorf("%w\nto return to the old program, run the command again with that program as the new one", err)
	}

	from, err := savepoints.LocateCheckpoint(ctx, u.stateDir(), u.pipeline, u.runner.upgradeOptions(), u.runner.Logger)
	if err != nil {
		return err
	}
	u.progress.Program = u.program(ctx)
	if err := errors.Join(from.Diff.Err(u.runner.AllowDropped), from.Check(u.progress.KeyGroups), from.Close(), u.checkStillLocked(ctx)); err != nil {
		return err
	}
	u.runner.releaseDroppedSources(ctx, u.pipeline)
	return nil
}

// deleteOldState deletes the topics of the application, except for the one that holds the lock.
func (u *upgrade) deleteOldState(ctx context.Context) error {
	reset, err := u.runner.PlanReset(ctx)
	if errors.As(err, new(noTopicsError)) { // an earlier run has deleted them
		return nil
	}
	if err != nil {
		return err
	}
	if err := u.checkStillLocked(ctx); err != nil {
		return err
	}
	return reset.Apply(ctx)
}

func (u *upgrade) restore(ctx context.Context) error {
	r := u.runner
	r.Restore = u.stateDir()
	r.KeyGroups = u.progress.KeyGroups
	if _, err := r.Run(ctx, u.pipeline); err != nil {
		return err
	}
	return u.deleteOldVersions(ctx)
}
