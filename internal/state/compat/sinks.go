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
		marks := findTransform(renamed.Transforms, name).Marks
		return hasInput(name, n) && !slices.ContainsFunc(lineage.FunctionMarks(n), func(m string) bool { return !slices.Contains(marks, m) })
	}
	lineage.MatchUnnamedSinks(now, p, isOther, hasDestination, hasFunction, hasInput)
}
