package checkpointer

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file connects the saver to package mirrors.

func (d *directorySaver) newComparer() *mirrors.Comparer {
	return &mirrors.Comparer{
		Context: d.Context, Plan: d.Plan, Sinks: d.sinks(), Upgrade: d.upgrade, Records: d.records,
		IsRestored: d.jobState.restoreUnrecorded, Host: d.Host, Log: d.Log,
		Call: d.callUntilStop, IsStopping: d.StopRequested, Report: d.jobState.reportUnverified,
	}
}

// markLoadedMirrors determines which mirrors may be compared after checkpoint x.
func (d *directorySaver) markLoadedMirrors(x *scheduler.PendingCheckpoint, purpose checkpointPurpose) {
	switch {
	case d.draining: // the input may end before it is loaded
		d.mirrors.SetLoaded(false)
	case d.load.endsAttempt: // the ledgers of deferred sinks are outdated
		d.mirrors.SetLoaded(false)
	case purpose.final:
		d.mirrors.SetLoaded(true)
	case purpose.stop || purpose.savepoint != "": // a comparison would delay the response
		d.mirrors.SetLoaded(false)
	case describe.RetainsRows(d.Plan.Pipeline): // otherwise all sources are bounded, and the final checkpoint follows
		d.mirrors.ObserveLoad(x)
	}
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
