package blocks

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file lets a runner check the compatibility of two pipeline versions before it reads any state log.

// A Compatibility is the result of checking a stage's compatibility with its saved state.
type Compatibility struct {
	// Identity is the encoded logIdentity (transform, windowing and schemas) that describes the state after this pipeline
	// has restored it.
	Identity []byte
	Fit      upgrade.StageFit
}

// CheckCompatibility compares the types of a stage with those of its saved state. savedIdentity is the Identity that this
// method returned for the earlier pipeline version, or nil.
func (j *Job) CheckCompatibility(stage int, savedIdentity []byte) (f Compatibility, err error) {
	var previous *logIdentity
	if savedIdentity != nil {
		if previous, err = decodeIdentity(savedIdentity); err != nil {
			return f, err
		}
	}
	t, now, err := j.newRestorableTask(context.Background(), j.Plan.Stages[stage], 0, previous, nil)
	if err != nil {
		return f, err
	}
	f.Identity = now.encode()
	f.Fit.States = describe.States(t.store.Upgrades())
	if previous != nil {
		f.Fit.Undeclared = previous.cellsMissingFrom(now)
	}
	return f, t.Close()
}

// InputCoders returns the coder of each input of a stage. A source has none.
func (j *Job) InputCoders(stage int) (list []engine.BatchCoder) {
	if n := j.Plan.Stages[stage].Head; n.Class == model.Exchange {
		for i := range n.Inputs {
			list = append(list, j.ports[portKey{n, i}].coder)
		}
	}
	return list
}

// ReadIdentity returns the description of a stage's first transform, given its [Compatibility.Identity].
func ReadIdentity(savedIdentity []byte) (upgrade.Transform, error) {
	identity, err := decodeIdentity(savedIdentity)
	if err != nil {
		return upgrade.Transform{}, err
	}
	t := upgrade.Transform{Name: identity.Stage, Kind: identity.Kind, Windows: identity.Windows, Alike: identity.Alike}
	_, t.HasSideInputs = identity.Cells[identity.Stage+"/"+engine.SideInputState(1)]
	return t, nil
}

// Describe returns the description of the job, with the features by which logs tell unnamed transforms apart.
func (j *Job) Describe() *upgrade.Job {
	job, _ := describe.Pipeline(j.Plan.Pipeline)
	for s, siblings := range j.siblingSignatures {
		head := job.Nodes[s.Head.ID]
		head.Alike = siblings.featuresByName
		head.Signature = siblings.headSignature
	}
	for _, in := range job.Inputs {
		if in.HoldsVersions {
			in.VersionTable = j.tableOfVersions(job, in)
		}
	}
	return job
}

// tableOfVersions returns the table that stores the latest versions for an input of a temporal join, or nil.
func (j *Job) tableOfVersions(job *upgrade.Job, in *upgrade.Input) *upgrade.Node {
	// The annotation of such a table refers to a collection of the declared pipeline.
	declared := j.Declared.Nodes()
	join := declared[slices.IndexFunc(declared, func(n *model.Node) bool { return n.Name == in.Node.Name })]
	table, _ := plan.TableOfVersions(j.Declared, join.Inputs[in.Port])
	if table == nil {
		return nil
	}
	return job.Nodes[slices.IndexFunc(job.Nodes, func(n *upgrade.Node) bool { return n.Name == table.Name })]
}
