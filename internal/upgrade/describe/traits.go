package describe

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/contents"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// This file derives properties of transforms from their specs.

// UpstreamNodes returns n and all transforms that feed it, directly or indirectly, nearest first.
func UpstreamNodes(n *model.Node) []*model.Node {
	nodes := []*model.Node{n}
	for i := 0; i < len(nodes); i++ {
		for _, in := range nodes[i].Inputs {
			if !slices.Contains(nodes, in.Producer) {
				nodes = append(nodes, in.Producer)
			}
		}
	}
	return nodes
}

// HasBoundedInput reports whether all sources upstream of n, which may itself be a source, are bounded.
func HasBoundedInput(n *model.Node) bool {
	return !slices.ContainsFunc(engine.SourcesOf(n), func(src *model.Node) bool { return !src.Spec.(engine.SourceSpec).Bounded() })
}

// MayDelayOutput reports whether n may hold back the effect of an element until event time or processing time advances.
// The end of the initial load does not imply that such a transform has emitted its rows.
func MayDelayOutput(n *model.Node) bool {
	switch {
	case n.Traits.AwaitsTime:
		return true
	case n.Traits.AwaitsWindows:
		_, isImmediate := n.Inputs[0].Windowing.Strategy.Trigger.(triggers.Always)
		return !isImmediate
	case n.Traits.Replays || n.Traits.KeepsTable: // the timers of a table only remove rows
		return false
	case engine.HasSideInputs(n) && !engine.HasTimers(n): // a windowed side input is ready only at its watermark
		return slices.ContainsFunc(n.Inputs[1:], func(side *model.Collection) bool { return !IsGlobal(side) })
	}
	return engine.HasTimers(n)
}

// RetainsRows reports whether tables should keep their rows after their input has ended. They do if the job may go on
// running, and be upgraded.
func RetainsRows(p *model.Pipeline) bool {
	return slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool {
		spec, isSource := n.Spec.(engine.SourceSpec)
		return isSource && !spec.Bounded()
	})
}

// StoresTimes reports whether n is a table whose rows can have times.
func StoresTimes(n *model.Node) bool {
	return len(n.Outputs) > 0 && engine.CanReplay(n.Outputs[0]) && contents.NewZoneCheck(n.Outputs[0].Type) != nil
}

// mayStartEmpty reports whether n is the helper of an sqlio sink, which early checkpoints lack although they record all
// consumers. The helper forwards every change, so without the earlier rows it only fails to restore those rows.
func mayStartEmpty(n *model.Node) bool { return n.Traits.ForwardsChanges && feedsMirrorKey(n) }

// feedsMirrorKey reports whether a nearest consumer of n is a sink that identifies rows by a key of its own.
func feedsMirrorKey(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs[0].Consumers, func(c model.Consumer) bool {
		return hasOwnKey(c.Node) || !isConsumer(c.Node) && feedsMirrorKey(c.Node)
	})
}

// An OptionalState is the function of a keyed transform that forwards a stream, and whose output is valid even if its state
// starts empty. Such a transform is part of the paths to its consumers, so adding it leaves them with the same origins.
type OptionalState interface{ StateIsOptional() }

func hasOptionalState(n *model.Node) bool {
	_, isOptional := annotationOf[OptionalState](n)
	return isOptional
}

// exclusiveDestinationOf returns a sink's exclusive destination, or "" if it has none.
func exclusiveDestinationOf(n *model.Node) string {
	if w, ok := n.Spec.(interface{ Target() string }); ok {
		return w.Target()
	}
	return ""
}

// A GoCaller annotates a transform of SQL that can call functions of the Go program.
type GoCaller interface{ MayCallGo() }

// RejectedRows annotates the transform of SQL that unites the rejected rows of a script.
type RejectedRows interface{ CollectsRejectedRows() }

// SidedFilters annotates a transform of SQL with the value of [upgrade.Node.FiltersBySide].
type SidedFilters interface{ FiltersBySide() []string }

// A WidenedForJoin annotates the transforms of an SQL table that gains columns for a temporal join.
type WidenedForJoin interface{ UnstoredJoinColumns() []string }

func annotationOf[A any](n *model.Node) (none A, found bool) {
	for _, annotation := range n.Functions {
		if a, ok := annotation.(A); ok {
			return a, true
		}
	}
	return none, false
}
