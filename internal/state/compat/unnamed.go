package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// Unnamed transforms are numbered: Count, Count#2 and so on. Adding, removing or reordering one renumbers the
// others, which would then restore each other's state. This file detects when that may have happened.

// numberSuffixPattern matches the suffix of a numbered transform's name.
var numberSuffixPattern = regexp.MustCompile(`^(#[0-9]+)?$`)

// ambiguityReason explains why the state checkpointed under n's name may belong to another unnamed transform. It
// returns "" if the number of unnamed transforms that could have saved the state is unchanged, and no other
// checkpointed transform matches n better.
func (m *planComparison) ambiguityReason(n *model.Node) string {
	for _, u := range m.plan.Pipeline.Numbered() {
		part, ok := m.plan.Pipeline.PartOf(u, n.Name)
		if !ok {
			continue
		}
		now, before := m.swapCandidatesInNewPlan(n, u, part), m.swapCandidatesInCheckpoint(n, u, part)
		if len(now) == len(before) {
			if saved, ok := m.matchByUpstream(n, u, part); ok {
				return fmt.Sprintf("the state probably belongs to another unnamed transform of this kind: this one's inputs used to feed the one at %s, which was called %s; name each with model.Name, and give this one model.FormerName(%q)",
					saved.Site, strings.TrimSuffix(saved.Name, part), lastNameComponent(strings.TrimSuffix(saved.Name, part)))
			}
			if saved, ok := m.matchByDownstream(n, u, part); ok {
				name := strings.TrimSuffix(saved.Name, part)
				return fmt.Sprintf("the state probably belongs to another unnamed transform of this kind: this one feeds the transforms that %s (%s) fed; name each with model.Name, and give this one model.FormerName(%q), or model.FormerName(%q) if only their consumers were exchanged",
					name, saved.Site, lastNameComponent(name), lastNameComponent(u.Name))
			}
			continue
		}
		return fmt.Sprintf("there are %d unnamed transforms of this kind (%s), and there were %d (%s), so the state may belong to another one; name each with model.Name, and give model.FormerName(%q) to the one that should restore this state",
			len(now), strings.Join(now, ", "), len(before), strings.Join(before, ", "), lastNameComponent(u.Name))
	}
	return ""
}

// swapCandidatesInNewPlan returns the source locations of the transforms that could have saved the state under n's
// name. Such a transform has the same automatic name as u, apart from the number. The transform n is u or belongs to u,
// and the last argument is the remainder of n's name after u.Name.
func (m *planComparison) swapCandidatesInNewPlan(n *model.Node, u model.Numbered, part string) (sites []string) {
	for _, other := range m.plan.Pipeline.Numbered() {
		if other.Base != u.Base {
			continue
		}
		for _, o := range m.plan.Pipeline.Nodes() {
			if o.Name == other.Name+part && o.Kind == n.Kind && describeWindows(o) == describeWindows(n) {
				sites = append(sites, o.Site.String())
			}
		}
	}
	return sites
}

// swapCandidatesInCheckpoint is swapCandidatesInNewPlan for the pipeline that took the checkpoint.
func (m *planComparison) swapCandidatesInCheckpoint(n *model.Node, u model.Numbered, part string) (sites []string) {
	for _, t := range m.inspection.Manifest.Transforms {
		if couldHaveSavedState(t, n, u, part) {
			sites = append(sites, t.Site)
		}
	}
	return sites
}

// couldHaveSavedState reports whether the checkpointed transform t could have saved n's state. It must have n's kind,
// compatible windows, and n's name apart from the automatic number of u.
func couldHaveSavedState(t checkpoint.Transform, n *model.Node, u model.Numbered, part string) bool {
	name, is := strings.CutSuffix(t.Name, part)
	rest, numbered := strings.CutPrefix(name, u.Base)
	return is && numbered && numberSuffixPattern.MatchString(rest) && t.Kind == n.Kind && hasCompatibleWindows(t, n)
}

// matchByUpstream looks for a checkpointed transform that had a different name than n, but whose upstream graph
// ([lineage.Signature]) matches that of n.
func (m *planComparison) matchByUpstream(n *model.Node, u model.Numbered, part string) (saved checkpoint.Transform, ok bool) {
	all := m.inspection.Manifest.Transforms
	steps := make([]lineage.TransformNode, len(all))
	sameNameIndex := -1
	for i, t := range all {
		steps[i] = lineage.TransformNode{Marks: t.Marks, Inputs: t.Inputs}
		if t.Name == n.Name {
			sameNameIndex = i
		}
	}
	if sameNameIndex < 0 || len(all[sameNameIndex].Marks) == 0 { // saved by an older version, without identifying features
		return saved, false
	}
	p := m.plan.Pipeline
	now, before := lineage.UpstreamSignature(lineage.TransformNodesOf(p, engine.Describe), slices.Index(p.Nodes(), n)), lineage.UpstreamSignature(steps, sameNameIndex)
	for i, t := range all {
		if i != sameNameIndex && couldHaveSavedState(t, n, u, part) && lineage.MatchesOtherTransform(now, before, lineage.UpstreamSignature(steps, i)) {
			return t, true
		}
	}
	return saved, false
}

// matchByDownstream is like matchByUpstream, but compares the downstream transforms and sinks. It is for transforms
// whose upstream graphs cannot be distinguished, such as those fed by closures of the same function.
func (m *planComparison) matchByDownstream(n *model.Node, u model.Numbered, part string) (saved checkpoint.Transform, ok bool) {
	all, p := m.inspection.Manifest.Transforms, m.plan.Pipeline
	sameNameIndex := slices.IndexFunc(all, func(t checkpoint.Transform) bool { return t.Name == n.Name })
	if sameNameIndex < 0 || len(all[sameNameIndex].Marks) == 0 {
		return saved, false
	}
	before := transformNodesWithSinks(all)
	for i, t := range all {
		if i == sameNameIndex || !couldHaveSavedState(t, n, u, part) || !lineage.UpstreamSignature(before, i).Equal(lineage.UpstreamSignature(before, sameNameIndex)) {
			continue
		}
		now := lineage.DownstreamSignature(transformNodesWithSinks(transformsOf(p)), slices.Index(p.Nodes(), n))
		if lineage.MatchesOtherTransform(now, lineage.DownstreamSignature(before, sameNameIndex), lineage.DownstreamSignature(before, i)) {
			return t, true
		}
	}
	return saved, false
}

// transformNodesWithSinks returns the lineage graph of a checkpoint's transforms, with each sink's destination as an additional
// identifying feature.
func transformNodesWithSinks(all []checkpoint.Transform) []lineage.TransformNode {
	steps := make([]lineage.TransformNode, len(all))
	for i, t := range all {
		steps[i] = lineage.TransformNode{Marks: append(slices.Clip(t.Marks), "at "+t.Description), Inputs: t.Inputs}
	}
	return steps
}

func lastNameComponent(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }
