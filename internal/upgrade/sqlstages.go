package upgrade

import (
	"cmp"
	"slices"
	"strings"
)

// This file words the changes of stages.go in the terms of SQL.

// attributeStages gives the changes their subjects in the script, and remedies that a script can follow.
func (u *planner) attributeStages() {
	for i := range u.Changes {
		c := &u.Changes[i]
		c.Subject = u.titleOf(c.Name)
		switch {
		case c.Subject == nil || c.Remedy != nil || u.can.ForSavepoint:
		case c.Verdict == Dropped:
			c.Remedy = note(UpgradeDroppedAdvice)
		case c.Verdict == Refused && c.What == State:
			c.Remedy = note(UpgradeStateAdvice)
		case c.Verdict == Refused:
			c.Remedy = note(TableOptionsAdvice)
		}
	}
}

// titleOf returns the title of a transform or stage of either job, or nil if it is not part of an SQL statement.
func (u *planner) titleOf(name string) *Note {
	saved := u.savedTransforms[name]
	sink := saved.SinkOfStage
	if n := u.nodeNamed(name); n != nil {
		sink = n.SinkOfStage
	}
	for _, owner := range []string{sink, name} {
		if n := u.nodeNamed(owner); n != nil && isSQL(n) {
			return verbatim(n.Query.Title)
		}
		if o := u.savedTransforms[owner].SQL; o != nil {
			return verbatim(o.Title)
		}
	}

	// An earlier release has not recorded titles. A name starts with that of its table or view.
	isGo := func(n *Node) bool { return !isSQL(n) && n.SinkOfStage == "" }
	if !saved.HasStage || slices.ContainsFunc(u.job.Nodes, isGo) {
		return nil
	}
	owner, _, _ := strings.Cut(name, "/")
	return note(FormerPartOf, Text(owner))
}

// mention returns the argument for a transform of either job.
func (u *planner) mention(name string) Arg {
	if n := u.nodeNamed(name); n != nil {
		return n.ref()
	}
	if o := u.savedTransforms[name].SQL; o != nil {
		return Ref{Name: name, Title: o.Title}
	}
	return cmp.Or(u.titleOf(name), note(Verbatim, Text(name)))
}
