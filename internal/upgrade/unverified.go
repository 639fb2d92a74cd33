package upgrade

import "slices"

// This file names the consumers whose results may differ from those of a run from scratch, although the upgrade neither
// rejects them nor knows them to be stale.

// An unverifiedRule returns the reason why a consumer is unverified together with the remedy, or nil.
type unverifiedRule func(subject) *Note

// unverifiedRules lists the rules in the order of their priority. The first rule with a result decides.
var unverifiedRules = []unverifiedRule{
	// These apply to an unchanged program too.
	subject.earlierExemption,
	subject.unreliableLedger,
	subject.ignoredDifference,
	subject.misleadingRebuild,

	subject.inconclusiveFinding,
	subject.unverifiedEdit,
	subject.earlierUnverifiedEdit,
}

// editRules apply if the program has changed in a way that might be invisible. No later start can find that out, so
// checkpoints keep the result.
var editRules = []unverifiedRule{
	subject.formerKeys,
	subject.unencodableRows,
	afterEdit(subject.releasedRows),
	afterEdit(subject.unstoredRows),
	afterEdit(subject.missingLedger),
	afterEdit(subject.uncheckedFunctions),
}

// reportUnverified updates u.Changes and u.Unverified.
func (u *planner) reportUnverified() {
	for _, in := range u.job.Inputs {
		s := u.subjectOf(in)
		if in.hasStreamOrigin() && s.mayBeEdited() && !slices.Contains(u.FromStreams, in.Node.ref()) {
			u.FromStreams = append(u.FromStreams, in.Node.ref())
		}
		why := s.whyUnverified()
		if why == nil {
			continue
		}
		if c := u.changesOf(in)[0]; c.Verdict != Refused && c.Partial == nil {
			c.Unverified = why
			c.IsReminder = u.IsUnchanged && (why.Reason == EarlierEdit || why.Reason == EarlierExemption)
			c.IsAccepted = u.allowsPartial(in.Node)
			u.listUnverified(in, why)
		}
	}
}

func (u *planner) listUnverified(in *Input, why *Note) {
	name := in.Node.Name
	if !slices.ContainsFunc(u.Unverified, func(r Warning) bool { return r.Consumer.Name == name }) {
		u.Unverified = append(u.Unverified, Warning{in.Node.ref(), why})
	}
}

func (s subject) whyUnverified() *Note {
	return s.firstResult(unverifiedRules)
}

func (s subject) firstResult(rules []unverifiedRule) *Note {
	if s.hasNoTable() {
		return nil
	}
	for _, rule := range rules {
		if why := rule(s); why != nil {
			return why
		}
	}
	return nil
}

func (s subject) unverifiedEdit() *Note {
	if s.old.TablesKeepDigests { // the findings name the gaps in those digests
		return nil
	}
	return s.firstResult(editRules)
}

// earlierUnverifiedEdit applies until the consumer is computed again, or the user accepts its results.
func (s subject) earlierUnverifiedEdit() *Note {
	why := s.lastingDoubt()
	if why == nil {
		return nil
	}
	name := s.in.Node.flagName()
	return note(EarlierEdit, why, Text(name))
}

// lastingDoubt returns the value of [TableInput.Unverified] for new checkpoints.
func (s subject) lastingDoubt() *Note {
	if isNamedBy(s.in.Node, s.can.AllowPartial) {
		return nil
	}
	if why := s.unverifiedEdit(); why != nil {
		return why
	}
	if s.saved == nil || s.isRepaired() {
		return nil
	}
	return verbatim(s.saved.Unverified)
}

// isRepaired reports whether this start computes all of the consumer's results again.
func (s subject) isRepaired() bool {
	return slices.Contains(s.Rebuilt, s.in) || s.stale[s.in] != nil && s.wasRequested() && s.in.acceptsRewrites()
}

// hasStreamOrigin reports whether some elements of the input are never retracted, and so are not stored.
func (in *Input) hasStreamOrigin() bool {
	return slices.ContainsFunc(in.Origins, func(c *Collection) bool {
		return !changesRows(c)
	})
}

