package upgrade

import "slices"

// This file finds the inputs that are rebuilt before one of their sources has been read. After JOIN regions is added, the
// rebuilt join is empty until the job has read regions, and a correction from that result would delete every row.

// awaitsSources reports whether the rebuilt rows of an input are provisional until its sources have loaded.
func (u *planner) awaitsSources(in *Input) bool {
	// If all sources are bounded, an edit applies to the rest of the run.
	readsOn := u.job.RetainsRows && !u.old.Draining && !u.evidence.IsOldProgram
	if u.stale[in] == nil || !readsOn {
		return false
	}
	if saved := u.savedInput(in); saved != nil && saved.Loading {
		return true
	}
	return slices.ContainsFunc(upstreamNodes(in.collection().Producer), func(n *Node) bool {
		return isSource(n) && u.isNew(n) && !hasSeedLabel(n.Revisions)
	})
}

// defersCorrections reports whether a sink receives nothing until its sources have loaded. A later correction can make up for
// that only if the ledger covers all its input, and the tables then still have their rows.
func (u *planner) defersCorrections(in *Input) bool {
	isExistingSink := in.Mirror && !hasStage(in.Node) && len(in.Node.Outputs) == 0 && !u.isNew(in.Node)
	hasFullLedger := len(in.Untapped) == 0 && len(in.Checks) == 0
	mayLoseRows := slices.ContainsFunc(in.Origins, func(c *Collection) bool { return !u.retainsRows(c.Producer) })
	return isExistingSink && hasFullLedger && !mayLoseRows && u.awaitsSources(in)
}
