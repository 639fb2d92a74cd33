package upgrade

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// Inserting an unnamed sink renumbers the sinks after it. This file identifies such sinks by their destinations instead,
// and each ForEach or Print by its input and function.

// findTwin returns an existing ForEach that a new one may have been mistaken for, or nil.
func (u *planner) findTwin(in *Input) *Node {
	if n := in.Node; !u.isNew(n) || n.IsSink || len(n.Outputs) > 0 || !isUnnamed(n) {
		return nil
	}
	for _, other := range u.job.Inputs {
		n, marks := other.Node, u.savedTransforms[other.Node.Name].Marks
		if n.Kind == in.Node.Kind && !u.isNew(n) && isUnnamed(n) && slices.Equal(other.originNames(), in.originNames()) && (hasMarks(in.Node, marks) || !hasMarks(n, marks)) {
			return n
		}
	}
	return nil
}

// hasMarks reports whether the saved marks of a transform include those of n's functions.
func hasMarks(n *Node, saved []string) bool {
	return !slices.ContainsFunc(n.FunctionMarks, func(m string) bool { return !slices.Contains(saved, m) })
}

// A sinkMatcher compares a saved transform, given by its current name, with a sink of the pipeline.
type sinkMatcher func(saved string, sink *Node) bool

// matchUnnamedSinks updates a result of [lineage.CurrentNames] for the unnamed sinks of p and their helpers, because inserting
// such a sink renumbers those after it. The matchers are tried in order. A sink that matches no saved sink keeps the one
// with its name, unless another sink matches that one, or isOther holds for the two.
func matchUnnamedSinks(now map[string]string, p *Job, isOther sinkMatcher, matchers ...sinkMatcher) {
	saved := sortedValues(now)
	unnamed := slices.DeleteFunc(slices.Clone(p.Nodes), func(n *Node) bool {
		return n.Class != model.Fused || len(n.Outputs) > 0 || !isUnnamed(n) ||
			slices.ContainsFunc(p.Renamings, func(r model.Renaming) bool { return r.Name == n.Name })
	})
	slices.SortStableFunc(saved, func(a, b string) int { return len(a) - len(b) }) // Write#2 precedes Write#10
	moved := map[string]string{}                                                   // current name by saved name
	for _, matches := range matchers {
		for _, inPlace := range []bool{true, false} { // of several equal sinks, each keeps its name
			unnamed = slices.DeleteFunc(unnamed, func(n *Node) bool {
				base := n.generatedBase()
				i := slices.IndexFunc(saved, func(name string) bool {
					number, isNumbered := strings.CutPrefix(name, base)
					return (name == n.Name) == inPlace && moved[name] == "" && isNumbered && numberSuffixPattern.MatchString(number) && matches(name, n)
				})
				if i >= 0 {
					moved[saved[i]] = n.Name
				}
				return i >= 0
			})
		}
	}
	taken := sortedValues(moved)
	for _, name := range saved {
		isReplaced := slices.ContainsFunc(unnamed, func(n *Node) bool { return n.Name == name && isOther(name, n) })
		if moved[name] == "" && (isReplaced || slices.Contains(taken, name)) {
			moved[name] = name + lineage.DisplacedSuffix
		}
	}
	for oldName, name := range now {
		sink, helper, isHelper := strings.Cut(name, lineage.HelperSuffix)
		if to, ok := moved[sink]; ok && isHelper {
			now[oldName] = to + lineage.HelperSuffix + helper
		} else if ok {
			now[oldName] = to
		}
	}
}

func sortedValues(m map[string]string) (values []string) {
	for _, value := range m {
		values = append(values, value)
	}
	slices.Sort(values)
	return values
}

func isUnnamed(n *Node) bool { return n.generatedBase() != "" }

// generatedBase returns the name of n without its number, or "" if the user chose the name.
func (n *Node) generatedBase() string {
	for _, g := range n.Generated {
		if g.Part == "" {
			return g.Base
		}
	}
	return ""
}

// matchSinks matches the unnamed sinks with those of the old job.
func matchSinks(now map[string]string, old *Stored, job *Job) {
	old = old.WithNames(now)
	isOther := func(name string, n *Node) bool { return isOtherDestination(*findTransform(old.Transforms, name), n) }
	hasDestination := func(name string, n *Node) bool {
		saved := findTransform(old.Transforms, name)
		return !DescriptionsDiffer(saved.Kind, n.Kind) && saved.Description != "" && saved.Description == n.Description
	}
	hasInput := func(name string, n *Node) bool {
		saved := findTransform(old.Transforms, name)
		return !DescriptionsDiffer(saved.Kind, n.Kind) && !n.IsSink && slices.ContainsFunc(job.Inputs, func(in *Input) bool {
			return in.Node == n && old.hadOriginsOf(*saved, in)
		})
	}
	hasFunction := func(name string, n *Node) bool {
		return hasInput(name, n) && hasMarks(n, findTransform(old.Transforms, name).Marks)
	}
	matchUnnamedSinks(now, job, isOther, hasDestination, hasFunction, hasInput)
}

// matchRenamedConsumers follows the sinks and calls that have only changed their names, for a runner that stores nothing under
// those names.
func matchRenamedConsumers(now map[string]string, old *Stored, job *Job) {
	current := job.Transforms()
	for _, in := range job.Inputs {
		n := in.Node
		if hasStage(n) || slices.Contains(sortedValues(now), n.Name) {
			continue
		}
		renamed := old.WithNames(now)
		i := slices.IndexFunc(renamed.Transforms, func(t Transform) bool {
			return t.Kind == n.Kind && t.Description == n.Description && findTransform(current, t.Name) == nil && renamed.hadOriginsOf(t, in)
		})
		if i >= 0 {
			now[old.Transforms[i].Name] = n.Name
		}
	}
}