// mayBeEdited reports whether the code between an existing consumer and its origins may have changed. The expressions of
// SQL are known, whereas any change to a program may affect its Go functions.
func (s subject) mayBeEdited() bool {
	if s.IsUnchanged || s.evidence.IsOldProgram || s.isNewInput(s.in) {
		return false
	}
	isQuery := !slices.ContainsFunc(s.in.Edges, func(e Consumer) bool { return !isSQL(e.Node) && e.Node.SinkOfStage == "" })
	hasSameFunctions := s.sameExecutable && isQuery || dependsOnlyOnSQL(s.in.Node)
	return !hasSameFunctions || s.hasOtherLogic(s.in)
}

// afterEdit limits a rule to the consumers that may be edited, other than those that are computed again.
func afterEdit(rule unverifiedRule) unverifiedRule {
	return func(s subject) *Note {
		if !s.mayBeEdited() || slices.Contains(s.Rebuilt, s.in) {
			return nil
		}
		return rule(s)
	}
}

// startOverAdvice is the remedy for a consumer that cannot be rebuilt or corrected.
func (s subject) startOverAdvice() *Note {
	n := s.in.Node
	canRebuild := s.obstacle(s.stale, s.in) == nil && !s.hasUnreliableLedger(s.in) && (!s.in.Mirror || s.in.acceptsRewrites())
	onKafka := s.can.ForApplication // that runner has no -rebuild
	switch {
	case onKafka && isSQL(n):
		return s.rereadAdvice()
	case onKafka && canRebuild:
		return note(ReviseAdvice)
	case onKafka:
		return note(NewApplicationAdvice)
	case canRebuild:
		return s.rebuildAdvice()
	case isSQL(n):
		return s.rereadAdvice()
	case s.in.hasStreamOrigin() || len(s.in.Untapped) > 0 || !s.isVerifiable(s.in):
		return note(NewDirectoryAdvice)
	case n.IsSink:
		return note(RenameSinkAdvice)
	}
	return note(RenameAdvice)
}

// rebuildAdvice is the remedy for a consumer that -rebuild can repair. That flag writes all rows to a sink again, but
// deletes only those that the ledger has.
func (s subject) rebuildAdvice() *Note {
	name := s.in.Node.flagName()
	advice := note(RebuildAdvice, Text(name))
	if s.in.Mirror && (s.saved == nil || s.staleReason() != nil) {
		return note(EmptyDestinationAdvice, advice)
	}
	return advice
}

// earlierExemption applies from the start after one with -allow-partial, until the consumer is computed again.
func (s subject) earlierExemption() *Note {
	if s.staleReason() == nil {
		return nil
	}
	return note(EarlierExemption, s.staleReason(), s.startOverAdvice())
}

// staleReason returns the value of [TableInput.Stale] for new checkpoints.
func (s subject) staleReason() *Note {
	switch {
	case s.isRepaired():
		return nil
	case s.saved != nil && s.saved.Stale != "":
		return verbatim(s.saved.Stale)
	case s.isNew(s.in.Node) || !s.isExemptedNow():
		return nil
	case s.causes[s.in].urgency == ignored:
		return note(InputWasRebuilt)
	}
	return s.causes[s.in].reason
}

// unreliableLedger applies to a consumer without keys, such as a changelog file, that has received unmatched retractions.
func (s subject) unreliableLedger() *Note {
	if !s.hasUnreliableLedger(s.in) {
		return nil
	}
	return note(UnreliableLedger, s.startOverAdvice())
}

// ignoredDifference applies if a cause did not lead to a rebuild, and the job starts nevertheless.
func (s subject) ignoredDifference() *Note {
	c := s.causes[s.in]
	switch {
	case c.reason == nil || s.stale[s.in] != nil || c.urgency > precautionary:
		return nil
	case s.evidence.IsOldProgram && s.saved == nil:
		// A savepoint never has digests. This run records them, and the new program compares them.
		return nil
	case c.urgency == ignored:
		return note(IgnoredDifference, c.reason, s.startOverAdvice())
	case s.IsUnchanged:
		return note(DifferenceWithoutEdit, c.reason, s.startOverAdvice())
	}
	return note(OmittedPrecaution, c.reason, s.startOverAdvice())
}

