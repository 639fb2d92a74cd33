// Package compat connects checkpoints to package upgrade. It reads a manifest into a description, gathers the evidence
// that needs no state, and determines where each stage resumes.
//
// It modifies neither the plan nor the manifest. Runners call it before changing any state.
// Invariant: the same pipeline and manifest give the same result on every machine and runner.
package compat

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// Options lists the changes that the user allows.
type Options struct {
	// These are the fields of [upgrade.Capabilities].
	AllowChangedIO, ForbidRebuild, NoPrecautions, EmitPartial bool
	Rebuild, AllowPartial                                     []string

	// NoReplay is set if Kafka workers restore the checkpoint, and so its tables are not replayed.
	NoReplay bool
	// Program identifies the executable and its arguments, like the field of the manifest.
	Program string
	// Application is set during millrace upgrade, whose advice must suit the Kafka runner.
	Application Application
}

func (o Options) capabilities() upgrade.Capabilities {
	return upgrade.Capabilities{
		MovesState: true, Rebuilds: !o.NoReplay, ForApplication: o.Application.Name != "",
		AllowChangedIO: o.AllowChangedIO, Rebuild: o.Rebuild, AllowPartial: o.AllowPartial,
		ForbidRebuild: o.ForbidRebuild, NoPrecautions: o.NoPrecautions, EmitPartial: o.EmitPartial,
	}
}

// An Upgrade describes how a pipeline resumes from a checkpoint that another version of it may have taken.
type Upgrade struct {
	// Decision is the latest decision. Diff and Unverified are its wording.
	Decision   upgrade.Decision
	Diff       *runners.PlanDiff
	Unverified []runners.UnverifiedReport
	// Inputs holds the inputs of all consumers, in topological order.
	Inputs []*describe.Input
	// These are the inputs that the fields of Decision with the same names describe.
	Rebuilt, Corrected, Adopted, Seeded, Suspects []*describe.Input

	plan     *plan.Plan
	manifest *checkpoint.Manifest

	// These are the arguments of [upgrade.Decide].
	old      *upgrade.Stored
	job      *upgrade.Job
	evidence upgrade.Evidence
	can      upgrade.Capabilities
}

// Compare reports which state of the inspected checkpoint pl would keep, migrate, rebuild, drop or reject. It reads no
// state, so it does not detect changed functions until the caller passes a replay to [Upgrade.Classify].
func Compare(pl *plan.Plan, in checkpoint.Inspection, o Options) (*Upgrade, error) {
	u := newUpgrade(pl, o)
	if from := in.Manifest; from != nil {
		u.evidence.Matching = upgrade.Match(readManifest(from, in.SinksCommitted), u.job, u.can)
		u.manifest = withCurrentNames(from, u.evidence.Matching.Names)
		discardWaitingEvents(u.manifest, u.evidence.Matching.InheritsVersions)
		u.old = readManifest(u.manifest, in.SinksCommitted)
		u.Diff = &runners.PlanDiff{Checkpoint: from.ID, Savepoint: from.Savepoint, Created: from.Created, Finished: from.Finished}
	}
	u.Diff.App = o.Application.Name
	if err := u.gatherEvidence(); err != nil {
		return nil, err
	}
	u.decide()
	return u, nil
}

// NoUpgrade returns the Upgrade for starting pl without a checkpoint.
func NoUpgrade(pl *plan.Plan) *Upgrade {
	u := newUpgrade(pl, Options{})
	u.decide()
	return u
}

func newUpgrade(pl *plan.Plan, o Options) *Upgrade {
	u := &Upgrade{Diff: new(runners.PlanDiff), plan: pl, manifest: new(checkpoint.Manifest), old: new(upgrade.Stored), can: o.capabilities()}
	u.job, u.Inputs = describe.Pipeline(pl.Pipeline)
	u.job.Program = o.Program
	u.evidence.IsOldProgram = o.Application.IsOldProgram
	return u
}

// decide replaces the decision with that for the current evidence.
func (u *Upgrade) decide() {
	d := upgrade.Decide(u.old, u.job, u.evidence, u.can)
	u.Decision = d
	u.Rebuilt = u.inputs(d.Rebuilt)
	u.Corrected = u.inputs(d.Corrected)
	u.Adopted = u.inputs(d.Adopted)
	u.Seeded = u.inputs(d.Seeded)
	u.Suspects = u.inputs(d.Suspects)

	SetChanges(u.Diff, d)
	u.Unverified = nil
	for _, w := range d.Unverified {
		u.Unverified = append(u.Unverified, runners.UnverifiedReport{Name: explain.Ref(w.Consumer), Text: explain.Note(w.Note)})
	}
}

func (u *Upgrade) inputs(described []*upgrade.Input) []*describe.Input {
	return lists.Map(described, func(in *upgrade.Input) *describe.Input { return u.Inputs[in.ID] })
}

// RefuseChangedRows returns the error for an input whose rows a rebuild has changed; see [upgrade.Work.MustKeepRows].
func (u *Upgrade) RefuseChangedRows(in *describe.Input) error {
	evidence := u.evidence
	evidence.ChangedByRebuild = u.job.Inputs[in.ID]
	diff := *u.Diff
	diff.Changes = nil
	SetChanges(&diff, upgrade.Decide(u.old, u.job, evidence, u.can))
	return diff.Err(true)
}

// Nodes returns the transforms that the nodes of a decision describe.
func (u *Upgrade) Nodes(described []*upgrade.Node) []*model.Node {
	return lists.Map(described, func(n *upgrade.Node) *model.Node { return u.plan.Pipeline.Nodes()[n.ID] })
}

// Work returns the decision about an input.
func (u *Upgrade) Work(in *describe.Input) upgrade.Work { return u.Decision.Work[in.ID] }

// Verifiable returns the inputs whose digests a replay of the checkpoint can compute, and the tables to replay. It also
// reports whether the upgrade needs those digests whatever the code does, because the graph has changed.
func (u *Upgrade) Verifiable() (inputs []*describe.Input, tables []*model.Node, required bool) {
	return u.inputs(u.Decision.Verifiable), u.Nodes(u.Decision.TablesToReplay), u.Decision.NeedsReplay
}

// Manifest returns the checkpoint's manifest, with the pipeline's current names.
func (u *Upgrade) Manifest() *checkpoint.Manifest { return u.manifest }
