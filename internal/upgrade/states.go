package upgrade

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file compares a job with a checkpoint. State, sources and sinks are matched by transform name, regardless of
// the rest of the graph.

// compareStates adds a change for each source, sink and state, without regard to tables.
func (u *planner) compareStates() {
	if !u.can.MovesState {
		u.compareStages()
		return
	}
	claimed := map[string]bool{} // by state name
	for _, n := range u.job.Nodes {
		switch {
		case isSource(n):
			u.compareSource(n)
		case n.IsSink:
			u.compareSink(n)
		}
		u.compareStateCells(u.evidence.Stages[n].States, claimed)
	}
	u.addUnclaimedState(claimed)
}

func (u *planner) addChange(v Verdict, kind Item, n *Node, name string, details ...*Note) {
	c := Change{Verdict: v, What: kind, Name: name, Details: details}
	if n != nil {
		c.Site = n.Site
		if oldName, ok := u.formerNames[n.Name]; ok && (v == Kept || v == Migrated) {
			c.Details = append(c.Details, note(RenamedFrom, Text(oldName)))
		}
	} else {
		c.Site = u.savedTransforms[TransformOf(name)].Site
	}
	u.Changes = append(u.Changes, c)
}

// TransformOf returns the name of the transform that owns a state.
func TransformOf(cell string) string {
	if i := strings.LastIndexByte(cell, '/'); i >= 0 {
		return cell[:i]
	}
	return cell
}

func (u *planner) compareSource(n *Node) {
	for _, s := range u.old.Sources {
		if s.Name == n.Name {
			u.addExistingConnector(Source, n, note(ResumesSplits, Amount{int64(s.Splits), "split"}))
			return
		}
	}
	u.addChange(New, Source, n, n.Name, note(ReadsFromStart))
}

func (u *planner) compareSink(n *Node) {
	if saved, ok := u.savedTransforms[n.Name]; ok && saved.Kind == n.Kind && !saved.Unopened {
		u.addExistingConnector(Sink, n)
		return
	}
	u.addChange(New, Sink, n, n.Name)
}

// replacedSinkName returns the name of another sink in the checkpoint that wrote to the destination of the sink n. It
// returns "" if there is no such sink, or if none of n's sources resumes from a saved position. The sink n would treat
// the other sink's output as a conflict.
func (u *planner) replacedSinkName(n *Node) string {
	to := n.Target
	if !n.IsSink || to == "" || u.savedTransforms[n.Name].Kind == n.Kind {
		return ""
	}
	if !slices.ContainsFunc(upstreamNodes(n), func(src *Node) bool {
		return isSource(src) && slices.ContainsFunc(u.old.Sources, func(s SavedSource) bool { return s.Name == src.Name })
	}) {
		return ""
	}
	for _, t := range u.old.Transforms {
		older := t.Target == "" && t.Description != "" && t.Description == n.Description
		if t.Name != n.Name && t.Kind == n.Kind && (t.Target == to || older) {
			return t.Name
		}
	}
	return ""
}

func (u *planner) compareStateCells(fits []StateFit, claimed map[string]bool) {
	for _, fit := range fits {
		name := TransformOf(fit.Cell)
		n := u.nodeNamed(name)
		saved, known := u.savedTransforms[name]
		if fit.Fresh && n.Class == model.Fused { // a fused transform's only state is its in-flight calls, and none were saved
			continue
		}
		if fit.Fresh {
			if known && saved.Windows != "" && !hasCompatibleWindows(saved, n) {
				continue // addUnclaimedState reports the state of the old windows
			}
			u.addChange(New, State, n, fit.Cell)
			continue
		}
		claimed[fit.Cell] = true
		state := u.stateOf(n, StageFit{States: []StateFit{fit}})
		switch reasons := state.whyRefused(); {
		case n.IsUnusedHelper && state.otherKind() == nil && state.otherWindows() == nil: // it has no rows
			u.addChange(Kept, State, n, fit.Cell)
			continue
		case reasons != nil:
			u.addChange(Refused, State, n, fit.Cell, reasons...)
		case state.migrations() != nil:
			u.addChange(Migrated, State, n, fit.Cell, state.migrations()...)
			u.Changes[len(u.Changes)-1].Lost = fit.Lost
		case len(fit.Dropped) == 0:
			u.addChange(Kept, State, n, fit.Cell)
		}
		if len(fit.Dropped) > 0 {
			u.addChange(Dropped, State, n, fit.Cell, verbatimAll(fit.Dropped)...)
		}
	}
}

// addUnclaimedState adds to the comparison the parts of the checkpoint that no transform in the pipeline restores.
func (u *planner) addUnclaimedState(claimed map[string]bool) {
	hasNode := func(name string, is func(*Node) bool) bool {
		return slices.ContainsFunc(u.job.Nodes, func(n *Node) bool { return n.Name == name && is(n) })
	}
	for _, s := range u.old.Sources {
		if !hasNode(s.Name, isSource) {
			u.addChange(Dropped, Source, nil, s.Name, note(DropsPosition))
			u.markIfDerived(s.Name)
		}
	}
	for _, cell := range u.old.States {
		if claimed[cell] {
			continue
		}
		name := TransformOf(cell)
		for _, n := range u.job.Nodes {
			if saved := u.savedTransforms[name]; n.Name == name && (saved.Kind != n.Kind || !hasCompatibleWindows(saved, n)) {
				u.addChange(Refused, State, n, cell, note(OtherKind, kindOf(saved), kindOf(n.Transform)))
				claimed[cell] = true
			}
		}
		if !claimed[cell] && !u.isOmittedKeyStage(name) {
			u.addChange(Dropped, State, nil, cell)
			u.markIfDerived(name)
		}
	}
	for _, name := range u.old.PendingSinks {
		if !hasNode(name, func(n *Node) bool { return n.IsSink }) {
			u.addChange(Dropped, Sink, nil, name, note(DropsPendingOutput))
		}
	}
	for _, n := range u.job.Nodes {
		if oldName := u.replacedSinkName(n); oldName != "" {
			u.addChange(Dropped, Sink, nil, oldName, note(DropsExistingOutput, n.ref()))
		}
	}
}

// markIfDerived marks the last change if the saved transform has declared that its state is derived from tables, or has
// only served a mirror.
func (u *planner) markIfDerived(transform string) {
	isDeclared := slices.ContainsFunc(u.savedTransforms[transform].Revisions, func(label string) bool {
		return strings.HasPrefix(label, plan.DerivedRevision)
	})
	u.Changes[len(u.Changes)-1].Derived = isDeclared || u.wasMirrorHelper(transform)
}

func kindOf(t Transform) Arg {
	if t.Windows == "" {
		return Text(t.Kind)
	}
	return note(KindInWindows, Text(t.Kind), Text(t.Windows))
}
