package upgrade

import "slices"

// A job must resume with the same inputs and outputs as its checkpoint, because a source's positions refer to one
// input and a sink's output is part of one result. The manifest stores a description of each, which this file
// compares.

// DescriptionsDiffer reports whether the old and new descriptions of a source or sink differ. An empty description
// matches any other.
func DescriptionsDiffer(previous, now string) bool {
	return previous != now && previous != "" && now != ""
}

// addExistingConnector adds a source or sink that exists in the checkpoint, checking whether its input or output has changed.
func (u *planner) addExistingConnector(kind Item, n *Node, details ...*Note) {
	if reason := u.whyOutputIsMisdirected(n); reason != nil {
		u.addChange(Refused, kind, n, n.Name, reason)
		u.Changes[len(u.Changes)-1].Remedy = note(FormerDestinationAdvice)
		return
	}
	previous, now := u.savedTransforms[n.Name].Description, n.Description
	if !DescriptionsDiffer(previous, now) {
		if reason := u.ambiguityReason(n); reason != nil && (previous == "" || now == "") {
			u.addChange(Refused, kind, n, n.Name, reason)
			return
		}
		u.addChange(Kept, kind, n, n.Name, details...)
		return
	}
	detail := note(OtherConnector, Text(previous), Text(now))
	resumption := u.evidence.Resumptions[n]
	switch {
	case resumption.Failure != "":
		u.addChange(Refused, kind, n, n.Name, detail, verbatim(resumption.Failure))
	case u.old.Finished || kind == Source && !resumption.Continues && !n.IsMovable:
		u.addChange(Refused, kind, n, n.Name, detail)
	case isOtherDestination(u.savedTransforms[n.Name], n) && u.hasPendingOutput(n):
		u.addChange(Refused, kind, n, n.Name, detail,
			note(PendingOutputOfOtherSink))
	case u.can.AllowChangedIO, hasMoved(u.savedTransforms[n.Name], n): // a moved mirror receives all rows again
		u.addChange(Migrated, kind, n, n.Name, append([]*Note{detail}, details...)...)
	default:
		u.addChange(Refused, kind, n, n.Name, detail, note(AllowChangedIOAdvice))
	}
}

// isOtherDestination reports whether n is a sink with a name of its own, such as a sink of sqlio, and that name differs
// from the saved one. It is then another sink, and not the same one at a new location.
func isOtherDestination(saved Transform, n *Node) bool {
	if saved.SinkName != "" {
		return isOtherSink(saved, n)
	}
	return n.HasOwnName && DescriptionsDiffer(saved.Description, n.Description)
}

func (u *planner) hasPendingOutput(n *Node) bool {
	return slices.Contains(u.old.PendingSinks, n.Name)
}

// ReadsTableOf reports whether the named source reads the same SQL table as n, from the same input.
func (s *Stored) ReadsTableOf(source string, n *Node) bool {
	saved := findTransform(s.Transforms, source)
	return saved != nil && n.KeyedTable != "" && saved.KeyedTable == n.KeyedTable && saved.Description == n.Description
}
