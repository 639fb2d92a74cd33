package checkpointer

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file connects the savers to package mirrors.

func (o *pendingOutputs) newComparer(upgrade *compat.Upgrade) *mirrors.Comparer {
	return &mirrors.Comparer{
		Context: o.Context, Plan: o.Plan, Sinks: o.sinks(), Upgrade: upgrade,
		IsRestored: o.jobState.restoreUnrecorded, IsOffline: o.IsOffline, Quarantines: o.Rules != nil, Host: o.Host, Log: o.Log,
		Call: o.callUntilStop, IsStopping: o.StopRequested, Report: o.jobState.reportUnverified,
	}
}

const emptyDestinationsFileName = "EMPTY"

// emptyDestinations lists the destinations that were empty when the job started from a checkpoint. Until the next
// checkpoint their sinks count as new, although they may have written records, as a Kafka sink does.
type emptyDestinations struct {
	Checkpoint   uint64   `json:"checkpoint"`
	Destinations []string `json:"destinations"`
}

// checkOnce calls check unless the destination of n is listed, and lists the destination if it passes.
func (e *emptyDestinations) checkOnce(n *model.Node, check func() error) error {
	to := mirror.Of(n)
	name := strings.TrimSpace(to.Location + " " + to.Server)
	if slices.Contains(e.Destinations, name) {
		return nil
	}
	if err := check(); err != nil {
		return err
	}
	e.Destinations = append(e.Destinations, name)
	return nil
}

// checkEmptyOnce implements [mirrors.Comparer.CheckEmptyOnce] with a file in the state directory.
func (d *directorySaver) checkEmptyOnce(n *model.Node, check func() error) error {
	content, err := d.store.Note(emptyDestinationsFileName)
	if err != nil {
		return err
	}

	// A damaged file counts as missing, which only repeats the check.
	var empty emptyDestinations
	if from := d.upgrade.Diff.Checkpoint; json.Unmarshal(content, &empty) != nil || empty.Checkpoint != from {
		empty = emptyDestinations{Checkpoint: from}
	}
	if err := empty.checkOnce(n, check); err != nil {
		return err
	}
	content, _ = json.Marshal(empty) // numbers and strings always have an encoding
	return d.store.SetNote(emptyDestinationsFileName, content)
}

// selectMirrors decides which mirrors a job without a state directory compares at its end.
func (u *memorySaver) selectMirrors() error {
	if !slices.ContainsFunc(u.sinks(), func(n *model.Node) bool { return mirror.Of(n) != nil }) {
		return nil
	}
	comparer := u.newComparer(compat.NoUpgrade(u.Plan))
	comparer.CheckEmptyOnce = u.jobState.emptyDestinations.checkOnce

	// The job commits only after it was asked to stop or has finished, so a stop does not cancel the comparison.
	comparer.Call = func(call func(context.Context) error) error {
		return engine.CallWithRecover(func() error { return call(u.Caller) })
	}
	if err := comparer.Select(); err != nil {
		return err
	}
	if len(comparer.PendingTaps()) > 0 {
		u.mirrors = comparer
	}
	return nil
}

// compareMirrors compares the selected mirrors with the rows in the final snapshot x. The sinks must have committed.
func (u *memorySaver) compareMirrors(x *scheduler.PendingCheckpoint, wasStopped bool) (err error) {
	if u.mirrors == nil {
		return nil
	}

	// The ledgers need a store, which is in memory like the rest of the job's state.
	store, err := checkpoint.Open(vfs.NewMem(), "ledgers", checkpoint.Options{
		KeyGroups: backend.DefaultKeyGroups, Retain: 1, Logger: slog.New(slog.DiscardHandler), Synchronous: u.Host.Driver != nil,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	records, err := rebuild.Open(store, u.mirrors.Upgrade, nil, rebuild.Options{MaxBytes: 1 << 30, Log: u.Log})
	if err != nil {
		return err
	}
	for i, stage := range x.Stages {
		for _, task := range stage.Tasks {
			records.AddSnapshot(u.Plan.Stages[i].Head, task.Snapshot)
		}
	}
	if err := records.Flush(); err != nil {
		return err
	}

	u.mirrors.Records = records
	if wasStopped {
		u.mirrors.MarkInputCutShort()
	}
	return u.mirrors.CompareAtEnd()
}

// callUntilStop calls a sink with the checkpoint timeout. A request to stop the job cancels the call.
func (o *pendingOutputs) callUntilStop(call func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(o.Context)
	defer cancel(nil)
	go func() {
		select {
		case <-o.Stop:
			cancel(errors.New("the job is stopping"))
		case <-ctx.Done():
		}
	}()
	return callWithTimeout(ctx, o.Timeout, " (-checkpoint-timeout, or millrace.Options.CheckpointTimeout)", func(ctx context.Context) error {
		return engine.CallWithRecover(func() error { return call(ctx) })
	})
}

// reportUnverified adds a consumer to the job's report, in place of any earlier entry.
func (h *JobState) reportUnverified(r runners.UnverifiedReport) {
	var list []runners.UnverifiedReport
	if before := h.Unverified.Load(); before != nil {
		list = slices.Clone(*before) // a report may be reading it
	}
	list = slices.DeleteFunc(list, func(other runners.UnverifiedReport) bool { return other.Name == r.Name })
	h.Unverified.Store(new(append(list, r)))
}
