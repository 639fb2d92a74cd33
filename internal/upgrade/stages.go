package upgrade

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file is like states.go, for state that stays in the log of its stage. The plan diff then has one change per stage.

// compareStages adds a change for each stage about which there is evidence.
func (u *planner) compareStages() {
	for _, n := range u.job.Nodes {
		fit, isKnown := u.evidence.Stages[n]
		if !isKnown {
			continue
		}
		c := u.appendChange(New, State, n)
		if state := u.stateOf(n, fit); state.saved.HasStage {
			state.describeStage(c)
		}
		if isSource(n) {
			c.What = Source
			u.compareLocation(c, n)
		}
		if former, ok := u.formerNames[n.Name]; ok {
			c.Details = append(c.Details, note(RenamedFrom, Text(former)))
		}
	}
	if !u.can.ChecksConnectors {
		u.compareSinkLocations()
		u.refuseMisroutedSinks()
	}
	u.dropRemovedStages()
}

func (s savedState) describeStage(c *Change) {
	// A state that is converted to another one is undeclared, but has a fit.
	dropped := slices.DeleteFunc(slices.Clone(s.fit.Undeclared), func(cell string) bool {
		return slices.ContainsFunc(s.fit.States, func(fit StateFit) bool { return fit.Cell == cell })
	})
	for _, state := range s.fit.States {
		dropped = append(dropped, state.Dropped...)
		c.Lost = append(c.Lost, state.Lost...)
	}

	switch reasons := s.whyRefused(); {
	case reasons != nil:
		c.Verdict = Refused
		c.Details = reasons
		c.Remedy = s.stageRemedy()
	case len(dropped) > 0:
		c.Verdict = Dropped
		c.Details = verbatimAll(dropped)
	case s.migrations() != nil:
		c.Verdict = Migrated
		c.Details = s.migrations()
	default:
		c.Verdict = Kept
	}
}

// stageRemedy returns the advice for a refused stage, or nil for that of the plan diff. It omits -allow-partial, which cannot
// make state readable.
func (s savedState) stageRemedy() *Note {
	switch {
	case s.can.ForSavepoint && s.ambiguousOwner() == nil: // that reason has its own advice
		return note(UndoAdvice, s.rereadAdvice())
	case s.misplacedPart() != nil:
		return note(UpgradePartsAdvice)
	}
	return nil
}

func (u *planner) dropRemovedStages() {
	for _, t := range u.old.Transforms {
		if n := u.nodeNamed(t.Name); t.HasStage && (n == nil || !hasStage(n)) {
			u.Changes = append(u.Changes, Change{Verdict: Dropped, What: State, Name: t.Name})
		}
	}
}

func hasStage(n *Node) bool { return n.Class != model.Fused }

// appendChange adds a change. The result is valid until the next one is added.
func (u *planner) appendChange(v Verdict, what Item, n *Node) *Change {
	u.Changes = append(u.Changes, Change{Verdict: v, What: what, Name: n.Name, Site: n.Site})
	return &u.Changes[len(u.Changes)-1]
}

// changeOf returns the change that concerns a consumer. It adds one if there is none.
func (u *planner) changeOf(n *Node) *Change {
	if i := slices.IndexFunc(u.Changes, func(c Change) bool { return c.Name == n.Name }); i >= 0 {
		return &u.Changes[i]
	}
	what := Sink
	if hasStage(n) {
		what = State
	}
	if u.hasRun(n) {
		return u.appendChange(Kept, what, n)
	}
	return u.appendChange(New, what, n)
}
