package upgrade

import "slices"

// This file decides whether an input is stale for a reason of its own, regardless of the transforms upstream of it.

// A cause is a reason why an input is stale, or may be. The zero cause means that the input is current.
type cause struct {
	reason  *Note
	urgency urgency
}

// An urgency determines what an upgrade does about a cause.
type urgency uint8

const (
	// ignored leaves the input as it is. If the cause has a reason, the consumer is listed as unverified.
	ignored urgency = iota
	// precautionary rebuilds the input if that is possible and allowed. No edit is certain, so otherwise the job starts,
	// and the consumer is listed as unverified.
	precautionary
	// optional rebuilds the input if that is possible. Otherwise the job starts, and the consumer is marked as partial. It
	// is for changes that Millrace accepts for any state, such as a new field.
	optional
	// required rejects the upgrade if the input cannot be rebuilt.
	required
)

// A subject is an input together with what the checkpoint has recorded about it.
type subject struct {
	*planner
	in    *Input
	saved *TableInput // nil if the checkpoint has no record of the input
}

// A causeRule recognizes one kind of change.
type causeRule struct {
	// reason explains the change in the plan diff. It is nil if the rule finds the input current.
	reason  *Note
	applies func(subject) bool
	urgency func(subject) urgency
}

// causeRules lists the rules for all runners, in the order of their priority. The first rule that applies decides. The doc of each
// function has an example, and testing/suites/upgrades/rules_test.go has scenarios.
var causeRules = []causeRule{
	{nil, subject.hasNoTable, always(ignored)},
	{note(MovedDestination), subject.hasMovedDestination, always(required)},
	{note(OtherDestinationKey), subject.hasOtherDestinationKey, always(required)},
	{nil, subject.fillsKeyStage, always(ignored)},
	{note(NewConsumer), subject.isNewConsumer, optionalIf(subject.isNewHelper)},

	// Saved state that the pipeline cannot read is replaced if possible.
	{note(IncompatibleState), subject.hasIncompatibleState, always(optional)},
	{note(AmbiguousState), subject.hasAmbiguousTableState, always(optional)},
	{nil, subject.hasRefusedState, always(ignored)},
	{note(NewInput), subject.wasAdded, always(required)},

	// The user or an earlier start has declared the input stale.
	{note(Requested), subject.wasRequested, always(required)},
	{note(PendingCorrections), subject.hasPendingCorrections, always(required)},
	{note(EditedStatement), subject.hasEditedStatement, always(required)},
	{note(NewRevision), subject.hasNewRevision, always(required)},

	// The graph has changed in a way that digests cannot show.
	{note(WasFedByStream), subject.wasFedByStream, always(required)},
	{note(OtherOrigins), subject.hasOtherOrigins, optionalIf(subject.mayKeepOtherOrigins)},
	{note(SwitchedChangelog), subject.switchedChangelog, always(required)},
	{note(EditedSQL), subject.hasEditedSQLWithoutDigests, always(required)},

	// A replay differs from the checkpoint, but does not show what the consumer should hold.
	{note(ReadsRetractions), subject.readsRetractions, always(ignored)},
	{note(NotDeterministic), subject.variesWithoutEdit, always(ignored)},
	{note(LostZones), subject.lostZonesWithoutEdit, always(ignored)},

	// The code has changed.
	{note(OtherRows), subject.hasOtherDigests, subject.urgencyOfOtherRows},
	{note(OtherIntervals), subject.hasOtherIntervals, subject.urgencyOfOtherRows},
	{note(OtherRowsOrTimestamps), subject.hasOtherChecks, subject.urgencyOfOtherRows},
	{note(OtherColumns), subject.hasOtherColumns, always(optional)},
	{note(OtherTransforms), subject.hasOtherTransforms, always(optional)},
	{note(OtherCombiner), subject.hasOtherCombinerType, always(optional)},
	{note(OtherResults), subject.hasOutdatedResults, subject.urgencyOfOtherResults},
	{note(OtherRows), subject.hasProvenEdit, always(required)},

	// The code may have changed.
	{note(WasExempted), subject.wasExempted, always(precautionary)},
	{note(NoDigests), subject.lacksDigests, always(precautionary)},
	{note(VaryingResults), subject.hasVaryingResults, always(precautionary)},
}

