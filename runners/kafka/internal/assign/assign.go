// Package assign assigns key groups to the members of the consumer group.
//
// Members get equal numbers of key groups. They also get equal shares of the lowest-numbered key groups, because only
// those read a source that has few splits. Assignment is sticky: a key group stays with its owner if possible, and
// otherwise preferably moves to a member that has its state in a local store. With standby replicas, a key group moves
// only once its new owner's replica is up to date.
//
// The package performs no I/O. Invariant: each key group has exactly one owner, and that owner keeps no standby replica
// of it.
package assign

import (
	"cmp"
	"math/bits"
	"slices"
)

// A Member is the metadata that a member sends when it joins.
type Member struct {
	// Owned are the key groups that the member owns. No two members own the same key group.
	Owned []int `json:"-"`
	// Copies are the key groups for which the member has a local store of any age. Current are those whose standby replica is up
	// to date.
	Copies  []int `json:"copies,omitempty"`
	Current []int `json:"current,omitempty"`
	// Standbys is the number of followers (standby replicas) that the member requests for each key group. A member that
	// requests none is never a follower.
	Standbys int `json:"standbys,omitempty"`
}

// An Assignment lists the key groups that a member owns, and those for which it keeps standby replicas.
type Assignment struct {
	Owns []int `json:"-"`
	// Follows lists the key groups whose changelogs the member replicates as a standby. Awaits lists those of them that
	// the member will own once its replicas are up to date and it rejoins.
	Follows []int `json:"follows,omitempty"`
	Awaits  []int `json:"awaits,omitempty"`
	// Moving lists all key groups that have left their owners. [Assign] does not set it.
	Moving []int `json:"moving,omitempty"`
}

// How current a member's local store is: the higher the level, the less changelog the member must read to open a key group.
const (
	noLocalStore = iota
	staleLocalStore
	currentLocalStore
)

const unowned = -1

type assignmentTable struct {
	members         []Member
	localStoreLevel [][]int // by member and key group
	ownerByKeyGroup []int
}

// Assign returns the assignment of each member.
func Assign(members []Member, groups int) []Assignment {
	t := assignmentTable{members: members, ownerByKeyGroup: slices.Repeat([]int{unowned}, groups)}
	for i, m := range members {
		t.localStoreLevel = append(t.localStoreLevel, make([]int, groups))
		for g := range groups {
			switch {
			case slices.Contains(m.Owned, g):
				t.ownerByKeyGroup[g], t.localStoreLevel[i][g] = i, currentLocalStore
			case slices.Contains(m.Current, g):
				t.localStoreLevel[i][g] = currentLocalStore
			case slices.Contains(m.Copies, g):
				t.localStoreLevel[i][g] = staleLocalStore
			}
		}
	}
	assignments := make([]Assignment, len(members))
	for g, to := range t.targetOwners() {
		ready := t.ownerByKeyGroup[g]
		if ready == unowned {
			ready = slices.IndexFunc(t.localStoreLevel, func(w []int) bool { return w[g] == currentLocalStore })
		}
		if members[to].Standbys > 0 && t.localStoreLevel[to][g] < currentLocalStore && ready != unowned {
			assignments[to].Follows, assignments[to].Awaits, to = append(assignments[to].Follows, g), append(assignments[to].Awaits, g), ready
		}
		assignments[to].Owns = append(assignments[to].Owns, g)
	}
	for i := range assignments {
		t.assignStandbys(i, assignments)
	}
	return assignments
}

// targetOwners returns, for each key group, the index of the member that should own it once all moves are complete.
// It assigns the key groups in bands of doubling size: [0, 2), [2, 4), [4, 8) and so on. After each band, all key
// groups assigned so far are spread evenly over the members. This balances the lowest-numbered key groups, which are
// the only ones that read a source with few splits.
func (t assignmentTable) targetOwners() []int {
	to, total := slices.Clone(t.ownerByKeyGroup), make([]int, len(t.members))
	for first, end := 0, 2; first < len(to); first, end = end, 2*end {
		band := to[first:min(end, len(to))]
		t.rebalance(band, first, t.keyGroupDeltas(band, first, total))
	}
	return to
}

