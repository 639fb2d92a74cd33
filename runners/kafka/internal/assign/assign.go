// Package assign says which member gets which key groups.
//
// All members get equally many, also of the first few: those read the splits of a source that has few. A key group stays where it is if it can, and else goes to a member that has a copy. With
// standbys, it waits until its new member has a current one.
//
// The package is pure. Its invariant: each key group has one owner, who is none of its followers.
package assign

import (
	"cmp"
	"math/bits"
	"slices"
)

// A Member is what one says when it joins.
type Member struct {
	// Owned are the key groups that it has. No two members have the same.
	Owned []int `json:"-"`
	// Copies are those of which it has a copy of any age. It follows the logs of Current, and is at their end.
	Copies  []int `json:"copies,omitempty"`
	Current []int `json:"current,omitempty"`
	// Standbys is how many followers it wants for each key group. A member that wants none is no follower.
	Standbys int `json:"standbys,omitempty"`
}

// A Share is what a member gets.
type Share struct {
	Owns []int `json:"-"`
	// Follows are the key groups whose logs it copies. It gets Awaits, which are among them, once it has joined again with current copies.
	Follows []int `json:"follows,omitempty"`
	Awaits  []int `json:"awaits,omitempty"`
	// Moving are the key groups that have left their owners, whoever gets them. [Shares] does not set it.
	Moving []int `json:"moving,omitempty"`
}

// How little a member must read to open a key group.
const (
	cold = iota
	copied
	current
)

const nobody = -1

type table struct {
	members []Member
	warmth  [][]int // by member and key group
	owner   []int
}

// Shares returns the share of each member.
func Shares(members []Member, groups int) []Share {
	t := table{members: members, owner: slices.Repeat([]int{nobody}, groups)}
	for i, m := range members {
		t.warmth = append(t.warmth, make([]int, groups))
		for g := range groups {
			switch {
			case slices.Contains(m.Owned, g):
				t.owner[g], t.warmth[i][g] = i, current
			case slices.Contains(m.Current, g):
				t.warmth[i][g] = current
			case slices.Contains(m.Copies, g):
				t.warmth[i][g] = copied
			}
		}
	}
	shares := make([]Share, len(members))
	for g, to := range t.balanced() {
		ready := t.owner[g]
		if ready == nobody {
			ready = slices.IndexFunc(t.warmth, func(w []int) bool { return w[g] == current })
		}
		if members[to].Standbys > 0 && t.warmth[to][g] < current && ready != nobody {
			shares[to].Follows, shares[to].Awaits, to = append(shares[to].Follows, g), append(shares[to].Awaits, g), ready
		}
		shares[to].Owns = append(shares[to].Owns, g)
	}
	for i := range shares {
		t.follow(i, shares)
	}
	return shares
}

// balanced returns for each key group the member that should have it in the end. It evens out the first 2, then the first 4, and so on.
func (t table) balanced() []int {
	to, total := slices.Clone(t.owner), make([]int, len(t.members))
	for first, end := 0, 2; first < len(to); first, end = end, 2*end {
		band := to[first:min(end, len(to))]
		t.even(band, first, t.room(band, first, total))
	}
	return to
}

// room returns how many more key groups of a band each member is to get, or fewer. It adds their shares to total.
func (t table) room(band []int, first int, total []int) []int {
	room, warm := make([]int, len(t.members)), make([]int, len(t.members))
	for n, owner := range band {
		for i := range room {
			if i == owner {
				room[i]--
			} else if t.warmth[i][first+n] > cold {
				warm[i]++
			}
		}
	}
	cost := func(i int) int { // of one more: nothing if it has that already
		if room[i] < 0 {
			return 0
		} else if room[i] < warm[i] {
			return 1
		}
		return 2
	}
	for range band {
		next := 0
		for i := range room {
			if cmp.Or(total[i]-total[next], cost(i)-cost(next)) < 0 {
				next = i
			}
		}
		room[next], total[next] = room[next]+1, total[next]+1
	}
	return room
}

// even moves the key groups of a band that have no owner, or one with too many. The band begins with key group first.
func (t table) even(band []int, first int, room []int) {
	inTurn := make([]int, len(band)) // neighbours come late, so that they do not all move together
	for n := range inTurn {
		inTurn[n] = n
	}
	slices.SortFunc(inTurn, func(a, b int) int { return cmp.Compare(bits.Reverse(uint(a)), bits.Reverse(uint(b))) })
	for warmth := current; warmth >= cold; warmth-- {
		for _, orphans := range []bool{true, false} {
			for _, n := range inTurn {
				from, best := band[n], nobody
				if orphans != (from == nobody) || from != nobody && room[from] >= 0 {
					continue
				}
				for i := range room {
					if room[i] > 0 && t.warmth[i][first+n] >= warmth && (best == nobody || room[i] > room[best]) {
						best = i
					}
				}
				if best == nobody {
					continue
				}
				if band[n], room[best] = best, room[best]-1; from != nobody {
					room[from]++
				}
			}
		}
	}
}

// follow finds followers for the key groups of a member. It spreads them, so that all others get some if it dies.
func (t table) follow(owner int, shares []Share) {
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
	groups, load := shares[owner].Owns, make([]int, len(shares))
	most, found := (len(groups)*wanted+len(others)-1)/len(others), map[int][]int{}
	for warmth := current; warmth >= cold; warmth-- {
		for _, g := range groups {
			slices.SortStableFunc(others, func(a, b int) int { return cmp.Compare(load[a], load[b]) })
			for _, i := range others {
				fits := warmth == cold || t.warmth[i][g] == warmth && load[i] < most
				if fits && len(found[g]) < wanted && !slices.Contains(found[g], i) {
					found[g], load[i] = append(found[g], i), load[i]+1
				}
			}
		}
	}
	for _, g := range groups {
		for _, i := range found[g] {
			if !slices.Contains(shares[i].Follows, g) {
				shares[i].Follows = append(shares[i].Follows, g)
			}
		}
	}
}
