package upgrade

// This file applies to a checkpoint whose tables are not replayed, because Kafka workers restore it.

// reportUnreplayedTables rejects edited SQL between tables and their consumers, and lists the consumers of another program
// as unverified.
func (u *planner) reportUnreplayedTables() {
	for _, in := range u.job.Inputs {
		if _, existed := u.savedTransforms[in.Node.Name]; !existed || !in.isFromTable() {
			continue
		}
		isEdited := len(u.originsWithEditedSQL(in)) > 0 || u.isRewiredByScript(in)
		isSameScript := dependsOnlyOnSQL(in.Node) && !u.hasOtherLogic(in)
		if !isEdited && (u.old.Program == u.job.Program || isSameScript) {
			continue
		}

		switch c := u.firstChangeOf(in.Node); {
		case c.Verdict == Refused:
		case isEdited:
			c.Unverified = nil
			u.refuseUnlessExempt(c, in.Node, note(EditedSQL), u.noRebuildAdvice())
		case c.Partial != nil:
		case u.old.Program == "":
			c.Unverified = note(UncheckedByRestore, note(UnknownProgram))
		default:
			c.Unverified = note(UncheckedByRestore, note(OtherProgram))
		}
	}
}

// isRewiredByScript reports whether an edited script feeds an input from other transforms, as after the sides of a join are
// swapped. Only a replay could show that the rows are the same.
func (u *planner) isRewiredByScript(in *Input) bool {
	return dependsOnlyOnSQL(in.Node) && u.savedInput(in) != nil && u.isRewired(in) && !u.isFedByNewHelper(in)
}

// firstChangeOf returns the first change that concerns a consumer. It adds one if there is none.
func (u *planner) firstChangeOf(n *Node) *Change {
	for i, c := range u.Changes {
		isOwnState := c.What == State && TransformOf(c.Name) == n.Name
		if c.Verdict != Dropped && (c.Name == n.Name || isOwnState) {
			return &u.Changes[i]
		}
	}
	c := u.appendChange(Kept, Sink, n)
	c.Subject = verbatim(n.ref().Title)
	return c
}