// causeOf applies the rules to an input.
func (u *planner) causeOf(in *Input) cause {
	s := u.subjectOf(in)
	for _, rule := range causeRules {
		if rule.applies(s) {
			return cause{rule.reason, rule.urgency(s)}
		}
	}
	return cause{}
}

func (u *planner) subjectOf(in *Input) subject {
	return subject{planner: u, in: in, saved: u.savedInput(in)}
}

func always(x urgency) func(subject) urgency {
	return func(subject) urgency { return x }
}

// optionalIf returns the urgency of a cause that is required unless a condition holds.
func optionalIf(condition func(subject) bool) func(subject) urgency {
	return func(s subject) urgency {
		if condition(s) {
			return optional
		}
		return required
	}
}

// hasNoTable reports whether no stored row can reach the input. Examples are a count of a stream, and a sum that is added
// together with its table.
func (s subject) hasNoTable() bool {
	return !s.in.isFromTable() || s.startsEmpty(s.in.Node) || s.wasAdded() && !s.readsExistingRows(s.in)
}

// wasAdded reports whether the input is new although its consumer is not, such as a side input of an existing function.
func (s subject) wasAdded() bool { return s.isAddedInput(s.in) }

// isNewConsumer reports whether the consumer has not run before, such as a sum that is added to an existing table.
func (s subject) isNewConsumer() bool { return s.isNew(s.in.Node) }

// isNewHelper reports whether the consumer may be new only because Millrace was upgraded. The job ran without the helper
// before, so it can continue to do so.
func (s subject) isNewHelper() bool { return s.isHelperOfEarlierRelease(s.in.Node) }

// hasRefusedState reports whether the comparison has rejected state that is computed from the input. If no earlier rule
// applies, the state may belong to a transform of a stream. A rebuild would lose that state, so the rejection stands.
func (s subject) hasRefusedState() bool {
	return !s.in.Mirror && s.hasVerdict(s.in.Node, Refused)
}

// hasIncompatibleState reports whether the consumer cannot decode its own state, such as a sum of integers that has
// become a sum of floats.
func (s subject) hasIncompatibleState() bool {
	return s.hasRefusedState() && s.ambiguityReason(s.in.Node) == nil
}

// hasAmbiguousTableState reports whether the saved state may belong to another transform that can be rebuilt too. An
// example is two unnamed sums of tables that have changed places.
func (s subject) hasAmbiguousTableState() bool {
	n := s.in.Node
	savedFromTables := n.Traits.KeepsTable || len(s.savedTransforms[n.Name].Tables) == len(n.Inputs)
	return s.hasRefusedState() && savedFromTables
}

// wasRequested reports whether -rebuild names the consumer, or a transform on the way to it.
func (s subject) wasRequested() bool { return s.isRequested(s.in) }

// hasPendingCorrections reports whether the job was stopped or killed while it corrected the consumer.
func (s subject) hasPendingCorrections() bool { return s.saved != nil && s.saved.Pending }

// hasNewRevision reports whether a [model.Revision] was added, changed or removed on the way to the consumer.
func (s subject) hasNewRevision() bool {
	return s.savedRevisions(s.in) != s.in.revisions()
}

// hasEditedStatement is like hasNewRevision, for a script. Its planner derives revisions from the statements.
func (s subject) hasEditedStatement() bool { return isInScript(s.in.Node) && s.hasNewRevision() }

// lacksRecord reports whether the digests of the input would be in the old job's record, but are not.
func (s subject) lacksRecord() bool { return s.saved == nil && !s.old.TablesKeepDigests }

