package blocks

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// A siblingSignature distinguishes a stage's first transform (its head) from other unnamed transforms that could be
// assigned its default name.
type siblingSignature struct {
	headSignature lineage.Signature // signature of the stage's first transform
	// featuresByName maps the name of each of these transforms, including the stage's first transform, to its
	// distinguishing features. It is nil if the user named the first transform.
	featuresByName map[string][]string
}

// siblingsByStage returns the siblingSignature of each stage.
func siblingsByStage(pl *plan.Plan) map[*plan.Stage]siblingSignature {
	p := pl.Pipeline
	steps := lineage.TransformNodesOf(p, engine.Describe)
	signatures := map[*model.Node]lineage.Signature{}
	for i, n := range p.Nodes() {
		if n.Class == model.Exchange {
			signatures[n] = lineage.UpstreamSignature(steps, i)
		}
	}
	out := map[*plan.Stage]siblingSignature{}
	for _, s := range pl.Stages {
		if s.Head.Class != model.Exchange {
			continue
		}
		all := map[string]lineage.Signature{}
		for _, n := range lineage.SwappableTransforms(p, s.Head) {
			if describeWindowing(n) == describeWindowing(s.Head) {
				all[n.Name] = signatures[n]
			}
		}
		a := siblingSignature{headSignature: signatures[s.Head]}
		if len(all) > 0 {
			a.featuresByName = lineage.DistinguishingFeatures(all)
		}
		out[s] = a
	}
	return out
}

// checkStateNotSwapped returns an error if the state saved under this transform's name probably belongs to another
// transform.
func (id *logIdentity) checkStateNotSwapped(current *logIdentity) error {
	if id.Alike == nil || current.Alike == nil { // the transform has an explicit name, or an older version saved the state
		return nil
	}
	if oldCount, newCount := len(id.Alike), len(current.Alike); oldCount < newCount {
		return fmt.Errorf("there are %d unnamed transforms of this kind, and there were %d in the savepoint, so the state may belong to another one; name the new ones with model.Name", newCount, oldCount)
	}
	previous := lineage.SignatureOf(id.Alike[id.Stage])
	for name, features := range id.Alike {
		if name != id.Stage && lineage.MatchesOtherTransform(current.signature, previous, lineage.SignatureOf(features)) {
			return fmt.Errorf("the savepoint probably has the state of another transform without a name: this transform's input used to feed %s; restore the previous order of the transforms, or start without the savepoint and name them with model.Name", name)
		}
	}
	return nil
}