// misleadingRebuild applies if a consumer is computed from stored rows that lack some of what it first received.
func (s subject) misleadingRebuild() *Note {
	switch {
	case s.stale[s.in] == nil:
		return nil
	case s.readsRetractions():
		return note(ReadsRetractions)
	case s.mayReadRetractions() && s.surplusRows() > 0 && !s.wasRequested():
		return note(RemovesRows)
	case s.runsFunctionsOnZonedTimes():
		return note(LostZones)
	case s.mayDifferByUnknownZones():
		return note(UnknownZones)
	}
	return nil
}

// formerKeys applies to a sink whose AppendKey has changed. A correction passes the sink rows and not keys, so the sink
// would delete each row under its new key. With -rebuild, the user has dealt with the former keys.
func (s subject) formerKeys() *Note {
	if !s.evidence.Doubts[s.in].OtherKeys || s.wasRequested() {
		return nil
	}
	return note(FormerKeys, s.startOverAdvice())
}

// unencodableRows applies to a mirror that is corrected without a ledger.
func (s subject) unencodableRows() *Note {
	if s.stale[s.in] == nil || !s.in.Mirror || !s.hasOtherChecks() {
		return nil
	}
	return note(UnencodableRows, s.startOverAdvice())
}

// releasedRows applies downstream of a table that no longer has its rows, because its input has ended.
func (s subject) releasedRows() *Note {
	isReleased := func(c *Collection) bool {
		return isTable(c) && !s.isNew(c.Producer) && !s.isReadable(c) && !s.stale.isRebuilt(c.Producer)
	}
	if len(s.in.Taps) == 0 || !slices.ContainsFunc(s.in.Origins, isReleased) {
		return nil
	}
	return note(UncheckedReleasedRows, s.startOverAdvice())
}

// unstoredRows applies downstream of a transform with a side input, or of windows with Retracting panes.
func (s subject) unstoredRows() *Note {
	for _, c := range s.in.Untapped {
		isStored := isTable(c) || c.Global && c.Producer.Traits.KeepsTable
		if c.Retracts && !isStored && !s.isNew(c.Producer) && !s.writesResultsOf(c) {
			return note(UncheckedUnstoredRows, c.Producer.ref(), s.startOverAdvice())
		}
	}
	return nil
}

// writesResultsOf reports whether the consumer is a sink of an aggregation, with no function between the two before or after
// the upgrade. The aggregation retracts the results that it has stored, so no edit can make a retraction differ from its row.
func (s subject) writesResultsOf(c *Collection) bool {
	return s.in.Node.IsSink && c.Replayable && !s.runsFunctions() && s.saved != nil && !s.hasOtherPath(s.in)
}

// missingLedger applies to a sink in a checkpoint of an old release, or in a savepoint of the Kafka runner.
func (s subject) missingLedger() *Note {
	if s.saved != nil || len(s.in.Taps) == 0 {
		return nil
	}
	return note(UncheckedWithoutLedger, s.startOverAdvice())
}

// uncheckedFunctions applies if functions run after the last point at which rows are compared, as downstream of Changes.
func (s subject) uncheckedFunctions() *Note {
	if len(s.in.Taps) == 0 || len(s.in.Unchecked) == 0 || s.stale[s.in] != nil && s.mustRewrite(s.in) {
		return nil
	}
	if s.in.readsRejected() && dependsOnlyOnSQL(s.in.Node) { // the rebuild compares those rows
		return nil
	}
	var names List
	for _, n := range s.in.Unchecked {
		names = append(names, note(TransformAt, n.ref(), Text(n.Site)))
	}
	return note(UncheckedFunctions, names, s.startOverAdvice())
}

// rereadAdvice is the last resort for SQL. It names the flag that gives the job new state on its runner.
func (u *planner) rereadAdvice() *Note {
	if u.can.ForSavepoint {
		return note(RereadWithoutSavepointAdvice)
	}
	if u.can.ForApplication {
		return note(RereadApplicationAdvice)
	}
	return note(RereadDirectoryAdvice)
}