// wasFedByStream reports whether a version that recorded all inputs from tables did not record this one. An example is a
// Table that is inserted between a stream and its sum.
func (s subject) wasFedByStream() bool {
	return s.lacksRecord() && s.hasDigests() && (s.in.Node.Traits.KeepsTable || s.isRewired(s.in))
}

// hasOtherOrigins reports whether the input now comes from other transforms, and no digests can show whether the rows
// are the same. An example is a sink that is moved from one windowed aggregation to another.
func (s subject) hasOtherOrigins() bool {
	if !s.can.MovesState && s.followsNewHelper() { // the helper starts empty, and the rows stay as they are
		return false
	}
	hasComparableDigests := s.saved != nil && (s.isVerifiable(s.in) || s.isComparedAfterRebuild())
	return !hasComparableDigests && s.isRewired(s.in)
}

// mayKeepOtherOrigins reports whether the consumer can continue with its new origins. It can if the new origin is only
// a helper, or if the consumer treats its input as a stream.
func (s subject) mayKeepOtherOrigins() bool {
	return s.isFedByNewHelper(s.in) || s.in.Mirror && len(s.in.Taps) == 0
}

// switchedChangelog reports whether Changes was inserted or removed upstream of the consumer. The rows are the same, but
// the state of a sum of rows differs from that of a sum of changes.
func (s subject) switchedChangelog() bool {
	if s.saved == nil {
		return false
	}
	return slices.ContainsFunc(s.saved.Taps, func(t SavedTap) bool {
		hadLedger := t.Ledger != 0
		return t.Schema != "" && hadLedger != s.in.Mirror
	})
}

// hasOtherDigests reports whether the stored rows now reach the consumer in another form, as after a change to the limit
// of a Filter.
func (s subject) hasOtherDigests() bool {
	if s.saved == nil || s.evidence.Replay == nil || !s.isVerifiable(s.in) {
		return false
	}
	return !digestsMatch(s.in, s.saved, s.evidence.Replay.Digests, false)
}

// hasOtherChecks is like hasOtherDigests, for [Input.Checks]. An example is a changed function of WithTimestamps upstream
// of LatestRow.
func (s subject) hasOtherChecks() bool {
	if s.saved == nil || s.evidence.Replay == nil || !s.isVerifiable(s.in) {
		return false
	}
	return !checksMatch(s.in, s.saved, s.evidence.Replay.Digests, false)
}

// hasOtherIntervals is hasOtherChecks for a time filter, such as one that now keeps 30 days instead of 7.
func (s subject) hasOtherIntervals() bool {
	return s.in.Node.IsTimeFilter && s.hasOtherChecks()
}

// urgencyOfOtherRows returns the urgency of a difference between a replay and the saved digests.
func (s subject) urgencyOfOtherRows() urgency {
	switch {
	case s.IsUnchanged:
		// The functions depend on the environment, a file or the date. An unchanged program must always start.
		return precautionary
	case s.evidence.Doubts[s.in].Varies:
		// Such functions give other rows with or without an edit.
		return precautionary
	case s.hasEvolvedSchema(), !s.in.Mirror && s.hasMigratedState():
		// A compatible change of a type, such as a new field, explains the difference.
		return optional
	}
	return required
}

// urgencyOfOtherResults is like urgencyOfOtherRows, for the function of the consumer itself.
func (s subject) urgencyOfOtherResults() urgency {
	switch {
	case s.IsUnchanged:
		return precautionary
	case s.hasMigratedState():
		return optional
	}
	return required
}

// hasMigratedState reports whether the consumer's state is converted to new types.
func (s subject) hasMigratedState() bool { return s.hasVerdict(s.in.Node, Migrated) }

// hasOtherTransforms reports whether a checkpoint without digests had other kinds of transforms on the way to the
// consumer, as when a Filter is added.
func (s subject) hasOtherTransforms() bool {
	return s.lacksRecord() && !s.in.Mirror && s.hasOtherPath(s.in)
}

