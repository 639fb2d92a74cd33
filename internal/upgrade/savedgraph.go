package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
)

// This file compares the inputs of a consumer with the graph in the checkpoint. The graph is the only evidence of a
// change if the checkpoint has no digests, or if a replay is impossible.

// hasSameGraph reports whether a pipeline has the transforms of a checkpoint, with the same functions and windows.
func hasSameGraph(p *Job, from *Stored) bool {
	return slices.EqualFunc(p.Transforms(), from.Transforms, func(a, b Transform) bool {
		sameNode := a.Name == b.Name && a.Kind == b.Kind && slices.Equal(a.From, b.From)
		sameCode := slices.Equal(a.Marks, b.Marks) && slices.Equal(a.Revisions, b.Revisions) && a.Logic == b.Logic
		return sameNode && sameCode && a.Windows == b.Windows && a.Trigger == b.Trigger
	})
}

// savedPathOf returns the names of the nearest sources and consumers that were upstream of an input in the checkpoint, and
// the transforms in between. The argument t is the saved consumer. The first result is nil if the checkpoint
// does not record the input.
func savedPathOf(from *Stored, t Transform, in *Input) (origins []string, between []Transform) {
	seen := map[int]bool{}
	var visit func(i int)
	visit = func(i int) {
		if i < 0 || i >= len(from.Transforms) || seen[i] {
			return
		}
		seen[i] = true
		up := from.Transforms[i]
		if isReplacedSeed(up) { // the query has the same inputs as before
			return
		}
		if in.isInKeyStage(up.Name) && len(up.From) == 1 {
			visit(up.From[0])
			return
		}
		hasState := len(up.From) == 0 || up.HasState
		onPath := slices.ContainsFunc(in.Edges[1:], func(e Consumer) bool { return e.Node.Name == up.Name })
		if hasState && !onPath || slices.Contains(in.originNames(), up.Name) {
			origins = append(origins, up.Name)
			return
		}
		between = append(between, up)
		for _, i := range up.From {
			visit(i)
		}
	}
	if in.Port < len(t.From) {
		visit(t.From[in.Port])
	}
	return SortedSet(origins), between
}

// hadOriginsOf reports whether a saved transform had the origins of an input, at the same port.
func (s *Stored) hadOriginsOf(t Transform, in *Input) bool {
	origins, _ := savedPathOf(s, t, in)
	return slices.Equal(origins, in.originNames())
}

// SortedSet sorts names in place, and returns them without duplicates.
func SortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// originNames returns the sorted names of the transforms that produce the input's origins.
func (in *Input) originNames() (names []string) {
	for _, c := range in.Origins {
		names = append(names, c.Producer.Name)
	}
	return SortedSet(names)
}

// isRewired reports whether an input came from other sources or stateful transforms in the old job. An additional origin
// does not count if it has no rows yet.
func (u *planner) isRewired(in *Input) bool {
	before, now := u.originsOf(in)
	now = slices.DeleteFunc(slices.Clone(now), func(name string) bool { return !u.hasRows(u.nodeNamed(name).Outputs[0]) })
	return before != nil && !slices.Equal(before, now)
}

// originsOf returns the sorted names of an input's origins in both jobs. The former are nil if they are unknown.
func (u *planner) originsOf(in *Input) (before, now []string) {
	before, _ = savedPathOf(u.old, u.savedTransforms[in.Node.Name], in)
	return before, in.originNames()
}

// hasOtherPath reports whether other kinds of stateless transforms fed an input in the checkpoint.
func (u *planner) hasOtherPath(in *Input) bool {
	origins, between := savedPathOf(u.old, u.savedTransforms[in.Node.Name], in)
	var before, now []string
	for _, t := range between {
		before = append(before, t.Kind)
	}
	for _, edge := range in.edgesOutsideKeyStage() {
		now = append(now, edge.Node.Kind)
	}
	return origins != nil && !slices.Equal(SortedSet(before), SortedSet(now))
}

// hasOtherLogic reports whether the SQL on the way to an input has changed. It is true if the checkpoint has no record.
func (u *planner) hasOtherLogic(in *Input) bool {
	_, between := savedPathOf(u.old, u.savedTransforms[in.Node.Name], in)
	var before, now []string
	for _, t := range between {
		before = append(before, t.Kind+t.Logic)
	}
	for _, edge := range in.edgesOutsideKeyStage() {
		now = append(now, edge.Node.Kind+edge.Node.Logic)
	}
	return !slices.Equal(SortedSet(before), SortedSet(now))
}

// hasOtherCombiner reports whether the type of n's combiner differs from that in the checkpoint.
func (u *planner) hasOtherCombiner(n *Node) bool {
	before := lineage.Objects(u.savedTransforms[n.Name].Marks)
	return len(before) > 0 && !slices.Equal(before, lineage.Objects(n.FunctionMarks))
}

// alignTaps returns the saved record of each tap, or a zero record, followed by the records of the taps that are gone. A
// tap whose tables have changed takes the first record that no other tap matches.
func alignTaps(taps []*Tap, saved []SavedTap) []SavedTap {
	aligned, left := make([]SavedTap, len(taps)), slices.Clone(saved)
	for _, byName := range []bool{true, false} {
		for i, tap := range taps {
			j := slices.IndexFunc(left, func(t SavedTap) bool { return !byName || t.From == tap.From })
			if aligned[i].Schema == "" && j >= 0 {
				aligned[i] = left[j]
				left = slices.Delete(left, j, j+1)
			}
		}
	}
	return append(aligned, left...)
}

// hasEvolvedSchema reports whether the type of an input's rows has changed in a way that stored rows can follow.
func (s subject) hasEvolvedSchema() (evolved bool) {
	for i, tap := range s.in.Taps {
		fit := s.evidence.Rows[StoredRows{tap, s.saved.Taps[i].Schema}]
		if fit.Failure != "" {
			return false
		}
		evolved = evolved || fit.HasEvolved
	}
	return evolved
}
