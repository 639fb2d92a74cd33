package diagnostics

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// WarnUnnamedTransforms logs each group of unnamed stateful transforms whose state could be swapped undetected in an
// upgrade, because their upstream transforms do not distinguish them. Runners that persist state call it at startup, so
// that the user can add names before any state is saved under the default names.
func WarnUnnamedTransforms(p *model.Pipeline, log *slog.Logger) {
	steps, listed := lineage.TransformNodesOf(p, engine.Describe), map[*model.Node]bool{}
	signatureOf := func(n *model.Node) lineage.Signature {
		return lineage.UpstreamSignature(steps, slices.Index(p.Nodes(), n))
	}
	for _, n := range p.Nodes() {
		if listed[n] || !hasSwappableState(n) {
			continue
		}
		var group []string
		signature := signatureOf(n)
		for _, other := range lineage.SwappableTransforms(p, n) {
			if describeWindows(other) == describeWindows(n) && signatureOf(other).Equal(signature) {
				group, listed[other] = append(group, fmt.Sprintf("%s (%v)", other.Name, other.Site)), true
			}
		}
		if len(group) > 1 {
			log.Warn("stateful transforms need names: they are indistinguishable, so an upgrade that reorders them may exchange their state",
				"transforms", strings.Join(group, ", "),
				"to do", "give each a model.Name; to keep existing state, also pass its current name, up to the slash, to model.FormerName")
		}
	}
}

// hasSwappableState reports whether an upgrade could restore another transform's state into n undetected. A source
// with a description is safe, because a restore compares the descriptions.
func hasSwappableState(n *model.Node) bool {
	return n.Class == model.Exchange && !engine.IsRedistributionOnly(n) || n.Class == model.Source && engine.Describe(n) == ""
}

// describeWindows describes the windows of n's input. Transforms with different windows cannot swap state.
func describeWindows(n *model.Node) string {
	if len(n.Inputs) == 0 {
		return ""
	}
	return fmt.Sprint(n.Inputs[0].Windowing.Strategy.Windows)
}
