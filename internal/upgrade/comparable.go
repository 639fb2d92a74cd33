package upgrade

import "slices"

// A comparison treats each row that a mirror's ledger lacks as surplus, and may delete it. This file finds the mirrors
// whose destinations may rightly have such rows.

// whyLedgerIsIncomplete returns the reason why a mirror may rightly have rows that its ledger lacks, or nil.
func (u *planner) whyLedgerIsIncomplete(in *Input) *Note {
	switch {
	case slices.ContainsFunc(in.Untapped, hasSideInputs):
		return note(RowsFromSideInput)
	case len(in.Untapped) > 0 || len(in.Taps) == 0:
		return note(RowsNotKept)
	case !in.HasKeyedLedger: // an unmatched retraction would empty the ledger
		return note(RowsWithoutKeys)
	case slices.ContainsFunc(in.Origins, u.hasReleasedRows) && !u.awaitsComparison(in): // that ledger predates the release
		return note(TableHasReleasedRows)
	}
	for _, n := range upstreamNodes(in.Node) {
		switch {
		case u.isPartial(n):
			return note(PartialUpstream, Text(n.Name))
		case u.isExempt(n):
			return note(ExemptUpstream, Text(n.Name))
		case n.DelaysOutput:
			return note(DelayedUpstream, Text(n.Name))
		}
	}
	return nil
}

func hasSideInputs(c *Collection) bool { return c.Producer.IsLookup }

// hasReleasedRows reports whether c is a table that can neither replay its rows nor compute them again.
func (u *planner) hasReleasedRows(c *Collection) bool {
	return isTable(c) && !u.isNew(c.Producer) && !u.isReadable(c) && !u.stale.isRebuilt(c.Producer)
}

// isPartial reports whether n lacks some of its input since this upgrade or an earlier one.
func (u *planner) isPartial(n *Node) bool {
	keepsState := !u.isNew(n) && !u.stale.isRebuilt(n)
	return u.partial[n.Name] != nil || keepsState && u.savedTransforms[n.Name].Partial != nil
}

// isExempt reports whether this start or an earlier one has exempted an input of n from a rebuild.
func (u *planner) isExempt(n *Node) bool {
	return slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.Node == n && (u.keepsPartial(in) || u.subjectOf(in).staleReason() != nil)
	})
}
