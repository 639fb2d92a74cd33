// Package savepoints converts between checkpoints of the direct runner and the changelogs of a Kafka-runner
// application, so that a job can move from one machine to several and back.
//
// Invariant: a checkpoint and the changelogs created from it hold the same state. Checkpoints that changelogs cannot
// represent are rejected.
package savepoints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// A LocatedCheckpoint is a checkpoint together with its diff against a pipeline.
type LocatedCheckpoint struct {
	Diff *runners.PlanDiff

	plan           *plan.Plan // the direct runner's plan
	upgrade        *compat.Upgrade
	manifest       *checkpoint.Manifest
	sinksCommitted bool
	fallback       *checkpoint.Fallback
	ownLocation    string // the value of -restore that names this checkpoint
	copyTo         func(dir string) error
	checkNotInUse  func() error       // nil if this cannot be determined
	bucket         objectstore.Bucket // nil if the checkpoint is on a local disk
}

// LocateCheckpoint finds a checkpoint. The location is interpreted like the direct runner's -restore flag.
// LocateCheckpoint has no side effects.
func LocateCheckpoint(ctx context.Context, location string, p *model.Pipeline, o compat.Options, log *slog.Logger) (_ *LocatedCheckpoint, err error) {
	f := new(LocatedCheckpoint)
	o.NoReplay = true
	o.Program = program.Identity(ctx)
	if f.plan, err = plan.New(p); err != nil {
		return nil, err
	}
	if err = f.locateCheckpoint(ctx, location, log); err == nil {
		f.upgrade, err = compat.Compare(f.plan, checkpoint.Inspection{Manifest: f.manifest, SinksCommitted: f.sinksCommitted}, o)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	f.Diff = f.upgrade.Diff
	return f, nil
}

func (f *LocatedCheckpoint) locateCheckpoint(ctx context.Context, location string, log *slog.Logger) (err error) {
	if !objectstore.IsURL(location) {
		c, err := checkpoint.Find(vfs.Default, location, backend.DefaultKeyGroups)
		if errors.Is(err, checkpoint.ErrNotStateDirectory) { // replace ErrNotStateDirectory, whose advice applies only to a new state directory
			return errors.New("the path is neither a state directory of the direct runner, nor a checkpoint in one")
		} else if err == nil {
			f.manifest, f.sinksCommitted, f.copyTo = c.Manifest, c.SinksCommitted, c.CopyTo
			f.checkNotInUse = c.CheckNotInUse
			f.fallback = c.Fallback
			f.ownLocation = c.Path()
		}
		return err
	}
	url, selector := remote.ParseURL(location)
	if f.bucket, err = objectstore.Open(ctx, url); err != nil {
		return err
	}
	s, err := remote.FindCheckpoint(ctx, f.bucket, url, selector, backend.DefaultKeyGroups, map[string]error{}, log)
	if err == nil {
		f.manifest, f.sinksCommitted = s.Manifest, s.SinksCommitted
		f.fallback = s.Fallback
		f.ownLocation = fmt.Sprintf("%s#%d", url, s.Manifest.ID)
		f.copyTo = func(dir string) error { return s.CopyTo(ctx, vfs.Default, dir, nil) }
	}
	return err
}

// Close releases f's object store.
func (f *LocatedCheckpoint) Close() error {
	if f.bucket == nil {
		return nil
	}
	return f.bucket.Close()
}

// Name returns a unique identifier of the checkpoint.
func (f *LocatedCheckpoint) Name() string {
	return fmt.Sprintf("checkpoint %d of %s", f.manifest.ID, f.manifest.Created.UTC().Format(time.RFC3339Nano))
}

func (f *LocatedCheckpoint) restorePlan() *compat.RestorePlan {
	return f.upgrade.RestorePlan(model.MaxTimestamp) // MaxTimestamp keeps the saved processing times, because tasks rewind their own clocks
}

// CheckNotInUse returns an error if the direct runner is still running on the checkpoint's directory. Savepoints are exempt.
func (f *LocatedCheckpoint) CheckNotInUse() error {
	if f.checkNotInUse == nil || f.manifest.Savepoint != "" {
		return nil
	}
	if err := f.checkNotInUse(); err != nil {
		return fmt.Errorf("the direct runner is still running there, so all results after the checkpoint would be duplicated; stop it first: %w", err)
	}
	return nil
}

// CheckFallback returns an error if the checkpoint replaces an unusable later one, whose output the sinks would repeat.
func (f *LocatedCheckpoint) CheckFallback() error {
	if !compat.RepeatsOutput(f.plan, f.fallback) {
		return nil
	}
	return fmt.Errorf("%v, and its sinks would commit results a second time; restore the checkpoints from a backup, "+
		"or name the earlier one (-restore %q) and remove the duplicates from destinations that append", f.fallback, f.ownLocation)
}

// Check returns an error if the checkpoint cannot be restored into the given number of key groups.
func (f *LocatedCheckpoint) Check(groups int) error {
	const remedy = "start the program once more with that state directory"
	switch m := f.manifest; {
	case backend.DefaultKeyGroups%groups != 0:
		return fmt.Errorf("%d key groups cannot take over the %d key groups of a checkpoint; set -key-groups to 1, 2, 4, 8, 16, 32, 64 or 128", groups, backend.DefaultKeyGroups)
	case m.Finished || m.Draining:
		return errors.New("the checkpointed job cannot be resumed, because its input has ended or was drained; use an earlier checkpoint")
	case m.HasPartialAdvance():
		return errors.New("the checkpoint was taken while many windows or timers were firing; " + remedy + ", and take a named savepoint")
	case !f.sinksCommitted && len(m.Sinks) > 0:
		return errors.New("the sinks may not have committed the checkpoint's output; " + remedy + ", and stop it")
	}
	to := f.restorePlan()
	for _, s := range f.plan.Stages {
		at, transform := to.Progress(s), to.Transforms[s.Head.ID]
		if expiredUntil := transform.ExpiredUntil; expiredUntil > model.MinTimestamp && expiredUntil.Add(transform.Lateness) > at.Watermark {
			return fmt.Errorf("the lateness of %s was raised, and expired windows would reopen; let the direct runner continue until its watermark is past %v", s.Head.Name, expiredUntil.Add(transform.Lateness))
		}
		for g := range groups {
			if lowest, highest := at.WatermarkRange(g, groups); lowest != highest && s.Head.Class != model.Source && !engine.IsRedistributionOnly(s.Head) {
				return fmt.Errorf("the tasks of %s were at different watermarks; %s and -parallelism 1, and stop it", s.Head.Name, remedy)
			}
		}
	}
	return nil
}

// Import calls the given function with the initial snapshot of each key group. It uses dir as scratch space for a copy
// of the checkpoint, and empties dir before and afterwards.
func (f *LocatedCheckpoint) Import(ctx context.Context, job *blocks.Job, dir string, visit func(group int, s *keygroup.Snapshot) error) (err error) {
	p := &importSource{restore: f.restorePlan(), plan: f.plan, keyGroupCount: job.Groups, progressBySource: map[string]keygroup.SourceProgress{}}
	if err := p.readSources(ctx); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	dir = filepath.Join(dir, "state")
	if err := f.copyTo(dir); err != nil {
		return err
	}
	if p.store, err = checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: discardLog}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.store.Close()) }()
	if err := p.fillKeyStages(ctx, f.upgrade); err != nil {
		return err
	}
	for g := range job.Groups {
		s, err := keygroup.Import(job, g, p)
		if err == nil {
			err = visit(g, s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var discardLog = slog.New(slog.DiscardHandler)

// importSource implements [keygroup.ImportSource] by reading a checkpoint of the direct runner.
type importSource struct {
	restore          *compat.RestorePlan
	plan             *plan.Plan
	keyGroupCount    int
	store            *checkpoint.Store
	progressBySource map[string]keygroup.SourceProgress
}

func (p *importSource) readSources(ctx context.Context) error {
	for _, s := range p.plan.Stages {
		saved, known := p.restore.Source(s)
		if !known || s.Head.Class != model.Source {
			continue
		}
		spec, r := s.Head.Spec.(engine.SourceSpec), keygroup.SourceProgress{Watermark: p.restore.Progress(s).Out}
		r.LastWatermark = p.restore.Progress(s).LastWatermark
		var unfolded [][]source.Split
		if folding, ok := source.As[source.Folding](spec.Reads()); ok && !engine.ReadsSplitsConcurrently(spec) {
			if err := engine.CallWithRecover(func() (err error) {
				unfolded, err = folding.Unfold(ctx, saved.Splits)
				return err
			}); err != nil {
				return &model.SourceError{Transform: s.Head.Name, Site: s.Head.Site, Err: err}
			}
		}
		for i, x := range saved.Splits {
			if i < len(unfolded) && unfolded[i] != nil {
				r.Left = append(r.Left, unfolded[i]...)
			} else {
				r.Left = append(r.Left, x)
			}
		}
		if engine.GrowingSourceOf(spec) != nil {
			r.Known = slices.Clone(saved.Ended)
			for _, x := range r.Left {
				r.Known = append(r.Known, x.ID)
			}
		}
		p.progressBySource[s.Head.Name] = r
	}
	return nil
}

func (p *importSource) Reading(s *plan.Stage) (r keygroup.SourceProgress, ok bool) {
	r, ok = p.progressBySource[s.Head.Name]
	return r, ok
}

func (p *importSource) Written(sink *model.Node) (uint64, bool) {
	return p.restore.From.ID, p.restore.HasTransform(sink)
}

func (p *importSource) Totals() totals.ByTransform { return p.restore.Totals() }

func (p *importSource) State(s *plan.Stage, group int) (from blocks.ImportedState, ok bool) {
	savedStage := stageNamed(p.plan, s.Head.Name)
	if savedStage == nil {
		return from, false
	}
	at := p.restore.Progress(savedStage)
	watermark, _ := at.WatermarkRange(group, p.keyGroupCount)
	from = p.importedState(func(string) bool { return true })
	from.Times = blocks.TaskTimes{Watermark: watermark, Out: at.Out, Now: at.Now}
	return from, true
}

func (p *importSource) Calls() blocks.ImportedState {
	return p.importedState(func(cell string) bool {
		return slices.ContainsFunc(p.restore.From.Stages, func(s checkpoint.Stage) bool { return slices.Contains(s.Waiting, cell) })
	})
}

func (p *importSource) importedState(include func(cell string) bool) blocks.ImportedState {
	from := blocks.ImportedState{Groups: backend.DefaultKeyGroups, Open: func(start, end []byte) backend.Entries { return p.store.Entries(start, end) }}
	for _, c := range p.restore.Cells {
		if include(c.Name) {
			from.Cells = append(from.Cells, blocks.Cell(c))
		}
	}
	return from
}

func stageNamed(pl *plan.Plan, name string) *plan.Stage {
	if i := slices.IndexFunc(pl.Stages, func(s *plan.Stage) bool { return s.Head.Name == name }); i >= 0 {
		return pl.Stages[i]
	}
	return nil
}
