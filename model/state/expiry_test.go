package state_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// An out-of-order element must not shorten the TTL of values added by an element with a later timestamp.
func TestEarlierAddDoesNotShortenTheTTL(t *testing.T) {
	ttl := state.ExpireAfterEventTime(60 * time.Microsecond)
	seen := state.NewSet[string]("seen", ttl)
	sum := state.NewCombining("sum", sums{}, ttl)
	h := newFakeStateHost(t, seen, sum)
	add := func(at model.Timestamp) {
		h.clocks[binding.EventTime] = at // the event time of the call; the watermark is before all of them
		seen.Add(h, "a")
		sum.Add(h, 1)
	}
	add(100)
	add(50)
	for _, want := range []struct {
		at  model.Timestamp
		has bool
		sum int
	}{{120, true, 2}, {159, true, 2}, {160, false, 0}} {
		h.clocks[binding.EventTime] = want.at
		h.sweep()
		h.evict(t)
		if has, got := seen.Has(h, "a"), sum.Get(h); has != want.has || got != want.sum {
			t.Errorf("at %d: value present: %v, sum %d; want %v and %d", want.at, has, got, want.has, want.sum)
		}
	}
	if err := h.End(); err != nil {
		t.Fatal(err)
	}
}

// A new program version increases the TTL. The values that it adds may have earlier timestamps than the old version's
// values, although the old values expire first.
func TestALongerExpiryKeepsFreshValues(t *testing.T) {
	with := func(ttl time.Duration) (*fakeStateHost, state.OrderedList[string]) {
		list := state.NewOrderedList[string]("visits", state.ExpireAfterEventTime(ttl))
		return newFakeStateHost(t, list), list
	}
	before, old := with(10 * time.Microsecond)
	old.Add(before, 110, "old")
	now, list := with(60 * time.Microsecond)
	b, err := before.layout.Specs[0].Append(nil, before.slots[0])
	if err != nil {
		t.Fatal(err)
	}
	if now.slots[0], _, err = now.layout.Specs[0].Decode(b); err != nil {
		t.Fatal(err)
	}
	list.Add(now, 100, "fresh")
	for _, want := range []struct {
		at   model.Timestamp
		left int
	}{{115, 2}, {130, 1}, {159, 1}, {160, 0}} {
		now.clocks[binding.EventTime] = want.at
		now.Wake(binding.EventTime, want.at)
		now.sweep()
		if n := list.Len(now); n != want.left {
			t.Errorf("at %d, there are %d values, want %d", want.at, n, want.left)
		}
	}
}

// Len of a large cell uses an index, which must agree with an iteration at any event time.
func TestLenOfLargeCellsWithAnExpiry(t *testing.T) {
	ttl := state.ExpireAfterEventTime(400 * time.Microsecond)
	entries := state.NewMap[int, int]("map", ttl)
	set := state.NewSet[int]("set", ttl)
	bag := state.NewBag[int]("bag", ttl)
	h := newFakeStateHost(t, entries, set, bag)
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 6000 {
		h.clocks[binding.EventTime] = model.Timestamp(i / 2)
		switch r.IntN(1000) {
		case 0, 1:
			h.sweep()
		case 2:
			h.evict(t)
		}

		h.clocks[binding.EventTime] += model.Timestamp(r.IntN(300))
		k := r.IntN(500)
		if r.IntN(5) == 0 {
			entries.Remove(h, k)
			set.Remove(h, k)
		} else {
			entries.Put(h, k, i)
			set.Add(h, k)
			bag.Add(h, k)
		}
		got := [...]int{entries.Len(h), set.Len(h), bag.Len(h)}
		want := [...]int{len(maps.Collect(entries.All(h))), len(slices.Collect(set.All(h))), len(slices.Collect(bag.All(h)))}
		if got != want {
			t.Fatalf("step %d: the lengths are %v, want %v", i, got, want)
		}
	}
}
