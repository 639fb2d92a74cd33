package upgrade

import "slices"

// This file holds the rules for the cases in which a replay and a checkpoint differ without any edit. Acting on such a
// difference could replace right results with wrong ones.

// A Doubt describes why a replay, or the record in a checkpoint, may not show what a consumer should hold.
type Doubt struct {
	// Varies is set if two replays give different rows.
	Varies bool
	// ReadsRetractions is set if the functions treat a retraction differently from its row. The consumer then depends on the
	// history of the table, which a replay lacks.
	ReadsRetractions bool
	// InexactLedger is set if the ledger differs from the digest, because some retractions did not equal their rows.
	InexactLedger bool
	// OtherKeys is set if the sink now gives a row in its ledger another key than the one it was written with.
	OtherKeys bool
}

// suspects returns the existing inputs that the upgrade would rebuild, correct or reject.
func (u *planner) suspects() (inputs []*Input) {
	for _, in := range u.job.Inputs {
		s := u.subjectOf(in)
		if u.isNewInput(in) || s.hasPendingCorrections() { // an earlier start has examined a pending input
			continue
		}
		if u.stale[in] != nil || u.causes[in].reason != nil {
			inputs = append(inputs, in)
		}
	}
	return inputs
}

// isUnsafeToRecompute reports whether a rebuild that starts at another input could replace right results of this one.
func (s subject) isUnsafeToRecompute() bool {
	return s.readsRetractions() || s.variesWithoutEdit() || s.runsFunctionsOnZonedTimes()
}

// readsRetractions reports whether the input depends on the history of its tables. An example is a function that drops
// retractions, so that deleted rows stay in an archive.
//
// The current rows may not show that, as when only large orders are archived. A missing retraction is then the likely
// cause of another number of rows if there has been no edit, and the only possible cause if the tables are empty.
func (s subject) readsRetractions() bool {
	if s.evidence.Doubts[s.in].ReadsRetractions {
		return true
	}
	return s.mayReadRetractions() && s.surplusRows() != 0 && (s.IsUnchanged || s.hasEmptyTables())
}

// mayReadRetractions reports whether a function between the tables and the taps receives the panes of rows. The
// operators of SQL never drop retractions.
func (s subject) mayReadRetractions() bool {
	return slices.ContainsFunc(s.in.EdgesToTaps, func(e Consumer) bool { return e.Node.Traits.ExposesMeta && !isSQL(e.Node) })
}

// surplusRows returns how many more rows the input has received than a replay gives, or 0 if that is unknown.
func (s subject) surplusRows() (rows int64) {
	if s.saved == nil || s.evidence.Replay == nil || !s.isVerifiable(s.in) {
		return 0
	}
	for _, tap := range s.saved.Taps {
		rows += tap.Rows
	}
	for _, tap := range s.in.Taps {
		digest, replayed := s.evidence.Replay.Digests[tap]
		if !replayed {
			return 0
		}
		rows -= digest.Rows
	}
	return rows
}

// hasEmptyTables reports whether the input has the same tables as before, and none of them has a row.
func (s subject) hasEmptyTables() bool {
	hasRows := func(c *Collection) bool { return s.evidence.Replay.Tables[c.Producer].Rows > 0 }
	return !s.isRewired(s.in) && !slices.ContainsFunc(s.in.Origins, hasRows)
}

// variesWithoutEdit reports whether an unchanged program is known not to be deterministic, as when a Map adds the current
// time. A rebuild at every start would overwrite such values.
func (s subject) variesWithoutEdit() bool {
	doubt := s.evidence.Doubts[s.in]
	return s.IsUnchanged && (doubt.Varies || doubt.InexactLedger)
}

// hasUnreliableLedger reports whether corrections from the input's ledger could be wrong. A sink with keys has no such
// risk, because its ledger has the right keys, and all its rows are written again.
func (u *planner) hasUnreliableLedger(in *Input) bool {
	return u.evidence.Doubts[in].InexactLedger && !in.HasKeyedLedger
}

// keepsRecord reports whether an input that seems stale is left as it is, together with its digests and ledgers. The next
// start then finds the same difference, and can still correct it.
func (u *planner) keepsRecord(in *Input) bool {
	if u.stale[in] != nil || u.keepsPartial(in) {
		return false
	}
	c := u.causes[in]
	return u.hasUnreliableLedger(in) || c.reason != nil && c.urgency <= precautionary && u.savedInput(in) != nil
}

// wouldKeepFormerKeys reports whether an edit of AppendKey would leave each row under two keys, and the user has not asked for
// the rows to be written again. The Kafka runner has no -rebuild, so a new revision asks for that.
func (s subject) wouldKeepFormerKeys() bool {
	isConfirmed := s.wasRequested() || s.can.ForApplication && s.hasNewRevision()
	return s.evidence.Doubts[s.in].OtherKeys && !s.IsUnchanged && !isConfirmed
}
