package blocks

import (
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
