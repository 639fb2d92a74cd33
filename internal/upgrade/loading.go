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

	// A source that an earlier edit has added for another consumer may still be loading.
	former := u.savedUpstream(in.Node.Name)
	return slices.ContainsFunc(upstreamNodes(in.collection().Producer), func(n *Node) bool {
		isNewToSink := in.Mirror && len(former) > 0 && !former[n.Name]
		return u.mayBeWidening(n) || isSource(n) && (u.isNew(n) || isNewToSink) && !hasSeedLabel(n.Revisions)
	})
}

// mayBeWidening reports whether n stores a table whose rows may lack a column until they are read again. The reread of an
// earlier edit may still be under way, which only the source's position shows.
func (u *planner) mayBeWidening(n *Node) bool {
	return n.Inferred.HasAddedColumns() && !u.IsUnchanged
}

// savedUpstream returns the names of the transforms that were upstream of the named one.
func (u *planner) savedUpstream(name string) map[string]bool {
	upstream := map[string]bool{}
	pending := slices.Clone(u.savedTransforms[name].From)
	for len(pending) > 0 {
		i := pending[0]
		pending = pending[1:]
		if i >= 0 && i < len(u.old.Transforms) && !upstream[u.old.Transforms[i].Name] {
			upstream[u.old.Transforms[i].Name] = true
			pending = append(pending, u.old.Transforms[i].From...)
		}
	}
	return upstream
}

// resumesLoad reports whether an unchanged program continues the load that an earlier start has accepted.
func (u *planner) resumesLoad(in *Input) bool {
	saved := u.savedInput(in)
	return u.can.Rebuilds && u.IsUnchanged && saved != nil && saved.Pending
}

// defersCorrections reports whether a sink receives nothing until its sources have loaded.
func (u *planner) defersCorrections(in *Input) bool {
	return !u.isNew(in.Node) && u.isDeferrable(in) && u.awaitsSources(in)
}

// isDeferrable reports whether a later correction can make up for the input that a sink has missed. The ledger must cover all
// its input, and the tables must then still have their rows.
func (u *planner) isDeferrable(in *Input) bool {
	isSink := in.Mirror && !hasStage(in.Node) && len(in.Node.Outputs) == 0
	hasFullLedger := len(in.Untapped) == 0 && len(in.Checks) == 0
	mayLoseRows := slices.ContainsFunc(in.Origins, func(c *Collection) bool { return !u.retainsRows(c.Producer) && !u.outlastsLoad(c) })
	return isSink && hasFullLedger && !mayLoseRows
}

// outlastsLoad reports whether a table has its rows after a load, although it would release them at the end of its input, as
// an aggregation with a delay does. The log of a database ends only with a drain, which waits for the corrections.
func (u *planner) outlastsLoad(c *Collection) bool {
	hasRows := isTable(c) && (u.stale.isRebuilt(c.Producer) || u.whyNotReplayable(c) == nil)
	return hasRows && slices.ContainsFunc(upstreamNodes(c.Producer), func(n *Node) bool { return n.StartsWithSnapshot })
}
