package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file describes the checkpoints from which an upgrade starts, and those that it takes before the job runs.

// RestorePlan returns the plan for resuming after the upgrade's decisions, given the current processing time.
func (u *Upgrade) RestorePlan(now model.Timestamp) *RestorePlan {
	f := u.newRestorePlan(now)
	for i, outcome := range u.Decision.Outcomes {
		f.Transforms[i].Partial = (*checkpoint.Partial)(outcome.Partial)
	}
	for s, at := range f.stageProgress {
		receivesRows := u.Decision.Outcomes[s.Head.ID].IsRebuilt || u.forwardsCorrections(s.Head)
		if receivesRows && at.HighestWatermark() >= model.EndOfGlobalWindow { // the rows would be dropped as late
			at.Stage = checkpoint.Stage{Name: at.Name, Watermark: model.MinTimestamp, Out: model.MinTimestamp, Now: at.Now}
			f.stageProgress[s] = at
		}
	}
	return f
}

// forwardsCorrections reports whether n is the helper of a corrected mirror.
func (u *Upgrade) forwardsCorrections(n *model.Node) bool {
	return n.Traits.ForwardsChanges && slices.ContainsFunc(u.Corrected, func(in *describe.Input) bool {
		return slices.Contains(in.Edges, model.Consumer{Node: n})
	})
}

// IntermediateManifest returns the transforms, stages and sources of a checkpoint in which only some transforms have run
// since the checkpoint that f restores. The stages argument holds the progress of those transforms. All others keep their
// saved descriptions, so that the next start still applies their changes.
func (u *Upgrade) IntermediateManifest(f *RestorePlan, all totals.ByTransform, stages []checkpoint.Stage, ran func(*model.Node) bool) *checkpoint.Manifest {
	m := &checkpoint.Manifest{
		KeyGroups: f.From.KeyGroups, Draining: f.From.Draining, InputEnded: f.From.InputEnded,
		Transforms: f.TransformsWithTotals(all), Stages: slices.Clone(f.From.Stages),
	}
	m.Servers = f.From.Servers
	for i, n := range u.plan.Pipeline.Nodes() {
		t, saved := &m.Transforms[i], f.transform(n.Name)
		if source, known := f.Source(&plan.Stage{Head: n}); known && n.Class == model.Source {
			m.Sources = append(m.Sources, source)
		}
		switch {
		case ran(n) || describe.IsStateless(n):
		case saved == nil || saved.Unopened || saved.Kind != n.Kind:
			t.Unopened = true
		default:
			t.Windows, t.Trigger, t.Lateness, t.ExpiredUntil = saved.Windows, saved.Trigger, saved.Lateness, saved.ExpiredUntil
			t.Description, t.Target = saved.Description, saved.Target
		}
	}
	for _, s := range u.plan.Stages {
		at := f.Progress(s).Stage
		if i := slices.IndexFunc(stages, func(now checkpoint.Stage) bool { return now.Name == at.Name }); i >= 0 {
			at.Watermark, at.Now, at.Tasks, at.Midway = stages[i].Watermark, stages[i].Now, nil, nil
		} else if !engine.IsRedistributionOnly(s.Head) && !u.forwardsCorrections(s.Head) { // the plan may have lowered the watermarks of these
			continue
		}
		m.Stages = append(slices.DeleteFunc(m.Stages, func(old checkpoint.Stage) bool { return old.Name == at.Name }), at)
	}
	return m
}

// Advance returns the plan for resuming from m, which is the result of [Upgrade.IntermediateManifest] for f.
func (f *RestorePlan) Advance(pl *plan.Plan, m *checkpoint.Manifest, now model.Timestamp) *RestorePlan {
	return &RestorePlan{From: m, Cells: m.Cells, Transforms: f.Transforms, stageProgress: progressByStage(pl, m, now)}
}