// keyGroupDeltas returns, for each member, how many key groups of a band (a range of key groups) the member should
// gain, or lose if negative. It adds each member's share of the band to the member's element of the total slice.
func (t assignmentTable) keyGroupDeltas(band []int, first int, total []int) []int {
	deltas, localStoreCounts := make([]int, len(t.members)), make([]int, len(t.members))
	for n, owner := range band {
		for i := range deltas {
			if i == owner {
				deltas[i]--
			} else if t.localStoreLevel[i][first+n] > noLocalStore {
				localStoreCounts[i]++
			}
		}
	}
	cost := func(i int) int { // cost of giving member i one more key group: zero if it can keep one that it owns
		if deltas[i] < 0 {
			return 0
		} else if deltas[i] < localStoreCounts[i] {
			return 1
		}
		return 2
	}
	for range band {
		next := 0
		for i := range deltas {
			if cmp.Or(total[i]-total[next], cost(i)-cost(next)) < 0 {
				next = i
			}
		}
		deltas[next], total[next] = deltas[next]+1, total[next]+1
	}
	return deltas
}

// rebalance reassigns the key groups in a band (a range of key groups) that have no owner, or whose owner has too many.
// The argument named first is the number of the band's lowest key group.
func (t assignmentTable) rebalance(band []int, first int, deltas []int) {
	inTurn := make([]int, len(band)) // bit-reversed order, so that adjacent key groups do not all move together
	for n := range inTurn {
		inTurn[n] = n
	}
	slices.SortFunc(inTurn, func(a, b int) int { return cmp.Compare(bits.Reverse(uint(a)), bits.Reverse(uint(b))) })
	for level := currentLocalStore; level >= noLocalStore; level-- {
		for _, orphans := range []bool{true, false} {
			order := inTurn
			if orphans { // members take these in turn, which already separates adjacent key groups
				order = slices.Sorted(slices.Values(inTurn))
			}
			for _, n := range order {
				from, best := band[n], unowned
				if orphans != (from == unowned) || from != unowned && deltas[from] >= 0 {
					continue
				}
				for i := range deltas {
					if deltas[i] > 0 && t.localStoreLevel[i][first+n] >= level && (best == unowned || deltas[i] > deltas[best]) {
						best = i
					}
				}
				if best == unowned {
					continue
				}
				if band[n], deltas[best] = best, deltas[best]-1; from != unowned {
					deltas[from]++
				}
			}
		}
	}
}

// assignStandbys picks followers for a member's key groups. It spreads them, so that all other members share the load if
// that member dies.
func (t assignmentTable) assignStandbys(owner int, assignments []Assignment) {
	var others []int
	wanted := 0
	for i, m := range t.members {
		if wanted = max(wanted, m.Standbys); i != owner && m.Standbys > 0 {
			others = append(others, i)
		}
	}
	if wanted = min(wanted, len(others)); wanted == 0 {
		return
	}
	groups, load := assignments[owner].Owns, make([]int, len(assignments))
	maxLoad, found := (len(groups)*wanted+len(others)-1)/len(others), map[int][]int{}
	for level := currentLocalStore; level >= noLocalStore; level-- {
		for _, g := range groups {
			slices.SortStableFunc(others, func(a, b int) int { return cmp.Compare(load[a], load[b]) })
			for _, i := range others {
				eligible := level == noLocalStore || t.localStoreLevel[i][g] == level && load[i] < maxLoad
				if eligible && len(found[g]) < wanted && !slices.Contains(found[g], i) {
					found[g], load[i] = append(found[g], i), load[i]+1
				}
			}
		}
	}
	for _, g := range groups {
		for _, i := range found[g] {
			if !slices.Contains(assignments[i].Follows, g) {
				assignments[i].Follows = append(assignments[i].Follows, g)
			}
		}
	}
}