// hasOtherCombinerType reports whether an aggregation has a combiner of another type, such as Max in place of Sum.
func (s subject) hasOtherCombinerType() bool {
	return !s.in.Mirror && s.hasOtherCombiner(s.in.Node)
}

// hasOutdatedResults reports whether the consumer now computes other results from the same state, as after a change to
// the function of a join.
func (s subject) hasOutdatedResults() bool {
	return s.evidence.Replay != nil && !s.in.Mirror && s.evidence.Replay.Tables[s.in.Node].Outdated
}

// wasExempted reports whether state is known to be stale, because an earlier start had -allow-partial for it. The
// exemption of a mirror is permanent, because the user has declined its corrections.
func (s subject) wasExempted() bool {
	return s.saved != nil && s.saved.Stale != "" && !s.in.Mirror
}

// lacksDigests reports whether state that can be computed again has no digests to compare, as in a checkpoint of an old
// release or a savepoint of the Kafka runner.
func (s subject) lacksDigests() bool {
	if s.in.Mirror || !s.in.canRebuildWithoutOutput() {
		return false
	}
	if s.saved == nil {
		return s.lacksRecord() && !s.hasDigests()
	}
	return len(s.saved.Checks) == 0 && len(s.in.Checks) > 0
}

// canRebuildWithoutOutput reports whether a rebuild of correct state has no effect downstream. Other consumers would emit
// their panes again.
func (in *Input) canRebuildWithoutOutput() bool {
	n := in.Node
	emitsOnlyDifferences := len(n.Outputs) == 0 || n.Traits.KeepsTable || isTable(n.Outputs[0])
	return in.collection().Global && (emitsOnlyDifferences || in.isSideInput())
}

// hasVaryingResults reports whether a changed program has a consumer whose results cannot be compared, such as a join
// whose result has the current time.
func (s subject) hasVaryingResults() bool {
	return !s.IsUnchanged && s.evidence.Replay != nil && !s.in.Mirror && s.evidence.Replay.Tables[s.in.Node].Varies
}

// startsEmpty reports whether n is new, and no rows of existing tables lead to it.
func (u *planner) startsEmpty(n *Node) bool {
	return u.isNew(n) && !slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.Node == n && u.readsExistingRows(in)
	})
}

// readsExistingRows reports whether a table of the input has rows when the job starts.
func (u *planner) readsExistingRows(in *Input) bool {
	return slices.ContainsFunc(in.Origins, func(c *Collection) bool { return changesRows(c) && u.hasRows(c) })
}

// hasRows reports whether an origin has emitted rows, or will be filled before the job starts.
func (u *planner) hasRows(c *Collection) bool {
	return !u.isNew(c.Producer) || u.can.MovesState && !u.startsEmpty(c.Producer)
}

// isRequested reports whether the user has asked to rebuild a transform on the input's paths.
func (u *planner) isRequested(in *Input) bool {
	return slices.ContainsFunc(in.Edges, func(e Consumer) bool { return isNamedBy(e.Node, u.can.Rebuild) })
}

// savedRevisions returns the result that [Input.revisions] had at the checkpoint.
func (u *planner) savedRevisions(in *Input) string {
	if saved := u.savedInput(in); saved != nil {
		return saved.Revisions
	}

	// The saved path also has the transforms that were removed or renumbered since.
	consumer := u.savedTransforms[in.Node.Name]
	if before := u.historyOf(in); before.Origins != nil && !u.isRewired(in) && !slices.ContainsFunc(u.old.Transforms, isReplacedSeed) {
		return quoteRevisions(slices.Concat(before.Labels, consumer.Revisions))
	}
	var labels []string
	for _, edge := range in.Edges {
		labels = append(labels, u.savedTransforms[edge.Node.Name].Revisions...)
	}
	return quoteRevisions(labels)
}
