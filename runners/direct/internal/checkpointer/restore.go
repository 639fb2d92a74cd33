package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
)

// Diff reports what would happen to the state in cfg.Restore or cfg.Dir if the plan resumed from it. It has no side
// effects.
func Diff(ctx context.Context, cfg Config) (*runners.PlanDiff, error) {
	h := &JobState{Config: cfg, program: program.Identity(ctx)}
	switch {
	case objectstore.IsURL(cfg.Restore):
		return h.diffRemote(ctx)
	case cfg.Restore != "":
		_, u, err := h.findLocalCheckpoint()
		if err != nil {
			return nil, err
		}
		return h.diffWithReplay(ctx, u, cfg.Restore)
	case cfg.Dir == "":
		return nil, errors.New("direct: cannot compare the pipeline with a checkpoint, because there is no state directory; set one (-state-dir, or millrace.Options.StateDir)")
	}
	in, err := checkpoint.Inspect(cfg.FS, cfg.Dir, backend.DefaultKeyGroups)
	if err != nil {
		return nil, err
	}
	u, err := h.compare(in)
	if err != nil {
		return nil, err
	}
	return h.diffWithReplay(ctx, u, cfg.Dir)
}

// compare compares the plan with a checkpoint's manifest.
func (h *JobState) compare(in checkpoint.Inspection) (*compat.Upgrade, error) {
	o := compat.Options{AllowChangedIO: h.AllowChangedIO, Rebuild: h.Rebuild, AllowPartial: h.AllowPartial, EmitPartial: h.EmitPartial}
	o.Program = h.program
	o.Application = h.application
	o.NoPrecautions = h.failedPrecautions > 1 // the first failure may be transient
	if h.upgraded {                           // a restart after a failure must not repeat the requested rebuilds
		o.Rebuild = nil
	}
	o.ForbidRebuild = h.ForbidRebuild
	return compat.Compare(h.Plan, in, o)
}

// diffWithReplay returns the diff of u after replaying the tables of its checkpoint, which is at path.
func (h *JobState) diffWithReplay(ctx context.Context, u *compat.Upgrade, path string) (_ *runners.PlanDiff, err error) {
	if inputs, _, _ := u.Verifiable(); len(inputs) == 0 && len(u.Suspects) == 0 && len(u.Decision.DroppedBuffers) == 0 {
		return u.Diff, nil
	}
	r, err := checkpoint.OpenReader(h.FS, path, backend.DefaultKeyGroups)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if u, err = h.compare(r.Inspection); err != nil { // a running job may have taken another checkpoint
		return nil, err
	}
	from := rebuild.Source{
		Context: ctx, Plan: h.Plan, State: rebuild.StateOf(r), Cells: u.Manifest().Cells, Totals: u.SavedTotals(),
		Parallelism: h.verifiers(),
		Progress:    func(runners.RebuildReport) error { return context.Cause(ctx) },
	}
	if _, err := rebuild.Verify(from, u, rebuild.Complete, h.Log); err != nil {
		return nil, err
	}
	return u.Diff, nil
}

// restore initializes Dir with the checkpoint that Restore names, if the pipeline is compatible with it.
func (h *JobState) restore(ctx context.Context) (err error) {
	switch {
	case h.Dir == "":
		return errors.New("direct: a restore needs a state directory to copy the checkpoint into; set one (-state-dir, or millrace.Options.StateDir)")
	case objectstore.IsURL(h.Restore):
		err = h.restoreRemote(ctx)
	default:
		err = h.restoreLocal(ctx)
	}
	if err != nil {
		return fmt.Errorf("restoring %s: %w", h.Restore, err)
	}
	h.Log.Info("the job starts from a copied checkpoint; any output that was committed after it is written again, and is not undone")
	return nil
}

func (h *JobState) restoreLocal(ctx context.Context) error {
	from, u, err := h.findLocalCheckpoint()
	if err != nil {
		return err
	}
	if err := h.checkFallback(from.Fallback, "directory"); err != nil {
		return err
	}
	if err := u.Diff.Err(h.AllowDropped); err != nil {
		return err
	}
	if err := from.CopyTo(h.Dir); err != nil {
		return err
	}
	h.reportFallback(ctx, from.Fallback)
	return nil
}

// findLocalCheckpoint returns the local checkpoint to restore, and its comparison with the plan.
func (h *JobState) findLocalCheckpoint() (*checkpoint.CopySource, *compat.Upgrade, error) {
	from, err := checkpoint.Find(h.FS, h.Restore, backend.DefaultKeyGroups)
	if err != nil {
		return nil, nil, err
	}
	u, err := h.compare(checkpoint.Inspection{Manifest: from.Manifest, SinksCommitted: from.SinksCommitted})
	return from, u, err
}

