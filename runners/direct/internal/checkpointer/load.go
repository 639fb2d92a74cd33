package checkpointer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// This file restores the tasks' splits, state and watermarks from a checkpoint, before any worker runs.

// An unloadedTask is a task whose state is not loaded yet.
type unloadedTask struct {
	*engine.Task
	index, of   int
	spillConfig *backend.SpillConfig
}

func (d *directorySaver) Splits(s *plan.Stage) (*splits.Assigner, error) {
	n := s.Head
	src, resumed := d.restorePlan.Source(s)
	if !resumed {
		assigner, err := splits.NewAssignerFromListing(d.Context, n, d.Parallelism, d.Host.Now())
		if err != nil {
			return nil, err
		}
		return assigner, assigner.CompactUnreadSplits()
	}
	left, ranges, err := splits.ExpandSplitRanges(d.Context, n, src.Splits)
	if err == nil {
		left, err = relocateSplits(n, left)
	}
	if err != nil {
		return nil, permanentError{err}
	}
	assigner := splits.NewAssignerFromCheckpoint(n, d.Parallelism, splits.CheckpointedSplits{Splits: left, Folds: ranges, Tasks: src.Tasks, Of: src.Of, Ended: src.Ended, Listed: src.Listed})
	d.logIgnoredInput(n, src.Listed)
	if assigner.GrowingSource() == nil || d.restorePlan.From.Draining {
		return assigner, nil
	}
	// Splits added since the checkpoint are read together with the restored ones.
	added, err := assigner.AssignNewSplits(d.Context)
	if len(added) > 0 {
		d.Log.Info("a source has new splits since the checkpoint", "source", n.Name, "splits", added)
	}
	return assigner, err
}

// relocateSplits relocates the checkpointed splits of n to its current input location.
func relocateSplits(n *model.Node, list []source.Split) ([]source.Split, error) {
	m := engine.MovableSourceOf(n)
	if m == nil {
		return list, nil
	}
	list = slices.Clone(list)
	for i, s := range list {
		err := engine.CallWithRecover(func() (err error) {
			list[i], err = m.Moved(s)
			return err
		})
		if err != nil {
			return nil, &model.SourceError{Transform: n.Name, Site: n.Site, Split: s.ID, Err: err}
		}
	}
	return list, nil
}

func (d *directorySaver) NewTask(cfg engine.Config) (*engine.Task, *backend.SpillConfig, error) {
	store := backend.NewStore(d.cellID, cfg.KeyGroups, cfg.Index, cfg.Of)
	store.EnableSchemaMigration(d.restorePlan.Schemas)
	store.SetDueTimesChanged(d.restorePlan.DueTimesChanged)
	spillConfig := &backend.SpillConfig{Store: &d.spill, Bytes: d.Memory, Allocate: checkpoint.Allocate, Sweeps: true}
	store.EnableSpilling(spillConfig)
	cfg.Store = store
	d.configure(&cfg)
	t, err := engine.NewTask(cfg)
	if err != nil {
		return nil, nil, err
	}
	if err := store.Err(); err != nil {
		head := cfg.Stage.Head
		return t, nil, permanentError{fmt.Errorf("%v: %s: %w; or run without a state directory, which keeps all state in memory", head.Site, head.Name, err)}
	}
	store.Schemas(func(id uint32, schemas []string) {
		d.cells[slices.IndexFunc(d.cells, func(cell checkpoint.Cell) bool { return cell.ID == id })].Schemas = schemas
	})
	if former := store.Former(); former != nil { // the task deletes its entries in the next checkpoint
		d.cells = slices.DeleteFunc(d.cells, func(cell checkpoint.Cell) bool { return cell.Name == former.Name })
	}
	d.unloadedTasks = append(d.unloadedTasks, unloadedTask{t, cfg.Index, cfg.Of, spillConfig})
	return t, spillConfig, nil
}

// configure adds to cfg the settings that derive from the restored checkpoint.
func (d *directorySaver) configure(cfg *engine.Config) {
	cfg.Resumed, cfg.ExpiredUntil, cfg.WithheldUntil = d.restorePlan.HasTransform, d.restorePlan.ExpiredUntil, d.restorePlan.WithheldUntil
	cfg.FirstPrepare, cfg.Owner, cfg.RetainsRows = d.peekNextCheckpointID(), d.store.ID(), describe.RetainsRows(d.Plan.Pipeline)
	if cfg.Ledger == nil {
		cfg.Ledger = d.quarantineLedger
	}
	if cfg.Subgraph == nil {
		cfg.OnRowFailure = func(engine.RowFailure) {} // the snapshots have the counts
		cfg.Taps, cfg.MaxTappedBytes = d.records.Taps(), d.maxTappedBytes()/cfg.Of
		cfg.Subgraph = d.records.SubgraphOf(cfg.Stage)
	}

	// During an upgrade, state may be stale. The rows that a quarantine withholds cannot be compared after an edit.
	if cfg.Subgraph == nil && !d.postponesUpgrade && cfg.PoisonFilter == nil {
		cfg.HasVerifiedState = d.unverifiedState().excludes
	}
}

