package upgrade

import (
	"slices"
	"strings"
)

// This file finds the temporal joins that an upgrade adds to a stream of updates that the job has been reading. Such a
// join would find no version of a key until the key's next update, so it is filled from a stored table or refused.

// missesVersions reports whether an input holds the versions of a new temporal join, and has missed earlier ones.
func (u *planner) missesVersions(in *Input) bool {
	return in.readsStreamOfVersions() && u.old.resumes() && u.isNew(in.Node) && !u.isFedOnlyByNew(in)
}

// reportVersions adds the new and edited temporal joins to u.
func (u *planner) reportVersions() {
	u.reportInheritedVersions()
	for _, in := range u.job.Inputs {
		if u.missesVersions(in) {
			u.reportNewJoin(in)
		}
		if columns := u.columnsWithoutVersions(in); columns != nil {
			u.refuseJoinUnlessExempt(in, note(UsesUnstoredColumns, Text(strings.Join(columns, ", "))), note(StoreColumnsAdvice))
		}
	}
}

// reportNewJoin fills a join that has missed versions, or rejects it with the remedy that would give it those versions.
func (u *planner) reportNewJoin(in *Input) {
	changes := u.changesOf(in)
	hasStoredVersions := in.VersionTable != nil && u.hasRun(in.VersionTable) || u.dropsVersionsOf(in)
	switch {
	case u.fillsVersions(in):
		for _, c := range changes {
			c.Verdict = Rebuilt
			c.Details = []*Note{note(NewConsumer), note(FilledWithVersions, in.VersionTable.ref())}
		}
	case changes[0].Verdict == Refused:
	case !u.can.MovesState && hasStoredVersions, u.can.ForSavepoint: // Flink cannot gain a source
		u.refuseUnlessExempt(changes[0], in.Node, note(WouldMissVersions), u.upgradeAdvice(in.Node))
	case u.can.MovesState && u.hasReadableVersions(in):
		u.refuseJoinUnlessExempt(in, note(WouldMissVersions), u.noRebuildAdvice())
	default:
		u.refuseJoinUnlessExempt(in, note(WouldMissVersions), note(RereadVersionsAdvice).about(in.Node))
	}
}

// refuseJoinUnlessExempt rejects a temporal join that may not find existing rows, or marks it as partial if the user allows that.
func (u *planner) refuseJoinUnlessExempt(in *Input, reason, remedy *Note) {
	switch c := u.changesOf(in)[0]; {
	case c.Verdict == Refused:
	case u.allowsPartial(in.Node):
		c.Partial = reason
	default:
		c.refuse(reason, note(OrAcceptMissesAdvice, remedy, Text(in.Node.flagName())))
	}
}

// columnsWithoutVersions returns the columns whose past values an edited temporal join needs, although no table has stored them.
func (u *planner) columnsWithoutVersions(in *Input) []string {
	if !in.HoldsVersions {
		return nil
	}

	// The table lists the columns for all its joins, but a join whose consumers are all unchanged uses only stored ones.
	isEdited := func(n *Node) bool {
		return n.SQL != nil && !u.hasSameQuery(n) && slices.Contains(upstreamNodes(n), in.Node)
	}
	for _, n := range upstreamNodes(in.collection().Producer) {
		if n.UnstoredJoinColumns != nil && slices.ContainsFunc(u.job.Nodes, isEdited) {
			return n.UnstoredJoinColumns
		}
	}
	return nil
}

// readsStreamOfVersions reports whether the input holds the versions of a temporal join, and they come from a stream. The
// changelog of a table does not count, because a new consumer of it receives the table's rows anyway.
func (in *Input) readsStreamOfVersions() bool { return in.HoldsVersions && !in.isFromTable() }

// fillsVersions reports whether a new temporal join gets the current rows of a table as its first versions.
func (u *planner) fillsVersions(in *Input) bool {
	return u.missesVersions(in) && u.can.mayRebuild() && u.hasReadableVersions(in)
}

// hasReadableVersions reports whether the checkpoint has a table with the latest versions of a temporal join.
func (u *planner) hasReadableVersions(in *Input) bool {
	return in.VersionTable != nil && u.isReadable(in.VersionTable.Outputs[0])
}

// mayInheritVersions reports whether any temporal join with the input's origins stores the same versions. Versions have all
// columns of their table, and the name of the table's source covers those.
func (in *Input) mayInheritVersions() bool {
	isUnknown := func(c *Collection) bool { return c.Producer.KeyedTable == "" }
	return in.readsStreamOfVersions() && isInScript(in.Node) && !slices.ContainsFunc(in.Origins, isUnknown)
}

// inheritVersions pairs each edited temporal join with the join that it replaces. An example is a join that selects another
// column of its stream.
func (m *sqlMatch) inheritVersions() {
	for _, in := range m.Inputs {
		n := in.Node
		if !in.mayInheritVersions() || !m.isUnmatched(n) {
			continue
		}
		sources := sourcesKey(m.current, n.Transform, n.SQL.Scope)
		for i, t := range m.old.Transforms {
			if t.Kind != n.Kind || t.SQL == nil || t.SQL.Scope != n.SQL.Scope || m.isTaken(i) {
				continue
			}

			// The join keeps its watermark, so the events of another source could be late.
			origins, _ := savedPathOf(m.old, t, in)
			if slices.Equal(origins, in.originNames()) && sourcesKey(m.old.Transforms, t, t.SQL.Scope) == sources {
				m.saved[n] = i
				m.inheritsVersions[n] = true
				break
			}
		}
	}
}

func (u *planner) reportInheritedVersions() {
	for _, in := range u.job.Inputs {
		if !in.HoldsVersions || !u.evidence.Matching.InheritsVersions[in.Node] {
			continue
		}
		for _, c := range u.changesOf(in) {
			switch c.Verdict {
			case Migrated:
				c.Details = []*Note{note(InheritedVersions)}
			case Dropped:
				c.Details = []*Note{note(DropsWaitingEvents)}
			}
		}
	}
}

// dropsVersionsOf reports whether a stage is dropped whose versions the input could inherit in a checkpoint.
func (u *planner) dropsVersionsOf(in *Input) bool {
	n := in.Node
	return in.mayInheritVersions() && slices.ContainsFunc(u.old.Transforms, func(t Transform) bool {
		return u.nodeNamed(t.Name) == nil && hasSimilarRole(t.Name, n.Query) && u.old.hadOriginsOf(t, in)
	})
}
