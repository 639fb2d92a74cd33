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
	for _, in := range slices.DeleteFunc(slices.Clone(u.job.Inputs), func(in *Input) bool { return !u.missesVersions(in) }) {
		changes := u.changesOf(in)
		if u.fillsVersions(in) {
			for _, c := range changes {
				c.Verdict = Rebuilt
				c.Details = []*Note{note(NewConsumer), note(FilledWithVersions, in.VersionTable.ref())}
			}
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

// refuseUnfilledJoins rejects the new temporal joins that a rebuild could fill. It marks the others as partial.
func (u *planner) refuseUnfilledJoins() {
	for _, in := range u.job.Inputs {
		n := in.Node
		if !in.readsStreamOfVersions() || u.hasRun(n) || !slices.ContainsFunc(in.Origins, u.wasProduced) {
			continue
		}
		switch c := u.changeOf(n); {
		case c.Verdict == Refused:
		case in.VersionTable == nil || !u.hasRun(in.VersionTable):
			c.Partial = note(MissedVersions).about(n)
		default:
			u.refuseUnlessExempt(c, n, note(WouldMissVersions), upgradeAdvice(n))
		}
	}
}
