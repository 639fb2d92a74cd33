package kafka

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/state/compat"
	planner "github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file checks a changed program's functions against the state of all key groups, before the worker joins. A check by
// each key group alone would let the unaffected key groups continue with the new functions.

// rejectChangedFunctions returns an error if this program's functions would give wrong results with the saved tables. It
// reports the consumers that it cannot check.
func (j *job) rejectChangedFunctions(ctx context.Context, a *application) error {
	all, diff, err := a.checkVersionCompatible(ctx)
	if err != nil {
		return err
	}
	if err := a.checkFunctions(ctx, all, diff); err != nil {
		return err
	}
	if err := diff.Err(a.AllowDropped); err != nil {
		return keygroup.MarkPermanent(err)
	}
	j.reportUnverified(diff)
	if len(all) > 1 && all[len(all)-2].Program == a.program && len(digests.Tables(a.blocks)) > 0 {
		j.Logger.Info("the program is unchanged, so its tables are not replayed; if a function reads an environment variable or a file that now differs, declare that with model.Revision")
	}
	return nil
}

// reportUnverified logs the results that may differ from those of a run from scratch, and adds them to the job's report.
func (j *job) reportUnverified(diff *runners.PlanDiff) {
	var list []runners.UnverifiedReport
	for _, c := range diff.Changes {
		name := cmp.Or(c.Subject, c.Name)
		if c.Unverified != "" {
			j.Logger.Warn("a result may differ from that of a run from scratch", "name", name, "unverified", c.Unverified)
		}
		if c.Partial != "" {
			j.Logger.Warn("a transform starts with results that may be incomplete or wrong", "name", name, "partial", c.Partial)
		}
		if text := cmp.Or(c.Partial, c.Unverified); text != "" {
			list = append(list, runners.UnverifiedReport{Name: name, Text: text})
		}
	}
	if len(diff.FromStreams) > 0 {
		j.Logger.Info("the program has changed; if an edit affects these results of streams, it applies only to later input", "unverified", strings.Join(diff.FromStreams, ", "))
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.unverified = append(j.unverified, list...)
}

// checkFunctions adds the changed and the unverified consumers to diff. The last of the versions is this program's.
func (a *application) checkFunctions(ctx context.Context, all []*versions.Version, diff *runners.PlanDiff) error {
	if len(all) < 2 || all[len(all)-2].Program == a.program {
		return nil
	}
	last := all[len(all)-2]
	var findings []planner.Finding

	// Without digests there is nothing to compare, and the tables of a refused version may be unreadable.
	if plan := a.newKeyGroupPlan(all); last.Program != "" && plan.Tables != nil && diff.Err(true) == nil {
		a.Logger.Info("the program has changed; checking its functions against the stored tables")
		for _, m := range a.blocks.Plan.Pipeline.Metrics() { // a replay is not input
			defer m.Restore(m.Snapshot())
		}
		for _, group := range a.allKeyGroups() {
			found, err := a.checkKeyGroupFunctions(ctx, plan, group)
			if err != nil {
				return fmt.Errorf("checking the functions against key group %d: %w", group, err)
			}
			findings = append(findings, found...)
		}
	}
	return versions.AddFindings(diff, a.blocks, last, a.versionOptions(), findings)
}

// changelogReadAttempts limits the reads of a changelog whose owner may replace its snapshot meanwhile.
const changelogReadAttempts = 3

// readRunningState returns the state of a key group that another worker may own.
func (a *application) readRunningState(ctx context.Context, group int32) (state changelog.RecoveredState, err error) {
	for range changelogReadAttempts {
		state, err = a.readStableState(ctx, group)
		if err == nil {
			break
		}
	}
	return state, err
}

func (a *application) checkKeyGroupFunctions(ctx context.Context, plan *keygroup.Plan, group int32) ([]planner.Finding, error) {
	state, err := a.readRunningState(ctx, group)
	if err != nil {
		return nil, err
	}
	return keygroup.CheckFunctions(ctx, plan, int(group), state)
}

// readStableState returns a key group's state before any open transaction. It does not wait for such a transaction,
// because only a member of the consumer group aborts those of dead workers.
func (a *application) readStableState(ctx context.Context, group int32) (state changelog.RecoveredState, err error) {
	spans, err := a.listOffsetRanges(ctx, a.stateTopic(), []int32{group})
	if err != nil {
		return state, err
	}
	limited, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	stable, err := a.admin.ListCommittedOffsets(limited, a.stateTopic())
	if err != nil {
		return state, err
	}
	if end, ok := stable.Lookup(a.stateTopic(), group); ok && end.Err == nil {
		spans[group] = offsetRange{spans[group].begin, min(spans[group].end, end.Offset)}
	}
	return a.readKeyGroupState(ctx, group, spans[group])
}

// readKeyGroupState replays a range of a key group's changelog in memory.
func (a *application) readKeyGroupState(ctx context.Context, group int32, span offsetRange) (changelog.RecoveredState, error) {
	var reader changelog.Reader
	err := a.readCommitted(ctx, a.stateTopic(), map[int32]offsetRange{group: span}, func(r *kgo.Record) error {
		return reader.ReplayRecord(r.Offset, changelog.Record{Key: r.Key, Value: r.Value})
	}, func(int32) {})
	if err != nil {
		return changelog.RecoveredState{}, err
	}
	return reader.TakeRecoveredState(func(ref changelog.SnapshotRef) (changelog.Entry, error) {
		return a.readStoredSnapshot(ctx, ref, new(atomic.Int64))
	})
}

// newKeyGroupPlan returns the plan for the key groups. The last of the versions is this program's.
func (a *application) newKeyGroupPlan(all []*versions.Version) *keygroup.Plan {
	return &keygroup.Plan{
		Job: a.blocks, Fingerprint: all[len(all)-1].Fingerprint, Versions: all, Tables: digests.Tables(a.blocks),
		CommitEvery: a.CommitEvery, AllowLost: a.AllowDropped, Spills: a.memory != nil, Log: a.Logger,
		FailingRowGrace: minFailingRowGrace + a.SessionTimeout,
		Accept: func(findings []planner.Finding) error {
			diff := runners.PlanDiff{App: a.App, Checkpoint: uint64(len(all) - 1)}
			compat.SetChanges(&diff, all[len(all)-1].DecideFindings(a.blocks, a.upgradeOptions(), findings))
			return diff.Err(a.AllowDropped)
		},
	}
}
