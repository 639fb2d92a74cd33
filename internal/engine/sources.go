package engine

import (
	"fmt"

	"github.com/millrace/millrace/model"
)

// SourcesOf returns the sources upstream of n.
func SourcesOf(n *model.Node) (sources []*model.Node) {
	seen := map[*model.Node]bool{}
	var visit func(*model.Node)
	visit = func(n *model.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		if _, ok := n.Spec.(SourceSpec); ok {
			sources = append(sources, n)
		}
		for _, in := range n.Inputs {
			visit(in.Producer)
		}
	}
	visit(n)
	return sources
}

// ExplainNonReplayableSource returns a message that names a source that cannot be replayed from a checkpoint and the reason, or ""
// if all are replayable.
func ExplainNonReplayableSource(sources []*model.Node) (reason string) {
	for _, n := range sources {
		if cause := NotReplayableReason(n.Spec.(SourceSpec)); cause != "" {
			reason = fmt.Sprintf("%s cannot be read again from a checkpoint: %s", n.Name, cause)
		}
	}
	return reason
}
