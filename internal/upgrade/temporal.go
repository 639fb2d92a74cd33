package upgrade

import "slices"

// This file finds the temporal joins that an upgrade adds to a stream of updates that the job has been reading. Such a
// join would find no version of a key until the key's next update.

// missesVersions reports whether an input holds the versions of a new temporal join, and has missed earlier ones.
func (u *planner) missesVersions(in *Input) bool {
	return in.readsStreamOfVersions() && u.old.resumes() && u.isNew(in.Node) && !u.isFedOnlyByNew(in)
}

// reportVersions adds the new temporal joins to u.
func (u *planner) reportVersions() {
	u.reportInheritedVersions()
	for _, in := range slices.DeleteFunc(slices.Clone(u.job.Inputs), func(in *Input) bool { return !u.missesVersions(in) }) {
		changes := u.changesOf(in)
		if u.fillsVersions(in) {
			for _, c := range changes {
				c.Verdict = Rebuilt
				c.Details = []*Note{note(NewConsumer), note(FilledWithVersions, in.VersionTable.ref())}
			}
			continue
		}
		hasStoredVersions := in.VersionTable != nil && u.hasRun(in.VersionTable) || u.dropsVersionsOf(in)
		if !u.can.MovesState && hasStoredVersions && changes[0].Verdict != Refused {
			u.refuseUnlessExempt(changes[0], in.Node, note(WouldMissVersions), u.upgradeAdvice(in.Node))
			continue
		}
		changes[0].Partial = note(MissedVersions).about(in.Node)
	}
}

// readsStreamOfVersions reports whether the input holds the versions of a temporal join, and they come from a stream. The
// changelog of a table does not count, because a new consumer of it receives the table's rows anyway.
func (in *Input) readsStreamOfVersions() bool { return in.HoldsVersions && !in.isFromTable() }

// fillsVersions reports whether a new temporal join gets the current rows of a table as its first versions.
func (u *planner) fillsVersions(in *Input) bool {
	return u.missesVersions(in) && u.can.mayRebuild() && in.VersionTable != nil && u.isReadable(in.VersionTable.Outputs[0])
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
