package state_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A fakeStateHost stores the state cells of one key and window. It can encode and decode them.
type fakeStateHost struct {
	*binding.Frame
	layout *binding.Layout
	slots  []binding.CellState
	clocks [2]model.Timestamp
	wakes  [2]model.Timestamp // the next expiry time in each time domain; 0 means unset
}

func newFakeStateHost(t interface{ Fatal(...any) }, cells ...state.Cell) *fakeStateHost {
	layout, err := binding.Bind(nil, cells)
	if err != nil {
		t.Fatal(err)
	}
	h := &fakeStateHost{layout: layout, slots: make([]binding.CellState, len(layout.Specs))}
	h.Frame = binding.NewFrame(layout, h)
	h.Begin()
	return h
}

func (h *fakeStateHost) CellState(i int) binding.CellState { return h.slots[i] }

func (h *fakeStateHost) Change(i int) binding.CellState {
	if h.slots[i] == nil {
		h.slots[i] = h.layout.Specs[i].New()
	}
	return h.slots[i]
}

func (h *fakeStateHost) Drop(i int) {
	if h.slots[i] != nil && h.layout.Specs[i].Recycle(h.slots[i]) && !h.slots[i].Empty() && h.layout.Specs[i].Kind != binding.KindValue {
		panic("a recycled slot holds something")
	}
	h.slots[i] = nil
}

func (h *fakeStateHost) Wake(c binding.Clock, t model.Timestamp) {
	if h.wakes[c] == 0 || t < h.wakes[c] {
		h.wakes[c] = t
	}
}

func (h *fakeStateHost) Time(c binding.Clock) model.Timestamp { return h.clocks[c] }
func (h *fakeStateHost) Expiry() model.Timestamp              { return model.EndOfGlobalWindow }

func (h *fakeStateHost) SetTimer(int, string, binding.TimerSetting) error {
	return errors.New("no timers here")
}
func (h *fakeStateHost) ClearTimer(int, string) {}

// sweep removes expired contents, if any are due.
func (h *fakeStateHost) sweep() {
	for c, at := range h.wakes {
		if at == 0 || at > h.clocks[c] {
			continue
		}
		h.wakes[c] = 0
		for i, spec := range h.layout.Specs {
			if h.slots[i] == nil || spec.TTL == 0 || int(spec.Clock) != c {
				continue
			}
			if next := spec.Expire(h.slots[i], h.clocks[c]); next <= model.MaxTimestamp {
				h.Wake(binding.Clock(c), next)
			}
			if h.slots[i].Empty() {
				h.slots[i] = nil
			}
		}
	}
}

// evict simulates an eviction by encoding and decoding all state cells.
func (h *fakeStateHost) evict(t interface{ Fatalf(string, ...any) }) {
	for i, s := range h.slots {
		if s == nil {
			continue
		}
		spec := h.layout.Specs[i]
		b, err := spec.Append([]byte("x"), s)
		if err != nil {
			t.Fatalf("writing %s: %v", spec.Name, err)
		}
		back, rest, err := spec.Decode(append(b[1:], "rest"...))
		if err != nil || string(rest) != "rest" {
			t.Fatalf("reading %s: rest %q, %v", spec.Name, rest, err)
		}
		h.slots[i] = back
	}
}

func TestTruncatedCellIsRejected(t *testing.T) {
	sum := state.NewCombining("sum", sums{}, state.ExpireAfterEventTime(hour))
	value := state.NewValue[string]("value", state.ExpireAfterEventTime(hour))
	bag := state.NewBag[string]("bag", state.ExpireAfterEventTime(hour))
	dict := state.NewMap[string, string]("map", state.ExpireAfterEventTime(hour))
	set := state.NewSet[string]("set", state.ExpireAfterEventTime(hour))
	multi := state.NewMultimap[string, string]("multimap", state.ExpireAfterEventTime(hour))
	list := state.NewOrderedList[string]("list", state.ExpireAfterEventTime(hour))
	h := newFakeStateHost(t, sum, value, bag, dict, set, multi, list)
	sum.Add(h, 300)
	value.Set(h, "v")
	bag.Add(h, "b")
	dict.Put(h, "k", "v")
	set.Add(h, "s")
	multi.Add(h, "k", "v")
	list.Add(h, 7, "l")
	for i, spec := range h.layout.Specs {
		whole, err := spec.Append(nil, h.slots[i])
		if err != nil {
			t.Fatal(err)
		}
		for n := range whole {
			if _, _, err := spec.Decode(whole[:n]); err == nil {
				t.Errorf("the first %d of %d bytes of a %v were decoded as a complete value", n, len(whole), spec.Kind)
			}
		}
	}
	h.evict(t)
	if got := []any{sum.Get(h), value.Get(h), bag.Len(h), dict.Get(h, "k"), set.Has(h, "s"), multi.Has(h, "k"), list.Len(h)}; got[0] != 300 || got[1] != "v" || got[2] != 1 || got[3] != "v" || got[4] != true || got[5] != true || got[6] != 1 {
		t.Errorf("read back: %v", got)
	}
}
