package kafka

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file records the pipeline versions of an application.

// upgradeOptions returns the changes that the user allows.
func (r Runner) upgradeOptions() compat.Options {
	o := compat.Options{AllowChangedIO: r.AllowChangedIO}
	for name := range strings.SplitSeq(r.AllowPartial, ",") {
		if name = strings.TrimSpace(name); name != "" {
			o.AllowPartial = append(o.AllowPartial, name)
		}
	}
	return o
}

// versionOptions returns the options with which this worker's version is compared and recorded.
func (a *application) versionOptions() compat.Options {
	o := a.upgradeOptions()
	o.Program = a.program
	return o
}

// compareVersions returns the application's pipeline versions, with this worker's version appended. It also returns how
// the new version affects the saved state.
func (a *application) compareVersions(ctx context.Context) (all []*versions.Version, diff *runners.PlanDiff, err error) {
	var last *versions.Version
	var logs map[int32]offsetRange
	if a.id != "" { // read before the plans, which the first worker writes before any changelog
		if logs, err = a.offsetRanges(ctx, a.stateTopic(), map[int32]int64{0: 0}); err != nil {
			return nil, nil, err
		}
	}
	if all, err = a.readPipelineVersions(ctx); err != nil {
		return nil, nil, err
	} else if all != nil {
		last = all[len(all)-1]
	}
	if err := a.checkNotUpgrading(all); err != nil {
		return nil, nil, err
	}
	if last == nil && logs[0].end > 0 {
		return nil, nil, keygroup.MarkPermanent(fmt.Errorf("topic %s has records, but %s has no pipeline version for them; if a worker with -restore is running or has failed, let that finish first; to start from scratch, %s", a.stateTopic(), a.plansTopic(), a.resetAdvice()))
	}
	if last != nil && last.Topics != a.id {
		return nil, nil, keygroup.MarkPermanent(fmt.Errorf("topic %s or %s was deleted and recreated, so the application's state is lost; to start from scratch, %s", a.blocksTopic(), a.stateTopic(), a.resetAdvice()))
	}
	var next *versions.Version
	if err := engine.CallWithRecover(func() (err error) {
		next, diff, err = versions.NewSuccessor(a.blocks, last, a.versionOptions())
		return err
	}); err != nil {
		return nil, nil, keygroup.MarkPermanent(err)
	}
	next.Topics = a.id
	if a.Drain && !a.readingBacklog.Load() {
		next.Drained = true
	}
	diff.App = a.App
	diff.Checkpoint = uint64(len(all))
	return append(all, next), diff, nil
}

// checkVersionCompatible is like compareVersions, but rejects an incompatible version.
func (a *application) checkVersionCompatible(ctx context.Context) ([]*versions.Version, *runners.PlanDiff, error) {
	all, diff, err := a.compareVersions(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := diff.Err(a.AllowDropped); err != nil {
		return nil, nil, keygroup.MarkPermanent(fmt.Errorf("%w\nif this is a different program from the one that ran as %s, give it another -app", err, a.App))
	}
	return all, diff, nil
}

// readPipelineVersions returns the versions that have run on the application's current state.
func (a *application) readPipelineVersions(ctx context.Context) (all []*versions.Version, err error) {
	if a.id == "" {
		return nil, nil
	}
	all, _, err = a.readPlansTopic(ctx)
	if err == nil && a.isReplacingState(all) {
		return nil, nil
	}
	return all, err
}

// readPlansTopic returns the versions since the last completed upgrade, and the offset of the first one.
func (a *application) readPlansTopic(ctx context.Context) (all []*versions.Version, first int64, err error) {
	spans, err := a.offsetRanges(ctx, a.plansTopic(), map[int32]int64{0: a.versionsTopicEnd.Load()})
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	err = a.readCommitted(ctx, a.plansTopic(), spans, func(r *kgo.Record) error {
		v, err := versions.Decode(r.Value)
		if err != nil {
			return keygroup.MarkPermanent(fmt.Errorf("topic %s has a record that cannot be read: %w", a.plansTopic(), err))
		}
		if all == nil || lockingUpgrade(all) != "" && v.Topics != all[len(all)-1].Topics {
			all = nil
			first = r.Offset
		}
		v.Recorded = r.Timestamp
		all = append(all, v)
		a.advanceVersionsTopicEnd(r.Offset + 1)
		return nil
	}, func(int32) {})
	return all, first, err
}

// recordCurrentVersion records this version as the application's current one, and returns the plan for its key groups. The worker
// owns key groups, so all workers of other versions have left.
func (a *application) recordCurrentVersion(ctx context.Context) (*keygroup.Plan, error) {
	all, diff, err := a.checkVersionCompatible(ctx)
	if err != nil {
		return nil, err
	}
	earlier, current := all[:len(all)-1], all[len(all)-1]
	if current.Drained {
		a.Logger.Warn("the application is drained: it reads no more input, and ends when all its windows have fired")
	} else if len(earlier) > 0 && earlier[len(earlier)-1].Saved != "" && a.SaveTo == "" {
		a.Logger.Warn("the application continues after it was saved", "to", earlier[len(earlier)-1].Saved, "to do", "nothing, unless another job has resumed from that savepoint: then stop one of the two, or all results are duplicated")
	}
	if len(earlier) == 0 || !bytes.Equal(earlier[len(earlier)-1].Encode(), current.Encode()) {
		ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
		defer cancel()
		written, err := a.client.ProduceSync(ctx, &kgo.Record{Topic: a.plansTopic(), Value: current.Encode()}).First()
		if err != nil {
			return nil, fmt.Errorf("writing to topic %s: %w", a.plansTopic(), a.addRequiredACLToError(err, "WRITE"))
		}
		a.advanceVersionsTopicEnd(written.Offset + 1)
		a.releaseDroppedSources(ctx, a.blocks.Plan.Pipeline)
		if versions.RaisesLevel(all) {
			a.Logger.Warn("the application now has stored forms that earlier releases of Millrace cannot read", "format level", current.Level,
				"to do", "nothing; to roll back, restore a savepoint of the earlier release")
		}
		for _, c := range diff.Changes {
			if c.Verdict != runners.Kept || c.Partial != "" {
				a.Logger.Info("the pipeline has changed", "change", c.String())
			}
		}
	}
	return a.newKeyGroupPlan(all), nil
}
