package state

import (
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/millrace/millrace/internal/util/slicepool"
	"github.com/millrace/millrace/model"
)

// One item in a hundred is long-lived. The memory of the other items is released soon after their removal.
func TestRemovedItemsGiveBackTheirMemory(t *testing.T) {
	const all, lag = 100_000, 1000
	var l sortedList[int]
	pool := new(slicepool.Pool[item[int]])
	for at := range model.Timestamp(all) {
		l.add(item[int]{at: at, expires: neverExpires}, pool)
		if old := at - lag; old >= 0 && old%100 != 0 {
			l.removeRange(l.seek(old), l.seek(old+1), pool)
		}
	}
	items, room := 0, 0
	for _, r := range l.runs {
		items += len(r.items)
		room += cap(r.items)
	}
	if want := all/100 + lag*99/100; items != want || room > 4*want {
		t.Errorf("got %d items, want %d; capacity is %d", items, want, room)
	}
}

// An iterator sees a snapshot from the start of the iteration, regardless of later changes. A change copies only the
// sorted runs that it modifies.
func TestIterationSeesASnapshot(t *testing.T) {
	const all = 10 * maxRunLen
	var l sortedList[int]
	pool := new(slicepool.Pool[item[int]])
	for at := range model.Timestamp(all) {
		l.add(item[int]{at: 2 * at, expires: neverExpires, v: int(at)}, pool)
	}
	seen := 0
	l.forEachInRange(model.MinTimestamp, neverExpires, model.MinTimestamp, nil, func(at model.Timestamp, v int) bool {
		if v != seen || at != model.Timestamp(2*v) {
			t.Fatalf("item %d is %d, at %d", seen, v, at)
		}
		if seen++; v%3 == 0 { // remove the first one, change the middle, and add at the end
			before := slices.Clone(l.runs)
			l.removeRange(listPosition{}, listPosition{0, 1}, pool)
			l.add(item[int]{at: all + 1, expires: neverExpires, v: -1}, pool)
			l.add(item[int]{at: 3 * all, expires: neverExpires, v: -1}, pool)
			copied := 0
			for _, r := range l.runs {
				if !slices.ContainsFunc(before, func(b sortedRun[int]) bool { return &b.items[0] == &r.items[0] }) {
					copied++
				}
			}
			if copied > 5 {
				t.Fatalf("%d of %d runs were copied", copied, len(before))
			}
		}
		return true
	})
	if seen != all {
		t.Errorf("%d items were seen, want %d", seen, all)
	}
}

// Repeatedly filling and emptying a list does not allocate.
func TestAnEmptiedListIsUsedAgain(t *testing.T) {
	var l sortedList[string]
	pool := new(slicepool.Pool[item[string]])
	var cell listCell[string]
	allocs := testing.AllocsPerRun(10, func() {
		for at := range model.Timestamp(maxRetainedItems / 2) {
			l.add(item[string]{at: -at, expires: neverExpires, v: "v"}, pool)
		}
		if cell.RecycleState(&l) {
			t.Error("a list with items is recycled")
		}
		l.removeRange(listPosition{}, listPosition{0, 1}, pool)
		if l.removeRange(listPosition{}, l.seek(neverExpires), pool); !cell.RecycleState(&l) || !l.Empty() {
			t.Errorf("%+v is not recycled", l)
		}
	})
	if allocs > 0 {
		t.Errorf("each round allocates %v times", allocs)
	}
}

// An iterator still sees its items after the list has been emptied and reused for another key.
func TestIterationSurvivesListReuse(t *testing.T) {
	var l sortedList[int]
	pool := new(slicepool.Pool[item[int]])
	var cell listCell[int]
	for v := range 3 {
		l.add(item[int]{expires: neverExpires, v: v}, pool)
	}
	var seen []int
	l.forEachInRange(alreadyExpired, neverExpires, alreadyExpired, nil, func(_ model.Timestamp, v int) bool {
		seen = append(seen, v)
		l.removeRange(listPosition{}, l.seek(neverExpires), pool)
		cell.RecycleState(&l)
		for range 3 {
			l.add(item[int]{expires: neverExpires, v: -1}, pool)
		}
		return true
	})
	if !slices.Equal(seen, []int{0, 1, 2}) {
		t.Errorf("the iterator saw %v", seen)
	}
}

// Lists that share a pool do not affect each other, or an iterator that is active while they change.
func TestListsThatShareAPoolStayIndependent(t *testing.T) {
	random, pool := rand.New(rand.NewPCG(1, 2)), new(slicepool.Pool[item[int]])
	var lists [3]sortedList[int]
	var want [3][]item[int]
	next := 0
	change := func() {
		i, at := random.IntN(len(lists)), model.Timestamp(random.IntN(1000))
		l := &lists[i]
		if next++; random.IntN(150) > 0 {
			e := item[int]{at, neverExpires, next}
			l.add(e, pool)
			position := sort.Search(len(want[i]), func(k int) bool { return want[i][k].at > at })
			want[i] = slices.Insert(want[i], position, e)
		} else if from, to := l.seek(at-600), l.seek(at+600); from.before(to) {
			l.removeRange(from, to, pool)
			want[i] = slices.DeleteFunc(want[i], func(e item[int]) bool { return at-600 <= e.at && e.at < at+600 })
		}
	}
	for round := range 600 {
		for range 20 {
			change()
		}
		i := round % len(lists)
		snapshot := slices.Clone(want[i])
		var got []item[int]
		lists[i].forEachInRange(alreadyExpired, neverExpires, alreadyExpired, nil, func(at model.Timestamp, v int) bool {
			if got = append(got, item[int]{at, neverExpires, v}); round%2 == 0 {
				change()
			}
			return true
		})
		if !slices.Equal(got, snapshot) {
			t.Fatalf("round %d: list %d has %v, want %v", round, i, got, snapshot)
		}
	}
}