func (d *directorySaver) Load(open func() error) error {
	tasks := d.unloadedTasks
	d.unloadedTasks = nil
	d.divideMemoryBudget(tasks)
	if err := d.loadAllTasks(tasks); err != nil {
		return err
	}
	d.store.EnableCompactions()
	if err := open(); err != nil {
		return err
	}
	return d.alignRestoredWatermarks(tasks)
}

// loadAllTasks loads the tasks with up to Parallelism goroutines.
func (d *directorySaver) loadAllTasks(tasks []unloadedTask) error {
	if d.restorePlan.From == nil {
		return nil
	}
	if d.Host.Driver != nil { // simulations use a single goroutine
		for _, t := range tasks {
			if err := d.loadTaskState(t); err != nil {
				return err
			}
		}
		return nil
	}
	// Tasks start in order and are not cancelled by a failure, so the reported error is deterministic.
	errs := make([]error, len(tasks))
	loaders, failed := errgroup.WithContext(context.Background())
	loaders.SetLimit(d.Parallelism)
	for i, t := range tasks {
		if failed.Err() != nil {
			break
		}
		loaders.Go(func() error {
			errs[i] = d.loadTaskState(t)
			return errs[i]
		})
	}
	if loaders.Wait() != nil {
		return cmp.Or(errs...)
	}
	return nil
}

// loadTaskState loads the state of a task's key groups, and restores its processing time and watermarks.
func (d *directorySaver) loadTaskState(t unloadedTask) (err error) {
	ctx, stage := d.Context, t.Stage()
	wrap := func(err error) error {
		return fmt.Errorf("%v: %s: reading checkpoint %d: %w", stage.Head.Site, stage.Head.Name, d.restorePlan.From.ID, err)
	}
	defer func() {
		if r := recover(); r != nil { // a user type's own decoder has panicked
			err = wrap(fmt.Errorf("panic: %v", r))
		}
	}()
	goOn := func() error {
		if ctx.Err() == nil && d.StopRequested() && !d.IsOffline && !d.followsLoad {
			return runners.ErrStopped // nothing to save: the checkpoint being loaded is still current
		}
		return context.Cause(ctx)
	}
	err = t.Store().Load(func(start, end []byte) backend.Entries { return d.store.Entries(start, end) }, goOn)
	switch {
	case err == nil:
	case errors.Is(err, runners.ErrStopped) || ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
		return err
	default:
		return wrap(err)
	}
	at := d.restorePlan.Progress(stage)
	if at.LastWatermark != nil {
		t.RaiseLastWatermark(*at.LastWatermark)
	}
	minWatermark, maxWatermark := at.WatermarkRange(t.index, t.of)
	if groups := at.PartialAdvanceOf(t.index, t.of); groups != nil {
		t.RestoreMidWatermarkAdvance(groups, maxWatermark, at.Out, at.Now)
	} else {
		t.Restore(minWatermark, at.Out, at.Now)
	}
	t.RewindClock(at.Now, at.ClockRewind)
	// A downstream stage may have a higher watermark than this task. Elements that were late for that stage at the
	// checkpoint must still be late after the restore.
	for _, tail := range stage.Tails {
		t.SetDownstreamWatermark(d.restorePlan.Progress(tail.To).HighestWatermark())
	}
	return nil
}

// alignRestoredWatermarks handles tasks whose key groups were checkpointed with different watermarks. It advances each
// such task to the highest of these watermarks, so that elements dropped as late stay dropped. Windows may fire as a
// result, so the sinks must be open. A paused task is skipped, and advances when it is next scheduled.
func (d *directorySaver) alignRestoredWatermarks(tasks []unloadedTask) error {
	if d.restorePlan.From == nil {
		return nil
	}
	for _, t := range tasks {
		at := d.restorePlan.Progress(t.Stage())
		if minWatermark, maxWatermark := at.WatermarkRange(t.index, t.of); maxWatermark > minWatermark && !t.Paused() {
			if err := t.RaiseWatermarkAfterRescale(maxWatermark, at.GroupWatermark); err != nil {
				return err
			}
		}
	}
	return nil
}

// databaseCacheBytes returns the part of the memory budget for the database cache.
func (c Config) databaseCacheBytes() int64 { return max(c.Memory/4, 1) }

// BlockCacheBytes returns the part of the memory budget that the database needs only for reading.
func (c Config) BlockCacheBytes() int64 {
	return min(c.databaseCacheBytes(), checkpoint.BlockCacheBytes(c.databaseCacheBytes()))
}

// divideMemoryBudget divides the memory budget, minus the database cache, equally among the tasks that can spill state.
// The scheduler lets a task use the memory that other tasks leave unused, and that of the idle block cache.
func (d *directorySaver) divideMemoryBudget(tasks []unloadedTask) {
	spillable := slices.DeleteFunc(slices.Clone(tasks), func(t unloadedTask) bool { return !t.Store().IsSpillable() })
	for _, t := range spillable {
		t.spillConfig.Bytes = (d.Memory - d.databaseCacheBytes()) / int64(len(spillable))
		t.spillConfig.TaskCount = int64(d.Parallelism)
	}
}
