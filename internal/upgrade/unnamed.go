package upgrade

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/lists"
)

// Unnamed transforms are numbered: Count, Count#2 and so on. Adding, removing or reordering one renumbers the
// others, which would then restore each other's state. This file detects when that may have happened.

// numberSuffixPattern matches the suffix of a numbered transform's name.
var numberSuffixPattern = regexp.MustCompile(`^(#[0-9]+)?$`)

// ambiguityReason explains why the state checkpointed under n's name may belong to another unnamed transform. It
// returns nil if the number of unnamed transforms that could have saved the state is unchanged, and no other
// checkpointed transform matches n better.
func (u *planner) ambiguityReason(n *Node) *Note {
	for _, g := range n.Generated {
		now, before := u.swapCandidatesInNewPlan(n, g), u.swapCandidatesInCheckpoint(n, g)
		if len(now) == len(before) {
			if saved, ok := u.matchByUpstream(n, g); ok {
				return note(SwappedInputs, Text(saved.Site), Text(strings.TrimSuffix(saved.Name, g.Part)), Text(lastNameComponent(strings.TrimSuffix(saved.Name, g.Part))))
			}
			if saved, ok := u.matchByDownstream(n, g); ok {
				name := strings.TrimSuffix(saved.Name, g.Part)
				return note(SwappedConsumers, Text(name), Text(saved.Site), Text(lastNameComponent(name)), Text(lastNameComponent(g.Name)))
			}
			continue
		}
		return note(OtherNumberOfUnnamed, Count(len(now)), Text(strings.Join(now, ", ")), Count(len(before)), Text(strings.Join(before, ", ")), Text(lastNameComponent(g.Name)))
	}
	return nil
}

// swapCandidatesInNewPlan returns the source locations of the transforms that could have saved the state under n's
// name. Such a transform has the same automatic name as g, apart from the number. The transform n is g or belongs to g.
func (u *planner) swapCandidatesInNewPlan(n *Node, g GeneratedName) (sites []string) {
	for _, o := range u.job.Nodes {
		for _, other := range o.Generated {
			if other.Base == g.Base && other.Part == g.Part && o.Kind == n.Kind && o.Windows == n.Windows {
				sites = append(sites, o.Site)
			}
		}
	}
	return sites
}

// swapCandidatesInCheckpoint is swapCandidatesInNewPlan for the pipeline that took the checkpoint.
func (u *planner) swapCandidatesInCheckpoint(n *Node, g GeneratedName) (sites []string) {
	for _, t := range u.old.Transforms {
		if couldHaveSavedState(t, n, g) {
			sites = append(sites, t.Site)
		}
	}
	return sites
}

// couldHaveSavedState reports whether the checkpointed transform t could have saved n's state. It must have n's kind,
// compatible windows, and n's name apart from the automatic number of g.
func couldHaveSavedState(t Transform, n *Node, g GeneratedName) bool {
	name, is := strings.CutSuffix(t.Name, g.Part)
	rest, numbered := strings.CutPrefix(name, g.Base)
	return is && numbered && numberSuffixPattern.MatchString(rest) && t.Kind == n.Kind && hasCompatibleWindows(t, n)
}

// matchByUpstream looks for a checkpointed transform that had a different name than n, but whose upstream graph
// ([lineage.Signature]) matches that of n.
func (u *planner) matchByUpstream(n *Node, g GeneratedName) (saved Transform, ok bool) {
	all := u.old.Transforms
	steps := lineageOf(all)
	sameNameIndex := -1
	for i, t := range all {
		if t.Name == n.Name {
			sameNameIndex = i
		}
	}
	if sameNameIndex < 0 || len(all[sameNameIndex].Marks) == 0 { // saved by an older version, without identifying features
		return saved, false
	}
	now := lineage.UpstreamSignature(lineageOf(u.current), n.ID)
	before := lineage.UpstreamSignature(steps, sameNameIndex)
	for i, t := range all {
		if i != sameNameIndex && couldHaveSavedState(t, n, g) && lineage.MatchesOtherTransform(now, before, lineage.UpstreamSignature(steps, i)) {
			return t, true
		}
	}
	return saved, false
}

// matchByDownstream is like matchByUpstream, but compares the downstream transforms and sinks. It is for transforms
// whose upstream graphs cannot be distinguished, such as those fed by closures of the same function.
func (u *planner) matchByDownstream(n *Node, g GeneratedName) (saved Transform, ok bool) {
	all := u.old.Transforms
	sameNameIndex := slices.IndexFunc(all, func(t Transform) bool { return t.Name == n.Name })
	if sameNameIndex < 0 || len(all[sameNameIndex].Marks) == 0 {
		return saved, false
	}
	before := transformNodesWithSinks(all)
	for i, t := range all {
		if i == sameNameIndex || !couldHaveSavedState(t, n, g) || !lineage.UpstreamSignature(before, i).Equal(lineage.UpstreamSignature(before, sameNameIndex)) {
			continue
		}
		now := lineage.DownstreamSignature(transformNodesWithSinks(u.current), n.ID)
		if lineage.MatchesOtherTransform(now, lineage.DownstreamSignature(before, sameNameIndex), lineage.DownstreamSignature(before, i)) {
			return t, true
		}
	}
	return saved, false
}

// transformNodesWithSinks returns the lineage graph of a checkpoint's transforms, with each sink's destination as an additional
// identifying feature.
func transformNodesWithSinks(all []Transform) []lineage.TransformNode {
	steps := make([]lineage.TransformNode, len(all))
	for i, t := range all {
		steps[i] = lineage.TransformNode{Marks: append(slices.Clip(t.Marks), "at "+t.Description), Inputs: t.From}
	}
	return steps
}

func lastNameComponent(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }

func lineageOf(all []Transform) []lineage.TransformNode {
	return lists.Map(all, func(t Transform) lineage.TransformNode { return lineage.TransformNode{Marks: t.Marks, Inputs: t.From} })
}

// whySwapped is like ambiguityReason, for a record that has [Transform.Alike] in place of the graph.
func whySwapped(saved Transform, n *Node) *Note {
	if saved.Alike == nil || n.Alike == nil { // the transform has an explicit name, or an older version saved the state
		return nil
	}
	if len(saved.Alike) < len(n.Alike) {
		return note(SavepointHasFewerUnnamed, Count(len(n.Alike)), Count(len(saved.Alike)))
	}
	previous := lineage.SignatureOf(saved.Alike[saved.Name])
	for _, name := range sortedKeys(saved.Alike) {
		if name != saved.Name && lineage.MatchesOtherTransform(n.Signature, previous, lineage.SignatureOf(saved.Alike[name])) {
			return note(SavepointHasSwappedState, Text(name))
		}
	}
	return nil
}
