// Package checkpointer makes a job's state and output durable. It takes checkpoints, commits sinks, and loads,
// uploads and restores state. It is independent of task scheduling, restarts and sockets.
//
// A [JobState] lasts for one call of Run. It creates a [Saver] for each attempt (an execution of the job between
// restarts), whether or not the job has a state directory.
//
// A checkpoint proceeds as follows. The saver asks the scheduler to send a barrier through the tasks, and each sink
// prepares its output when the barrier arrives (loop.go). When all tasks have delivered their snapshots, the saver
// persists the snapshots and commits the sinks (checkpoint.go). If a checkpoint fails, the next one includes its state
// changes and uncommitted output (sinks.go).
//
// Exactly-once output rests on one invariant: sinks commit only after the checkpoint that contains their output is
// durable, and commit again when a job resumes from it.
package checkpointer

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/quarantine"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// A Config configures checkpointing. The fields from Dir to EmitPartial correspond to direct.Checkpoints, with
// defaults applied.
type Config struct {
	Dir                                             string
	Every, MinPause, Timeout                        time.Duration
	Tolerate, Retain                                int
	Memory                                          int64
	Restore, Storage                                string
	CommitAfterUpload, AllowDropped, AllowChangedIO bool
	AllowRepeatedOutput                             bool
	Rebuild, AllowPartial                           []string
	ForbidRebuild, EmitPartial                      bool

	// IsOffline is set if the job only upgrades its state.
	IsOffline bool

	FS            vfs.FS
	UploadBackoff time.Duration // minimum backoff after a failed upload

	Plan        *plan.Plan
	Parallelism int
	Stop        <-chan struct{}
	CallWait    time.Duration // how long a stop waits for asynchronous calls in progress
	Host        env.Host
	Clock       *env.Clock
	Log         *slog.Logger

	Rules           *poison.Rules // nil if quarantine is disabled
	QuarantineDir   string
	QuarantineTally *poison.QuarantineCounter
}

// A JobState is the state that the attempts of a job share. One attempt uses it at a time.
type JobState struct {
	Config
	uploads *uploader // nil if uploads are disabled
	// lastID is the last checkpoint number allocated. Sinks may have used it even if the checkpoint failed.
	lastID uint64
	lease  checkpoint.Lease
	// Restored holds the cumulative per-transform counts from the checkpoint that the current attempt resumed from. It is
	// set before the tasks are built.
	Restored totals.ByTransform
	// upgraded is set once an attempt has verified and rebuilt the results that are computed from tables.
	upgraded bool
	// CorrectsNext is set if an attempt has stopped only so that the next one corrects the sinks; see loading.go.
	CorrectsNext bool
	// failedPrecautions counts the attempts in which a precautionary rebuild has failed.
	failedPrecautions int
	// restoreUnrecorded is set from a restore until the job has taken a checkpoint of its own.
	restoreUnrecorded bool
	// emptyDestinations is used only without a state directory.
	emptyDestinations emptyDestinations
	// program identifies the executable and its arguments.
	program string
	// application is set if the job is a step of millrace upgrade.
	application compat.Application
	// Unverified holds the consumers that the job's upgrade could not verify, or nil. Later attempts keep the list.
	Unverified atomic.Pointer[[]runners.UnverifiedReport]
	// RebuildProgress is the progress of that work, or nil.
	RebuildProgress atomic.Pointer[runners.RebuildReport]
	// OutagePolicy decides which unavailable sinks do not fail a checkpoint. It and Servers may be nil.
	OutagePolicy *outagewait.Policy
	Servers      *outagewait.History
	// Unavailable has the transforms whose outages have restarted the job since its last commit.
	Unavailable map[string]bool
	inboxes     inboxLogs
	// Commits tracks the commit progress of the sinks.
	Commits               CommitTracker
	unpublishedQuarantine quarantine.Unpublished
}

// Open opens the object store, and copies the checkpoint to restore, if any, into the state directory.
func Open(ctx context.Context, cfg Config) (h *JobState, err error) {
	h = &JobState{Config: cfg, Unavailable: map[string]bool{}, unpublishedQuarantine: quarantine.Unpublished{}}
	h.application = compat.ApplicationOf(ctx)
	if cfg.Dir != "" { // the identity takes a read of the whole executable
		h.program = program.Identity(ctx)
	}
	h.Commits.initSinkReports(cfg)
	if h.uploads, err = openUploader(ctx, cfg); err != nil {
		return nil, err
	}
	if cfg.Restore != "" {
		if err := h.restore(ctx); err != nil {
			return nil, errors.Join(err, h.Close())
		}
		h.restoreUnrecorded = true
	}
	return h, nil
}

// Close closes the inboxes, releases the state directory, and closes the object store.
func (h *JobState) Close() error {
	err := errors.Join(h.inboxes.close(), h.lease.Close())
	if h.uploads == nil {
		return err
	}
	return errors.Join(err, h.uploads.bucket.Close())
}

// An Attempt holds the contexts and the scheduler that a [Saver] needs from the current execution attempt of the job.
type Attempt struct {
	// Context is cancelled when the attempt fails. Caller is cancelled only when the whole job is cancelled.
	Context, Caller context.Context
	Steps           *scheduler.Scheduler
	// GroupMembers is that of the scheduler's configuration.
	GroupMembers map[*model.Node]sourcegroup.Member
	// Between is a hook that is called between consecutive externally visible operations of a commit. A simulation uses
	// it to run tasks in the middle of a commit.
	Between func() error
}

// NewSaver returns the saver for an attempt. The state directory, if any, stays locked until h is closed.
func (h *JobState) NewSaver(a Attempt) (Saver, error) {
	o := newPendingOutputs(h, a)
	if h.Dir == "" {
		return gatingSaver{&memorySaver{pendingOutputs: o}, a.Steps}, nil
	}
	d, err := openDirectorySaver(o)
	if err != nil {
		return nil, err
	}
	return gatingSaver{d, a.Steps}, nil
}

// A gatingSaver creates tasks whose asynchronous calls a stop can suspend.
type gatingSaver struct {
	Saver
	steps *scheduler.Scheduler
}

func (s gatingSaver) NewTask(cfg engine.Config) (*engine.Task, *backend.SpillConfig, error) {
	return s.Saver.NewTask(s.steps.GateCalls(cfg))
}

// A Saver persists the state and output of one attempt. The attempt calls its methods in the order listed. Ask,
// Report, Partial and Sizes may be called from any goroutine.
type Saver interface {
	// Resume recommits the sink output of the restored checkpoint, because the process may have died before committing
	// that output. It then rebuilds the results that an upgrade has made stale. It reports whether a checkpoint was restored, and whether the pipeline had already finished when that
	// checkpoint was taken.
	Resume() (resumed, ended bool, err error)
	// AwaitsSources reports whether the upgrade needs input. The attempt then stops by itself.
	AwaitsSources() bool
	scheduler.InitialStateProvider
	// Load loads the state of the tasks. It calls the given function as soon as the tasks' sinks may be opened.
	Load(open func() error) error
	// StartBackground starts the saver's background work. Call the returned function after the workers have exited; it
	// returns the error that ends the job. A simulation calls Driven instead of StartBackground.
	StartBackground() (wait func() error)
	Driven() SimulatedSaver
	// End takes the final checkpoint if all tasks have finished. The err argument is the result of running the tasks. End
	// and Settle both return the attempt's error, updated with any failure of their own.
	End(err error) error
	// Settle commits or aborts the prepared sink output that no durable checkpoint contains. It is called after the tasks
	// are closed. The second argument is the prepared output that the tasks still held.
	Settle(err error, left []engine.PreparedOutput) error
	// Shutdown fails pending requests, rejects new ones, and stops uploads. Its argument is the error with which the
	// attempt ended, or nil.
	Shutdown(why error)
	Close() error

	// Ask requests a checkpoint or a savepoint. It returns [ErrAttemptEnded] if the attempt ends first.
	Ask(ctx context.Context, q control.Request) (control.Response, error)
	// Query calls the given function, which may read spilled task state from disk, even after Close. If the attempt has
	// failed, reading spilled state fails with [ErrAttemptEnded].
	Query(read func() error) error
	// Report adds the saver's statistics to r.
	Report(r *runners.CheckpointReport)
	// Partial lists the transforms that an upgrade started without their earlier input.
	Partial() []runners.PartialReport
	// Sizes estimates each stage's state size on disk, or returns nil. It may perform I/O.
	Sizes() []int64
}

// SimulatedSaver is a saver under the control of a simulation driver.
type SimulatedSaver interface {
	Phase() env.CheckpointPhase
	// Do performs the action v if the current checkpoint phase allows it. An error ends the job.
	Do(v env.ActionKind) error
	// Finish commits the pending checkpoint if all tasks have completed it. The tasks must have ended.
	Finish() error
}

// ErrAttemptEnded is returned for a request that arrives after the attempt has ended.
var ErrAttemptEnded = errors.New("the job has ended")

// A permanentError is an error that a restart cannot fix.
type permanentError struct{ error }

func (r permanentError) Unwrap() error { return r.error }

// IsPermanent reports whether a saver has marked err as permanent.
func IsPermanent(err error) bool { return errors.As(err, new(permanentError)) }

// JoinShutdownError combines a job's error with an error from its shutdown. If the shutdown failed, it drops
// ErrStopped, which callers would mistake for a graceful stop.
func JoinShutdownError(err, shutdownErr error) error {
	switch {
	case shutdownErr == nil:
		return err
	case err == nil || err == runners.ErrStopped:
		return shutdownErr
	}
	return errors.Join(err, shutdownErr)
}

// UnjoinStop returns ErrStopped itself if err joins nothing else, as after a stop during a restore. Callers compare the
// job's error with ErrStopped, because a stop together with a failure is a failure.
func UnjoinStop(err error) error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || slices.ContainsFunc(joined.Unwrap(), func(e error) bool { return UnjoinStop(e) != runners.ErrStopped }) {
		return err
	}
	return runners.ErrStopped
}

// StopRequested reports whether a graceful stop was requested.
func (c Config) StopRequested() bool { return isClosed(c.Stop) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c: // a nil channel is never ready
		return true
	default:
		return false
	}
}
