package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// A RestorePlan describes how a pipeline resumes from a checkpoint, or starts without one. It is immutable. A nil
// RestorePlan represents a job without checkpoints.
type RestorePlan struct {
	// From is the checkpoint's manifest, with transforms renamed to their current names. It is nil if there is no
	// checkpoint.
	From *checkpoint.Manifest
	// Cells lists the checkpointed states that the pipeline restores.
	Cells []checkpoint.Cell
	// Transforms describes the current transforms, for new checkpoints.
	Transforms []checkpoint.Transform

	stageProgress map[*plan.Stage]StageProgress
}

// NewFreshPlan returns the RestorePlan for starting pl without a checkpoint.
func NewFreshPlan(pl *plan.Plan) *RestorePlan {
	job, _ := describe.Pipeline(pl.Pipeline)
	return &RestorePlan{Transforms: recordsOf(job)}
}

// newRestorePlan returns the RestorePlan for resuming from the checkpoint, without regard to tables.
func (u *Upgrade) newRestorePlan(now model.Timestamp) *RestorePlan {
	f := &RestorePlan{From: u.manifest, Transforms: recordsOf(u.job)}
	f.stageProgress = progressByStage(u.plan, f.From, now)
	f.recordExpiredWindows(u.plan)
	for _, cell := range f.From.Cells {
		if isRestored(cell, u.Decision.Changes) {
			f.Cells = append(f.Cells, cell)
		}
	}
	return f
}

// isRestored reports whether the pipeline restores the given state.
func isRestored(cell checkpoint.Cell, changes []upgrade.Change) bool {
	name := cell.Name
	if indexed, ok := backend.IndexedStateName(cell.Name, cell.Schemas); ok { // an index is restored if the state that it indexes is
		name = indexed
	}
	return slices.ContainsFunc(changes, func(x upgrade.Change) bool {
		return x.What == upgrade.State && x.Name == name &&
			(x.Verdict == upgrade.Kept || x.Verdict == upgrade.Migrated || x.Verdict == upgrade.Dropped && len(x.Details) > 0)
	})
}

// Schemas returns the schema history of a state, or nil if the state is new.
func (f *RestorePlan) Schemas(cell string) []string {
	i := slices.IndexFunc(f.Cells, func(c checkpoint.Cell) bool { return c.Name == cell })
	if i < 0 {
		return nil
	}
	return f.Cells[i].Schemas
}

// HasTransform reports whether the checkpoint includes n. A sink that it does not include has not written any output yet.
func (f *RestorePlan) HasTransform(n *model.Node) bool {
	saved := f.transform(n.Name)
	return saved != nil && saved.Kind == n.Kind && !saved.Unopened
}

// Source returns the checkpointed splits of the source that stage s starts with, and whether the checkpoint includes that
// source.
func (f *RestorePlan) Source(s *plan.Stage) (left checkpoint.Source, known bool) {
	if f == nil || f.From == nil {
		return left, false
	}
	i := slices.IndexFunc(f.From.Sources, func(src checkpoint.Source) bool { return src.Name == s.Head.Name })
	if i < 0 {
		return left, false
	}
	return f.From.Sources[i], true
}

// transform returns the checkpoint's description of a transform, or nil.
func (f *RestorePlan) transform(name string) *checkpoint.Transform {
	if f == nil || f.From == nil {
		return nil
	}
	return findTransform(f.From.Transforms, name)
}

func findTransform(list []checkpoint.Transform, name string) *checkpoint.Transform {
	i := slices.IndexFunc(list, func(t checkpoint.Transform) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &list[i]
}

// PreviousDestination returns n's destination in the checkpoint if it has since changed, and "" otherwise.
func (f *RestorePlan) PreviousDestination(n *model.Node) string {
	if saved := f.transform(n.Name); saved != nil && upgrade.DescriptionsDiffer(saved.Description, engine.Describe(n)) {
		return saved.Description
	}
	return ""
}
