package state

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
)

// One item in a hundred is long-lived. The memory of the other items is released soon after their removal.
func TestRemovedItemsGiveBackTheirMemory(t *testing.T) {
	const all, lag = 100_000, 1000
	var l sortedList[int]
	for at := range model.Timestamp(all) {
		l.add(item[int]{at: at, expires: neverExpires})
		if old := at - lag; old >= 0 && old%100 != 0 {
			l.removeRange(l.seek(old), l.seek(old+1))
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
	for at := range model.Timestamp(all) {
		l.add(item[int]{at: 2 * at, expires: neverExpires, v: int(at)})
	}
	seen := 0
	l.forEachInRange(model.MinTimestamp, neverExpires, model.MinTimestamp, nil, func(at model.Timestamp, v int) bool {
		if v != seen || at != model.Timestamp(2*v) {
			t.Fatalf("item %d is %d, at %d", seen, v, at)
		}
		if seen++; v%3 == 0 { // remove the first one, change the middle, and add at the end
			before := slices.Clone(l.runs)
			l.removeRange(listPosition{}, listPosition{0, 1})
			l.add(item[int]{at: all + 1, expires: neverExpires, v: -1})
			l.add(item[int]{at: 3 * all, expires: neverExpires, v: -1})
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
	var cell listCell[string]
	allocs := testing.AllocsPerRun(10, func() {
		for at := range model.Timestamp(maxRetainedItems / 2) {
			l.add(item[string]{at: -at, expires: neverExpires, v: "v"})
		}
		if cell.RecycleState(&l) {
			t.Error("a list with items is recycled")
		}
		l.removeRange(listPosition{}, listPosition{0, 1})
		if l.removeRange(listPosition{}, l.seek(neverExpires)); !cell.RecycleState(&l) || !l.Empty() {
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
	var cell listCell[int]
	for v := range 3 {
		l.add(item[int]{expires: neverExpires, v: v})
	}
	var seen []int
	l.forEachInRange(alreadyExpired, neverExpires, alreadyExpired, nil, func(_ model.Timestamp, v int) bool {
		seen = append(seen, v)
		l.removeRange(listPosition{}, l.seek(neverExpires))
		cell.RecycleState(&l)
		for range 3 {
			l.add(item[int]{expires: neverExpires, v: -1})
		}
		return true
	})
	if !slices.Equal(seen, []int{0, 1, 2}) {
		t.Errorf("the iterator saw %v", seen)
	}
}