// A remoteRestoreLocation is the object store that holds the checkpoint to restore.
type remoteRestoreLocation struct {
	*JobState
	bucket             objectstore.Bucket
	url, selector      string
	corruptCheckpoints map[string]error // checkpoints skipped as corrupt, with their errors
}

func (h *JobState) openRemoteRestoreLocation(ctx context.Context) (*remoteRestoreLocation, error) {
	s := &remoteRestoreLocation{JobState: h, corruptCheckpoints: map[string]error{}}
	s.url, s.selector = remote.ParseURL(h.Restore)
	var err error
	s.bucket, err = objectstore.Open(ctx, s.url)
	return s, err
}

// findCheckpoint returns the checkpoint to restore, and its comparison with the plan.
func (s *remoteRestoreLocation) findCheckpoint(ctx context.Context) (*remote.Checkpoint, *compat.Upgrade, error) {
	from, err := remote.FindCheckpoint(ctx, s.bucket, s.url, s.selector, backend.DefaultKeyGroups, s.corruptCheckpoints, s.Log)
	if err != nil {
		return nil, nil, err
	}
	u, err := s.compare(checkpoint.Inspection{Manifest: from.Manifest, SinksCommitted: from.SinksCommitted})
	return from, u, err
}

// findCompatibleCheckpoint returns the checkpoint to restore, if the pipeline is compatible with it.
func (s *remoteRestoreLocation) findCompatibleCheckpoint(ctx context.Context) (*remote.Checkpoint, error) {
	from, u, err := s.findCheckpoint(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkFallback(from.Fallback, "checkpoint storage"); err != nil {
		return nil, err
	}
	return from, u.Diff.Err(s.AllowDropped)
}

// restoreRemote initializes Dir with an uploaded checkpoint.
func (h *JobState) restoreRemote(ctx context.Context) (err error) {
	s, err := h.openRemoteRestoreLocation(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.bucket.Close()) }()
	// Check Dir first, to avoid taking over the storage location needlessly.
	if err := checkpoint.CheckCopyDestination(h.FS, h.Dir); err != nil {
		return err
	}
	from, err := s.findCompatibleCheckpoint(ctx)
	if err != nil {
		return err
	}
	notes, err := s.claimUploadLocation(ctx)
	if err != nil {
		return err
	}
	if notes != nil { // the previous owner of the upload location may have uploaded a newer checkpoint
		if from, err = s.findCompatibleCheckpoint(ctx); err != nil {
			return err
		}
	}
	for {
		err := from.CopyTo(ctx, h.FS, h.Dir, notes)
		if err == nil {
			h.Log.Info("restored an uploaded checkpoint", "from", from.Name(), "in", s.url, "created", from.Manifest.Created)
			h.reportFallback(ctx, from.Fallback)
			return nil
		}
		if !remote.IsCorrupt(err) {
			return err
		}
		h.Log.Warn("an uploaded checkpoint is corrupt; trying the previous one", "in", s.url, "checkpoint", from.Name(), "reason", err)
		s.corruptCheckpoints[from.Name()] = err
		if from, err = s.findCompatibleCheckpoint(ctx); err != nil {
			return err
		}
	}
}

// claimUploadLocation takes ownership of the job's checkpoint storage location if the job is restoring from that same
// location. It returns the files that record this ownership, which the caller writes to the state directory.
func (s *remoteRestoreLocation) claimUploadLocation(ctx context.Context) (map[string][]byte, error) {
	to := s.uploads
	if to == nil {
		return nil, nil
	}
	sourceID, err := remote.SequenceID(ctx, s.bucket, s.url)
	if err != nil {
		return nil, err
	}
	targetID, err := remote.SequenceID(ctx, to.bucket, to.url)
	if err != nil || targetID != sourceID {
		return nil, err
	}
	name, content, err := to.remoteUploader.TakeOver(ctx)
	if err != nil {
		return nil, err
	}
	return map[string][]byte{name: content}, nil
}

// diffRemote is Diff for an uploaded checkpoint.
func (h *JobState) diffRemote(ctx context.Context) (diff *runners.PlanDiff, err error) {
	s, err := h.openRemoteRestoreLocation(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.bucket.Close()) }()
	from, u, err := s.findCheckpoint(ctx)
	if err != nil {
		return nil, fmt.Errorf("comparing with %s: %w", h.Restore, err)
	}
	if inputs, _, _ := u.Verifiable(); len(inputs) == 0 {
		return u.Diff, nil
	}
	dir, err := os.MkdirTemp("", "millrace-plan-diff-") // a replay needs the state itself
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	h.FS = vfs.Default
	if err := from.CopyTo(ctx, h.FS, dir, nil); err != nil {
		return nil, fmt.Errorf("comparing with %s: %w", h.Restore, err)
	}
	return h.diffWithReplay(ctx, u, dir)
}
