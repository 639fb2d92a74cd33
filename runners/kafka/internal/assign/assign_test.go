package assign

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// app simulates workers that apply their assignments. A standby catches up within one round.
type app struct {
	t       *testing.T
	groups  int
	members []Member
	shares  []Assignment
	cold    int // the number of key groups opened without a current copy, although some worker had one
}

func (a *app) round() (moved bool) {
	a.shares = Assign(a.members, a.groups)
	was := slices.Clone(a.members)
	owners := make([]int, a.groups)
	for i, s := range a.shares {
		m := &a.members[i]
		for _, g := range s.Owns {
			warm := func(m Member) bool { return slices.Contains(m.Owned, g) || slices.Contains(m.Current, g) }
			if owners[g]++; !warm(*m) && slices.ContainsFunc(was, warm) {
				a.cold++
			}
			if slices.Contains(s.Follows, g) {
				a.t.Fatalf("member %d is a standby for its own key group %d", i, g)
			}
		}
		moved = moved || !slices.Equal(m.Owned, s.Owns) || s.Awaits != nil
		m.Owned, m.Current, m.Copies = s.Owns, s.Follows, slices.Concat(m.Copies, s.Owns, s.Follows)
	}
	if slices.Min(owners) != 1 || slices.Max(owners) != 1 {
		a.t.Fatalf("owners per key group: %v, want 1 each", owners)
	}
	return moved
}

func (a *app) settle() {
	for rounds := 0; a.round(); rounds++ {
		if rounds > 4 {
			a.t.Fatalf("the assignment does not converge: %+v", a.shares)
		}
	}
	for _, m := range a.members {
		for _, first := range []int{2, 4, 8, 16, a.groups} {
			first = min(first, a.groups)
			has := slices.DeleteFunc(slices.Clone(m.Owned), func(g int) bool { return g >= first })
			if n := len(has) - first/len(a.members); n != 0 && n != 1 {
				a.t.Fatalf("the first %d key groups are unevenly assigned: %+v", first, a.shares)
			}
		}
	}
}

func TestWithStandbysNoKeyGroupMovesBeforeItsCopy(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		standbys := 1 + rng.IntN(2)
		a := &app{t: t, groups: 1 + rng.IntN(40)}
		for range 12 {
			if n := len(a.members); n > 1 && rng.IntN(3) == 0 {
				gone := rng.IntN(n)
				a.members = slices.Delete(a.members, gone, gone+1)
			} else {
				a.members = append(a.members, Member{Standbys: standbys})
			}
			a.settle()
			for g := range a.groups {
				followers := slices.DeleteFunc(slices.Clone(a.shares), func(s Assignment) bool { return !slices.Contains(s.Follows, g) })
				if want := min(standbys, len(a.members)-1); len(followers) != want || a.cold > 0 {
					t.Fatalf("seed %d: key group %d has %d standbys, want %d; %d key groups were opened without a current copy", seed, g, len(followers), want, a.cold)
				}
			}
		}
	}
}

func TestAMemberThatComesBackGetsTheKeyGroupsOfItsDisk(t *testing.T) {
	a := &app{t: t, groups: 32, members: make([]Member, 3)}
	a.settle()
	had := a.members[1].Owned
	a.members = slices.Delete(a.members, 1, 2)
	a.settle()
	a.members = append(a.members, Member{Copies: had})
	a.settle()
	if others := slices.DeleteFunc(slices.Clone(a.members[2].Owned), func(g int) bool { return slices.Contains(had, g) }); len(others) > 2 { // up to two other key groups may be assigned for balance
		t.Errorf("the member owns %v, but previously owned %v", a.members[2].Owned, had)
	}
}

func TestKeyGroupsOfADeadMemberAreSpreadImmediately(t *testing.T) {
	a := &app{t: t, groups: 36, members: slices.Repeat([]Member{{Standbys: 1}}, 4)}
	a.settle()
	a.members = a.members[1:]
	a.round()
	for _, s := range a.shares {
		if len(s.Owns) < 11 || len(s.Owns) > 13 {
			t.Errorf("a member gets %+v", s)
		}
	}
}

func TestTwoMembersShareAnyNumberOfSplits(t *testing.T) {
	const groups = 32
	alone := Member{Owned: Assign(make([]Member, 1), groups)[0].Owns}
	for name, members := range map[string][]Member{"together": {{}, {}}, "one after the other": {alone, {}}} {
		owns := Assign(members, groups)[0].Owns
		for splits := 2; splits <= groups; splits += 2 {
			if read, _ := slices.BinarySearch(owns, splits); read != splits/2 {
				t.Errorf("started %s, the first member reads %d of %d splits", name, read, splits)
			}
		}
	}
}
