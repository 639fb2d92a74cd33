package upgrade

import "cmp"

// This file is like connectors.go, for a record that does not show positions or pending output, so that any sink may have some.

// compareLocation updates c if the location of a source or sink has changed.
func (u *planner) compareLocation(c *Change, n *Node) {
	previous := u.savedTransforms[n.Name].Description
	if !DescriptionsDiffer(previous, n.Description) || c.Verdict != Kept {
		return
	}
	c.Verdict = Migrated
	c.Details = []*Note{note(Relocated, Text(previous), Text(n.Description))}
	if !u.can.AllowChangedIO {
		c.Verdict = Refused
		c.Details = append(c.Details, note(AllowRelocationAdvice))
	}
}

// compareSinkLocations keeps the pending output of a sink from reaching another sink or location.
func (u *planner) compareSinkLocations() {
	for _, n := range u.job.Nodes {
		switch saved := u.savedTransforms[n.Name]; {
		case !n.IsSink:
		case isOtherSink(saved, n):
			c := u.appendChange(Refused, Sink, n)
			c.Details = []*Note{note(OtherSink, cmp.Or(verbatim(saved.Description), note(SinkWithOwnName)))}
			if !isSQL(n) { // a script gets its advice from attributeStages
				c.Details = append(c.Details, note(RenameOtherSinkAdvice))
			}
		case saved.Description != "":
			u.compareLocation(u.appendChange(Kept, Sink, n), n)
		}
	}
}

// isOtherSink reports whether n is another sink than a saved one, and not the same sink at a new location.
func isOtherSink(saved Transform, n *Node) bool {
	if before := saved.SinkName; before != "" {
		return before != n.SinkName
	}
	return n.SinkName != "" && saved.Description != "" && saved.Description != n.Description
}

// refuseMisroutedSinks rejects unnamed sinks that have exchanged their numbers while elements may be in flight to them.
func (u *planner) refuseMisroutedSinks() {
	for _, n := range u.job.Nodes {
		if u.evidence.Stages[n].IsMisrouted {
			u.appendChange(Refused, Sink, n).Details = []*Note{note(MisroutedElements)}
		}
	}
}
