package upgrade

import "slices"

// A stored time keeps its offset, but not the rules of its zone. A function that adds six months to a time in
// Europe/Berlin therefore gives another result in a replay. This file finds the consumers that may be affected.

// lostZonesWithoutEdit reports whether the loss of time zones can explain why an unchanged program gives other results.
func (s subject) lostZonesWithoutEdit() bool {
	return s.IsUnchanged && s.replayDiffers() && s.isFedBy(s.in.Node, s.hasZonedTimes, map[*Node]bool{})
}

// replayDiffers reports whether the stored rows now give the consumer other input, or other results.
func (s subject) replayDiffers() bool {
	return s.hasOtherDigests() || s.hasOtherChecks() || s.hasOutdatedResults()
}

// runsFunctionsOnZonedTimes reports whether the consumer, or a function that feeds it, receives times that have lost their
// zones.
func (s subject) runsFunctionsOnZonedTimes() bool {
	return s.runsFunctions() && s.isFedBy(s.in.Node, s.hasZonedTimes, map[*Node]bool{})
}

// mayDifferByUnknownZones reports whether a lost zone may explain a difference, although no stored time has an offset.
// The winter time of Europe/London is stored like UTC.
func (s subject) mayDifferByUnknownZones() bool {
	return s.runsFunctions() && s.replayDiffers() && s.isFedBy(s.in.Node, s.hasUncheckedZones, map[*Node]bool{})
}

func (s subject) runsFunctions() bool {
	return s.in.Node.Traits.Pairs || slices.ContainsFunc(s.in.Edges, func(e Consumer) bool { return e.Node.RunsUserCode })
}

// isFedBy reports whether the times of a matching table can reach any input of a consumer, also through other consumers.
func (u *planner) isFedBy(consumer *Node, matches func(table *Node) bool, visited map[*Node]bool) bool {
	if visited[consumer] {
		return false
	}
	visited[consumer] = true

	deliversTimes := func(origin *Collection) bool {
		return matches(origin.Producer) || origin.MayHoldTimes && u.isFedBy(origin.Producer, matches, visited)
	}
	return slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.Node == consumer && slices.ContainsFunc(in.Origins, deliversTimes)
	})
}

// hasZonedTimes reports whether the checkpoint has rows of a table whose times have lost their zones. If the checkpoint
// does not record that, any offset from UTC counts as such a zone.
func (u *planner) hasZonedTimes(table *Node) bool {
	if u.hasUncheckedZones(table) && u.evidence.Replay != nil && u.evidence.Replay.Tables[table].HasOffsets {
		return true
	}
	return table.StoresTimes && u.savedTransforms[table.Name].ZonedTimes
}

// hasUncheckedZones reports whether a table has times, and the checkpoint does not record whether they had zones.
func (u *planner) hasUncheckedZones(table *Node) bool {
	return table.StoresTimes && !u.isNew(table) && !u.savedTransforms[table.Name].ZonesChecked
}
