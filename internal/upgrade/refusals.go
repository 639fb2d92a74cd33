package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/util/lists"
)

// This file refuses the inputs that causes.go has found stale, on a runner that cannot rebuild them.

func (u *planner) refuseStaleInputs() {
	for _, in := range u.job.Inputs {
		n := in.Node
		s := u.subjectOf(in)
		reason, remedy := u.boundedEdit(in)
		if reason == nil || u.job.IsRecomputable(n) || u.can.ForSavepoint {
			remedy = u.upgradeAdvice(n)
		}
		if reason == nil && s.needsRebuild() {
			reason = s.describeCause()
		}

		s.reportDestination()
		switch {
		case reason != nil && u.changeOf(n).Verdict != Refused:
			u.refuseUnlessExempt(u.changeOf(n), n, reason, remedy)
		case s.mayHaveRenamedCombiner() && u.changeOf(n).Verdict != Refused:
			u.changeOf(n).Partial = note(CombinerMayBeRenamed)
		case s.wasAdded() && u.readsExistingRows(in) && u.changeOf(n).Remedy == nil && !u.can.ForSavepoint:
			// The stage cannot take another input, so an exemption would not help.
			u.changeOf(n).Remedy = note(UpgradeReplacedAdvice)
		}
	}
	u.markPartialConsumers()
}

// needsRebuild reports whether the consumer would give wrong results if it continued as it is.
func (s subject) needsRebuild() bool {
	c := s.causes[s.in]
	switch {
	case c.urgency < optional || s.needsAllRows() || s.mayHaveRenamedCombiner():
		return false
	case c.reason.Reason == NewConsumer || c.reason.Reason == NewInput:
		return s.readsExistingRows(s.in) && !s.isNewHelper() && !s.countsChanges(s.in)
	}
	return true
}

// mayHaveRenamedCombiner reports whether the only cause is the name of the combiner's type, in state that no command can
// rebuild. The key groups still refuse a combiner that cannot read its accumulators, or gives other results for them.
func (s subject) mayHaveRenamedCombiner() bool {
	why := s.causes[s.in].reason
	return s.can.ForSavepoint && why != nil && why.Reason == OtherCombiner
}

// needsAllRows reports whether the cause is another destination, which lacks the rows that do not change.
func (s subject) needsAllRows() bool {
	why := s.causes[s.in].reason
	return why != nil && (why.Reason == MovedDestination || why.Reason == OtherDestinationKey)
}

// reportDestination rejects a mirror whose destination or key has changed, or marks it as partial.
func (s subject) reportDestination() {
	n := s.in.Node
	saved := s.savedTransforms[n.Name]
	if !hasMoved(saved, n) && !isRekeyed(saved, n) || isOtherSink(saved, n) {
		return
	}
	c := s.changeOf(n)

	// Flink reports a partial result only in the logs of its workers, so there even the mirror of a stream needs consent.
	isRefused := s.needsAllRows() || s.can.ForSavepoint
	if !isRefused || s.allowsPartial(n) {
		c.Partial = note(DestinationGetsChanges, *saved.Destination, *n.Destination)
		return
	}

	c.refuse(note(DestinationNeedsRows, *saved.Destination, *n.Destination), s.upgradeAdvice(n))
	switch {
	case s.can.ForSavepoint:
		c.Remedy = note(CopyRowsAdvice, Text(n.flagName()))
	case saved.Description != n.Description:
		c.Remedy = note(UpgradeMirrorAdvice)
	}
}

// describeCause returns the cause together with the tables that it concerns, which a rebuild would have named.
func (s subject) describeCause() *Note {
	reason := s.causes[s.in].reason
	switch reason.Reason {
	case NewConsumer:
		i := slices.IndexFunc(s.in.Origins, func(c *Collection) bool { return changesRows(c) && s.hasRows(c) })
		return note(WouldMissRows, s.in.Origins[i].Producer.ref())
	case OtherOrigins:
		before, now := s.originsOf(s.in)
		former := List(lists.Map(before, s.mention))
		current := List(lists.Map(now, s.mention))
		if slices.EqualFunc(former, current, haveSameTitle) {
			return note(OriginEdited, current)
		}
		return note(Rewired, former, current)
	case OtherRows:
		return s.provenEdit()
	}
	return reason
}

// upgradeAdvice returns the remedy for a consumer that needs a rebuild.
func (u *planner) upgradeAdvice(n *Node) *Note {
	if u.can.ForSavepoint {
		return note(NoRebuildsAdvice, note(StartWithoutSavepointAdvice, Text(n.flagName())))
	}
	return note(UpgradeAdvice, Text(n.flagName())).about(n)
}

// refuseUnlessExempt rejects a consumer that needs a rebuild, or marks it as partial if the user allows that.
func (u *planner) refuseUnlessExempt(c *Change, n *Node, reason, remedy *Note) {
	if u.allowsPartial(n) {
		c.Partial = note(NotRebuilt, reason)
		return
	}
	c.refuse(reason, remedy)
}

// allowsPartial reports whether -allow-partial names n or its statement.
func (u *planner) allowsPartial(n *Node) bool {
	return isNamedBy(n, u.can.AllowPartial) || slices.Contains(u.can.AllowPartial, n.flagName())
}

// haveSameTitle reports whether two transforms stand for the same part of a script, such as a table.
func haveSameTitle(a, b Arg) bool {
	former, _ := a.(Ref)
	current, _ := b.(Ref)
	return former.Title != "" && former.Title == current.Title
}

func (c *Change) refuse(reason, remedy *Note) {
	c.Verdict = Refused
	c.Details = []*Note{reason}
	c.Remedy = remedy
	c.Partial = nil
	c.Unverified = nil
}
