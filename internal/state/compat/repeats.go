package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// RepeatsOutput reports whether the plan would commit results a second time after a fallback, which may be nil.
func RepeatsOutput(pl *plan.Plan, f *checkpoint.Fallback) bool {
	return f != nil && slices.ContainsFunc(pl.Pipeline.Nodes(), func(n *model.Node) bool {
		_, isSink := n.Spec.(engine.SinkSpec)
		return isSink
	})
}
