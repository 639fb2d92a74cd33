package upgrade

import "slices"

// This file keeps a script's table of rejected rows from blocking edits. Every operator feeds that table, so any rebuild would
// make its readers stale, and a reader that also holds rows of a stream cannot be rebuilt. Most edits reject the same rows
// as before, which only the rebuild itself can show.

// maySpare reports whether an input stays as it is although one of its origins is rebuilt; see [Work.MustKeepRows].
func (u *planner) maySpare(stale staleInputs, in *Input, rebuilt *Node) bool {
	if !in.readsRejected() || u.keepsPartial(in) || u.keepsRecord(in) || u.evidence.ChangedByRebuild == in {
		return false
	}
	isUntapped := slices.ContainsFunc(in.Untapped, func(c *Collection) bool { return c.Producer == rebuilt })
	if u.savedInput(in) == nil || isUntapped {
		return false
	}

	// A rebuild of another origin may still remove these two obstacles.
	why := u.obstacle(stale, in)
	return why != nil && why.Reason != ReleasedRows && why.Reason != OriginStoresNoRows
}

func (in *Input) readsRejected() bool {
	return slices.ContainsFunc(in.Edges, func(e Consumer) bool { return e.Node.CollectsRejected })
}

// isComparedAfterRebuild reports whether a reader of rejected rows has an origin that cannot be replayed, and must be rebuilt.
func (s subject) isComparedAfterRebuild() bool {
	mustRebuild := func(c *Collection) bool { return isTable(c) && s.hasVerdict(c.Producer, Refused) }
	return s.in.readsRejected() && slices.ContainsFunc(s.in.Origins, mustRebuild)
}
