package upgrade

import (
	"slices"
	"strconv"
	"strings"
)

// This file finds the reasons why a stale input cannot be rebuilt or corrected.

// obstacles returns the stale inputs that cannot be rebuilt or corrected, with the reasons.
func (u *planner) obstacles(stale staleInputs) staleInputs {
	all := staleInputs{}
	for in := range stale {
		if why := u.obstacle(stale, in); why != nil {
			all[in] = why
		}
	}
	return all
}

// obstacle returns the reason why a stale input cannot be rebuilt or corrected, or nil.
func (u *planner) obstacle(stale staleInputs, in *Input) *Note {
	if u.sharesStateWithStream(in) {
		return note(SharesStateWithStream)
	}
	for _, origin := range in.Origins {
		if why := u.whyRowsAreMissing(stale, in, origin); why != nil {
			return why
		}
	}
	if !in.Mirror {
		return nil
	}
	if n := u.findIneffectiveRequest(in); n != nil {
		return note(WouldCountTwice, n.ref())
	}
	if s := u.subjectOf(in); s.hasOtherChecks() && !s.hasOtherDigests() && !in.acceptsRewrites() {
		return note(NoLedgerOfUnencodable)
	}
	return u.whyNoLedger(in)
}

// sharesStateWithStream reports whether a rebuild would discard what another input of the consumer has received, as in a
// join of a table with a stream.
func (u *planner) sharesStateWithStream(in *Input) bool {
	if in.Mirror || in.isSideInput() || u.isNew(in.Node) {
		return false
	}
	return slices.ContainsFunc(u.job.Inputs, func(other *Input) bool {
		return other.Node == in.Node && other.Mirror && !u.isFedOnlyByNew(other)
	})
}

// whyRowsAreMissing returns the reason why an origin cannot supply the rows that a stale input needs, or nil.
func (u *planner) whyRowsAreMissing(stale staleInputs, in *Input, origin *Collection) *Note {
	from := origin.Producer
	exists := !u.isNewInput(in)
	lacksLedger := exists && in.Mirror && slices.Contains(in.Untapped, origin)
	isStream := !changesRows(origin)

	switch {
	case u.isNew(from) && !lacksLedger:
		// The origin has emitted nothing yet.
		return nil
	case isStream && exists && !in.Mirror:
		return note(HoldsStream, from.ref())
	case isStream:
		// A mirror keeps the elements that it has, and a new consumer is marked as partial.
		return nil
	case exists && !origin.Global && origin.Replayable:
		return note(ExpiredWindows, from.ref())
	case lacksLedger:
		return note(NoRecordOfOrigin, from.ref())
	case stale.isRebuilt(from), from.Traits.KeepsTable && !from.Traits.Replays:
		// The origin emits its rows again while it is rebuilt.
		return nil
	case !origin.Replayable:
		return note(OriginStoresNoRows, from.ref())
	}
	return u.whyNotReplayable(origin)
}

// findIneffectiveRequest returns a transform between a mirror's taps and its destination that the user wants
// to run again, if corrections cannot achieve that. It returns nil if there is none.
func (u *planner) findIneffectiveRequest(in *Input) *Node {
	if u.isNewInput(in) || u.mustRewrite(in) {
		return nil
	}
	upstream, before := in.EdgesToTaps, u.savedRevisions(in)
	for _, edge := range in.Edges {
		revised := slices.ContainsFunc(edge.Node.Revisions, func(label string) bool {
			return !isSelection(label) && !strings.Contains(before, strconv.Quote(label))
		})
		if !slices.Contains(upstream, edge) && (revised || isNamedBy(edge.Node, u.can.Rebuild)) {
			return edge.Node
		}
	}
	return nil
}

// isFedOnlyByNew reports whether all origins of an input are new.
func (u *planner) isFedOnlyByNew(in *Input) bool {
	return !slices.ContainsFunc(in.Origins, func(c *Collection) bool { return !u.isNew(c.Producer) })
}

// lacksWholeRows reports whether a mirror's ledger has only keys and digests, although its sink no longer deletes by key.
func (u *planner) lacksWholeRows(in *Input) bool {
	saved := u.savedInput(in)
	if saved == nil {
		return false
	}
	for i, tap := range saved.Taps[:min(len(saved.Taps), len(in.Taps))] {
		if tap.IsAbridged && !in.Taps[i].IsAbridged {
			return true
		}
	}
	return false
}

// whyNoLedger returns the reason why the rows that a mirror has received are unknown, or nil.
func (u *planner) whyNoLedger(in *Input) *Note {
	saved := u.savedInput(in)
	switch {
	case u.isNewInput(in):
		return nil
	case saved == nil && u.hasDigests():
		return note(NoRecordOfElements)
	case saved == nil && u.isFedByNewHelper(in):
		return nil
	case saved == nil && (!u.isVerifiable(in) || u.isRewired(in) || u.hasEditedSQL(in)):
		return note(NoLedger)
	case saved == nil:
		return nil
	case len(saved.Taps) > len(in.Taps):
		return note(LostTable)
	case u.lacksWholeRows(in):
		return note(AbridgedLedger)
	}
	for i, tap := range saved.Taps {
		if tap.Schema != "" && tap.Ledger == 0 {
			return note(WouldAddRowsAgain)
		}
		failure := u.evidence.Rows[StoredRows{in.Taps[i], tap.Schema}].Failure
		if failure != "" && isInScript(in.Node) { // the error names Go types
			return note(UncorrectableRows)
		}
		if failure != "" {
			return note(UnconvertibleRows, Text(strings.ReplaceAll(failure, "\n", "; ")))
		}
	}
	return nil
}
