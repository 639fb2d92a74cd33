package checkpointer

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/rebuild"
)

// This file connects the saver to package mirrors.

func (o *pendingOutputs) newComparer(upgrade *compat.Upgrade, records *rebuild.Records) *mirrors.Comparer {
	return &mirrors.Comparer{
		Context: o.Context, Plan: o.Plan, Sinks: o.sinks(), Upgrade: upgrade, Records: records,
		IsRestored: o.jobState.restoreUnrecorded, Host: o.Host, Log: o.Log,
		Call: o.callUntilStop, IsStopping: o.StopRequested, Report: o.jobState.reportUnverified,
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
