package upgrade

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file decides which consumers of tables an upgrade must rebuild or correct. [planner.decideTables] takes these steps:
//
//  1. causes.go finds the inputs that are stale for a reason of their own.
//  2. actions.go adds the inputs that depend on those, and assigns each input its work.
//  3. obstacles.go finds the stale inputs that cannot be rebuilt or corrected.
//  4. changes.go describes the outcome in the plan diff.
//  5. unverified.go adds the consumers that were not checked, or for which a replay is misleading.
//
// If the state cannot move, refusals.go replaces steps 2 to 4.
//
// Invariant: after a restore, every consumer of a table holds what the current code computes from the table's rows, or
// the upgrade is rejected, or the plan diff marks the consumer as partial or unverified.

// staleInputs maps each input whose consumer does not reflect the current rows to the reason.
type staleInputs map[*Input]*Note

// savedInput returns the checkpoint's record of an input, or nil. Its taps are in the order of the input's.
func (u *planner) savedInput(in *Input) *TableInput {
	list := u.savedTransforms[in.Node.Name].Tables
	if i := slices.IndexFunc(list, func(t TableInput) bool { return t.Port == in.Port }); i >= 0 && !u.isNew(in.Node) {
		saved := list[i]
		saved.Taps = alignTaps(in.Taps, saved.Taps)
		return &saved
	}
	return nil
}

// isNew reports whether n has not run before.
func (u *planner) isNew(n *Node) bool {
	saved := u.savedTransforms[n.Name]
	isReplaced := DescriptionsDiffer(saved.Kind, n.Kind) && n.Class != model.Exchange || isOtherDestination(saved, n)

	// A mirror with another destination starts again only if it can receive all rows.
	isRefilled := u.can.MovesState && (hasMoved(saved, n) || isRekeyed(saved, n))
	return !u.hasRun(n) || saved.Unopened || isReplaced || isRefilled
}

// hasRun reports whether the old job had a source or consumer with n's name.
func (u *planner) hasRun(n *Node) bool {
	saved, known := u.savedTransforms[n.Name]
	return known || saved.HasStage
}

// isNewInput reports whether an input has not received anything before.
func (u *planner) isNewInput(in *Input) bool { return u.isNew(in.Node) || u.isAddedInput(in) }

// isAddedInput reports whether an existing transform has gained an input, or has not stored that input before.
func (u *planner) isAddedInput(in *Input) bool {
	saved := u.savedTransforms[in.Node.Name]
	if u.isNew(in.Node) || len(saved.From) == 0 { // early checkpoints do not record the graph
		return false
	}
	wasStateless := saved.Kind != in.Node.Kind && !saved.HasState
	return in.Port >= len(saved.From) || wasStateless && !in.Mirror
}

// hasDigests reports whether the version that took the checkpoint recorded what its consumers received.
func (u *planner) hasDigests() bool { return !u.old.LacksDigests }

// hasVerdict reports whether a state of n has one of the verdicts, without regard to tables.
func (u *planner) hasVerdict(n *Node, verdicts ...Verdict) bool {
	return slices.ContainsFunc(u.baseChanges, func(c Change) bool {
		return c.What == State && u.ownerOf(c) == n.Name && slices.Contains(verdicts, c.Verdict)
	})
}

// ownerOf returns the name of the transform whose state a change concerns.
func (u *planner) ownerOf(c Change) string {
	if u.can.MovesState {
		return TransformOf(c.Name)
	}
	return c.Name
}

// decideTables updates the changes for the consumers of tables.
func (u *planner) decideTables() {
	u.baseChanges = slices.Clone(u.Changes)
	if !u.old.resumes() {
		return
	}

	for _, in := range u.job.Inputs {
		u.causes[in] = u.causeOf(in)
	}

	if u.can.MovesState {
		u.planRebuilds()
	} else {
		u.refuseStaleInputs()
	}

	u.reportPartialConsumers()
	u.reportVersions()
	u.reportEditedStreams()
	u.reportUnverified()
	u.attributeToStatements()
}

// planRebuilds rebuilds or corrects the stale inputs, and rejects those for which that is impossible or forbidden.
func (u *planner) planRebuilds() {
	// Required causes come first, so that an optional one is judged only by the obstacles that it adds.
	for _, in := range u.job.Inputs {
		if c := u.causes[in]; c.urgency == required {
			u.markStale(u.stale, in, c)
		}
	}
	for _, in := range u.job.Inputs {
		c := u.causes[in]
		takesPrecautions := u.can.mayRebuild() && !u.can.NoPrecautions
		if c.urgency == optional || c.urgency == precautionary && takesPrecautions {
			u.markStaleIfPossible(in, c)
		}
	}

	for _, in := range u.job.Inputs {
		u.assignAction(in)
	}
	u.markPartialConsumers()
	u.report()
}

// markStaleIfPossible marks an input as stale, unless the upgrade would be rejected because of it, or a precaution would
// overwrite results that may be right.
func (u *planner) markStaleIfPossible(in *Input, c cause) {
	with := staleInputs{}
	for _, other := range u.job.Inputs {
		if why := u.stale[other]; why != nil {
			with[other] = why
		}
	}
	if u.subjectOf(in).hasRefusedState() { // the job cannot start without this rebuild
		c.urgency = required
	}
	u.markStale(with, in, c)
	if len(u.obstacles(with)) > len(u.obstacles(u.stale)) {
		return
	}
	for other := range with {
		if c.urgency == precautionary && u.stale[other] == nil && u.subjectOf(other).isUnsafeToRecompute() {
			return
		}
	}
	u.stale = with
}

// isPrecautionary reports whether u rebuilds or corrects something, but only as a precaution.
func (u *planner) isPrecautionary() bool {
	isCertain := func(in *Input) bool { return u.stale[in] != nil && u.causes[in].urgency > precautionary }
	return len(u.Rebuilt)+len(u.Corrected) > 0 && !slices.ContainsFunc(u.job.Inputs, isCertain)
}
