package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// Inserting an unnamed sink renumbers the sinks after it. This file identifies such sinks by their destinations instead,
// and each ForEach or Print by its input and function.

// matchUnnamedSinks updates the current names of the saved sinks and their helpers; see [lineage.MatchUnnamedSinks].
func matchUnnamedSinks(now map[string]string, from *checkpoint.Manifest, p *model.Pipeline, inputs []*Input) {
	renamed := renamedManifest{Manifest: new(checkpoint.Manifest)}
	*renamed.Manifest = *from
	renamed.replaceNames(now)
	isOther := func(name string, n *model.Node) bool {
		return isOtherDestination(*findTransform(renamed.Transforms, name), n)
	}
	hasDestination := func(name string, n *model.Node) bool {
		saved := findTransform(renamed.Transforms, name)
		return saved.Kind == n.Kind && saved.Description != "" && saved.Description == engine.Describe(n)
	}
	hasInput := func(name string, n *model.Node) bool {
		saved := findTransform(renamed.Transforms, name)
		return saved.Kind == n.Kind && !isSink(n) && slices.ContainsFunc(inputs, func(in *Input) bool {
			if in.Node != n {
				return false
			}
			origins, _ := savedPathOf(renamed.Manifest, *saved, in)
			return slices.Equal(origins, in.originNames())
		})
	}
	hasFunction := func(name string, n *model.Node) bool {
		return hasInput(name, n) && hasMarks(n, findTransform(renamed.Transforms, name).Marks)
	}
	lineage.MatchUnnamedSinks(now, p, isOther, hasDestination, hasFunction, hasInput)
}

// findTwin returns an existing ForEach that a new one may have been mistaken for, or nil.
func (u *Upgrade) findTwin(in *Input) *model.Node {
	isUnnamed := func(n *model.Node) bool {
		return slices.ContainsFunc(u.plan.Pipeline.Numbered(), func(name model.Numbered) bool { return name.Name == n.Name })
	}
	if n := in.Node; !u.isNew(n) || isSink(n) || len(n.Outputs) > 0 || !isUnnamed(n) {
		return nil
	}
	for _, other := range u.Inputs {
		n, marks := other.Node, u.savedTransforms[other.Node.Name].Marks
		if n.Kind == in.Node.Kind && !u.isNew(n) && isUnnamed(n) && slices.Equal(other.originNames(), in.originNames()) && (hasMarks(in.Node, marks) || !hasMarks(n, marks)) {
			return n
		}
	}
	return nil
}

// hasMarks reports whether the saved marks of a transform include those of n's functions.
func hasMarks(n *model.Node, saved []string) bool {
	return !slices.ContainsFunc(lineage.FunctionMarks(n), func(m string) bool { return !slices.Contains(saved, m) })
}
