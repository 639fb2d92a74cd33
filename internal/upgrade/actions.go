package upgrade

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file extends staleness to the inputs that depend on a stale one, and assigns each input its work.

// markStale marks an input as stale, together with the inputs that must be rebuilt or corrected with it.
func (u *planner) markStale(stale staleInputs, in *Input, c cause) {
	if stale[in] != nil || u.keepsPartial(in) || u.hasUnreliableLedger(in) {
		return
	}
	stale[in] = c.reason

	// The corrections of a mirror reach its consumers as ordinary changes.
	if in.Mirror {
		return
	}
	for _, other := range u.job.Inputs {
		feeds := slices.ContainsFunc(in.Origins, func(c *Collection) bool { return c.Producer == other.Node })
		consumes := slices.ContainsFunc(other.Origins, func(c *Collection) bool { return c.Producer == in.Node && !c.Late })
		switch {
		case feeds && other.Node.Traits.KeepsTable && !other.Node.Traits.Replays:
			// Only a rebuild makes such a transform emit its output again.
			u.markStale(stale, other, cause{note(FeedsRebuilt, in.Node.ref()), c.urgency})
		case in.isSideInput():
			// The transform's other state and its earlier output stay.
		case other.Node == in.Node && !other.Mirror:
			// The inputs of a join share its state.
			u.markStale(stale, other, c)
		case consumes && c.urgency == required && u.maySpare(stale, other, in.Node):
			// A rebuild that is not required must not risk a refusal.
			u.spared[other] = true
		case consumes && other.isFromTable():
			u.markStale(stale, other, cause{note(InputIsRebuilt, in.Node.ref()), c.urgency})
		}
	}
}

// keepsPartial reports whether the user has exempted an input from rebuilds and corrections.
func (u *planner) keepsPartial(in *Input) bool {
	if !u.can.MovesState || !isNamedBy(in.Node, u.can.AllowPartial) {
		return false
	}
	return in.Mirror || !u.isNew(in.Node) || u.obstacle(staleInputs{}, in) != nil // a new transform has no state to keep
}

// isRebuilt reports whether n's output is computed again.
func (s staleInputs) isRebuilt(n *Node) bool {
	for in := range s {
		if in.Node == n && !in.Mirror && !in.isSideInput() {
			return true
		}
	}
	return false
}

// assignAction adds an input to one of u's lists, if it needs any work.
func (u *planner) assignAction(in *Input) {
	isNew := u.isNewInput(in)
	lacksRecord := u.savedInput(in) == nil

	switch {
	case isNew && len(u.tablesOf(in)) == 0 && !u.feedsExistingState(in):
		// Nothing has reached the input yet.
		if u.obstacle(u.stale, in) == nil {
			delete(u.stale, in)
		}
	case u.stale[in] == nil:
		if u.needsNewRecord(in) {
			u.Adopted = append(u.Adopted, in)
		}
	case !in.Mirror:
		u.Rebuilt = append(u.Rebuilt, in)
	case isNew && u.countsChanges(in), !isNew && lacksRecord && u.isFedByNewHelper(in):
		// The mirror must not receive the existing rows, but its ledger needs them for their retractions.
		delete(u.stale, in)
		u.Adopted = append(u.Adopted, in)
	default:
		u.Corrected = append(u.Corrected, in)
		if !isNew && lacksRecord {
			u.Seeded = append(u.Seeded, in)
		}
	}
}

// needsNewRecord reports whether the digests and ledgers of an input that is left as it is must be computed again, so
// that later retractions match them.
func (u *planner) needsNewRecord(in *Input) bool {
	if len(in.Taps) == 0 || u.keepsRecord(in) {
		return false
	}
	if slices.ContainsFunc(in.Origins, func(c *Collection) bool { return u.stale.isRebuilt(c.Producer) }) {
		return true
	}
	lacksRecord := u.savedInput(in) == nil || u.lacksWholeRows(in)
	return in.Mirror && (u.causes[in].reason != nil || lacksRecord) && u.isVerifiable(in)
}

// mustRewrite reports whether a mirror receives its unchanged rows too, because its destination may not hold what its
// ledger records.
func (u *planner) mustRewrite(in *Input) bool {
	if !in.acceptsRewrites() {
		return false
	}
	s := u.subjectOf(in)
	resumesRewrite := s.saved != nil && s.saved.Rewrite
	codeAfterTapsChanged := s.wasRequested() || s.hasOtherChecks() || s.hasOtherColumns() || !u.isNewInput(in) && s.hasNewRevision()
	return resumesRewrite || codeAfterTapsChanged || u.evidence.Doubts[in].InexactLedger
}

// acceptsRewrites reports whether a mirror can receive a row again without counting it twice.
func (in *Input) acceptsRewrites() bool {
	return in.Node.Class != model.Exchange && (!in.ReceivesRetractions || in.Node.TakesUpserts)
}

// feedsExistingState reports whether another input of the same transform has rows to rebuild from.
func (u *planner) feedsExistingState(in *Input) bool {
	return slices.ContainsFunc(u.job.Inputs, func(other *Input) bool { return other.Node == in.Node && !other.Mirror && len(u.tablesOf(other)) > 0 })
}

// countsChanges reports whether an input is a changelog in windows. Its consumer is about the changes that happen in
// each window, so the table's existing rows must not arrive as inserts.
func (u *planner) countsChanges(in *Input) bool {
	return in.Node.Class == model.Exchange && !in.ReceivesRetractions && !in.collection().Global
}

// tablesOf returns the stored tables from which an input is filled, directly or through rebuilt transforms.
func (u *planner) tablesOf(in *Input) (tables []*Node) {
	for _, c := range in.Origins {
		if u.isReadable(c) && !u.stale.isRebuilt(c.Producer) {
			tables = append(tables, c.Producer)
			continue
		}
		for _, up := range u.job.Inputs {
			if up.Node == c.Producer && !up.Mirror && !up.isSideInput() && u.stale[up] != nil && (c.Replayable || c.Producer.Traits.KeepsTable) {
				tables = append(tables, u.tablesOf(up)...)
			}
		}
	}
	slices.SortFunc(tables, func(a, b *Node) int { return a.ID - b.ID })
	return slices.Compact(tables)
}

// untappedTables returns the origins of a new mirror whose rows no ledger records, such as the results of open windows.
// The mirror receives those rows directly.
func (u *planner) untappedTables(in *Input) (tables []*Node) {
	for _, c := range in.Untapped {
		if u.isNewInput(in) && (u.isReadable(c) || c.Replayable && u.stale.isRebuilt(c.Producer)) && !slices.Contains(tables, c.Producer) {
			tables = append(tables, c.Producer)
		}
	}
	return tables
}
