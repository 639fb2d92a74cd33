package upgrade

import (
	"slices"
	"strings"
)

// This file protects the elements that wait for a side input, or for the query of a SQL lookup. They are input that has been
// read but not processed, so permission to drop a transform's state does not cover them.

// bufferSuffix follows a transform's name in the name of the state that holds those elements.
const bufferSuffix = "/waiting"

// refuseLostWaitingElements refuses to drop the state of a transform with side inputs while elements may wait in it. It must
// run after the changes have their subjects.
func (u *planner) refuseLostWaitingElements() {
	// Flink assigns state by position, and each stage refuses the state of another transform.
	if !u.old.resumes() || u.can.ForSavepoint {
		return
	}
	for i, saved := range u.old.Transforms {
		buffer := saved.Name + bufferSuffix
		c := u.changeThatDropsBuffer(saved)
		if c == nil || c.Derived && !isReloadingLookup(saved) || slices.Contains(u.can.AllowPartial, buffer) || u.isRemovedWithResults(i) {
			continue
		}

		isSQL := c.Subject != nil
		switch {
		case !u.can.MovesState:
			c.refuse(&Note{Reason: MayLoseWaitingElements, IsAboutSQL: isSQL}, note(UpgradeWaitingAdvice, Text(buffer)))
		case !u.can.Rebuilds: // the runner decides before it reads any state
			c.refuse(&Note{Reason: MayLoseWaitingElements, IsAboutSQL: isSQL}, note(RestoreWaitingAdvice, Text(buffer)))
		case u.evidence.Waiting[buffer] && isKeyLookup(saved):
			c.refuse(note(LosesPendingLookups), note(ProcessWaitingAdvice, note(NoLookupIsPending), Text(buffer)))
		case u.evidence.Waiting[buffer]:
			c.refuse(&Note{Reason: LosesWaitingElements, IsAboutSQL: isSQL}, note(ProcessWaitingAdvice, u.whenNothingWaits(), Text(buffer)))
		default:
			u.DroppedBuffers = append(u.DroppedBuffers, buffer)
		}
	}
}

// isKeyLookup reports whether t queries a table for the rows of a SQL join; see naming.Scope.KeyLookup.
func isKeyLookup(t Transform) bool {
	return t.SQL != nil && strings.HasPrefix(t.SQL.Role, "lookup in ")
}

// isReloadingLookup reports whether t joins a stream with a table that each start loads again; see naming.Scope.Join. Only its
// waiting elements could be lost.
func isReloadingLookup(t Transform) bool {
	return t.SQL != nil && strings.HasPrefix(t.SQL.Role, "reloading lookup")
}

// changeThatDropsBuffer returns the change that drops the waiting elements of a saved transform, or nil.
func (u *planner) changeThatDropsBuffer(saved Transform) *Change {
	if !saved.HasSideInputs && !isKeyLookup(saved) {
		return nil
	}
	name := saved.Name + bufferSuffix
	if !u.can.MovesState {
		// One change stands for all states of a stage, and the stage may have lost another state.
		if n := u.nodeNamed(saved.Name); n != nil && (n.Traits.LooksUp || n.Traits.CallsService) {
			return nil
		}
		name = saved.Name
	}
	for i, c := range u.Changes {
		if c.Verdict == Dropped && c.What == State && c.Name == name {
			return &u.Changes[i]
		}
	}
	return nil
}

// isRemovedWithResults reports whether no output of the job can miss the elements of the saved transform with the given
// index. A new output may be the successor of a removed one.
func (u *planner) isRemovedWithResults(index int) bool {
	// The transforms are in topological order.
	isDownstream := map[int]bool{index: true}
	isUnaffected := map[string]bool{}
	for i, t := range u.old.Transforms {
		if slices.ContainsFunc(t.From, func(from int) bool { return isDownstream[from] }) {
			isDownstream[i] = true
		}
		isUnaffected[t.Name] = !isDownstream[i]
	}
	return !slices.ContainsFunc(u.job.Nodes, func(n *Node) bool {
		isOutput := n.IsSink || len(n.Outputs) == 0
		return isOutput && !isUnaffected[n.Name]
	})
}

func (u *planner) whenNothingWaits() *Note {
	if u.can.ForApplication {
		return note(NothingWaitsInWorkers)
	}
	return note(NothingWaits)
}
