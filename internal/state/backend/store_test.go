package backend_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// TestDurableCellsAreSavedAsTheyWereAtTheFreeze modifies state at random while checkpoints are started and saved in
// small steps. After each checkpoint, the accumulated saved changes must equal a copy of the state taken at the Freeze
// call.
func TestDurableCellsAreSavedAsTheyWereAtTheFreeze(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newSavedModel(t)
		for range rapid.IntRange(1, 500).Draw(t, "steps") {
			m.step(t)
		}
		m.finish(t)
	})
}

type savedModel struct {
	d       *backend.Store
	keys    *ints
	windows *backend.Windows
	now     map[string]int // the current state, by entry name
	frozen  map[string]int // the state when it was frozen; nil if no checkpoint is in progress
	saved   map[string]int // all saved changes, applied one after another
}

func newSavedModel(t *rapid.T) *savedModel {
	ids := map[string]uint32{"keys": 7, "windows": 8}
	m := &savedModel{d: backend.NewStore(func(cell string) uint32 { return ids[cell] }, 4, 0, 1), now: map[string]int{}, saved: map[string]int{}}
	m.keys = openInts(m.d, "keys")
	m.windows = backend.OpenWindows(m.d, intCells("windows"), func() (backend.Keys, backend.Values) {
		return new(backend.Index[int]), backend.NewSlab[int](nil)
	})
	if err := m.d.Err(); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *savedModel) step(t *rapid.T) {
	k := rapid.IntRange(0, 20).Draw(t, "key")
	w := model.Window{Start: 0, End: model.Timestamp(rapid.IntRange(1, 3).Draw(t, "window"))}
	key, inWindow := fmt.Sprint("keys ", k), fmt.Sprint(w.End, " ", k)
	switch rapid.IntRange(0, 9).Draw(t, "step") {
	case 0, 1, 2:
		s, _ := m.keys.Upsert(k)
		*s++
		m.now[key]++
	case 3:
		if s := m.keys.Get(k); s != nil {
			*s += 100
			m.now[key] += 100
		}
	case 4:
		m.keys.Delete(k)
		delete(m.now, key)
	case 5, 6:
		table, _ := m.windows.Window(w)
		s, _ := asIntTable(table).Upsert(k)
		*s++
		m.now[inWindow]++
	case 7:
		m.windows.Drop(w)
		maps.DeleteFunc(m.now, func(name string, _ int) bool { return strings.HasPrefix(name, fmt.Sprint(w.End, " ")) })
	case 8:
		if m.frozen == nil {
			m.d.Freeze()
			m.frozen = maps.Clone(m.now)
		}
	case 9:
		if m.frozen != nil {
			m.save(t, rapid.IntRange(1, 6).Draw(t, "budget"))
		}
	}
}

func (m *savedModel) save(t *rapid.T, budget int) {
	done, err := m.d.Save(budget)
	if err != nil {
		t.Fatal(err)
	}
	if !done {
		return
	}
	changes := m.d.Changes()
	dropped := 0
	for start, end := range changes.Drops() {
		dropped++
		maps.DeleteFunc(m.saved, func(k string, _ int) bool { return k >= string(start) && k < string(end) })
	}
	for k := range changes.DeletedKeys() {
		if _, ok := m.saved[string(k)]; !ok && dropped == 0 {
			t.Fatalf("%x was deleted, but does not exist", k)
		}
		delete(m.saved, string(k))
	}
	c, err := coder.For[int]()
	if err != nil {
		t.Fatal(err)
	}
	for k, v := range changes.Puts() {
		n := 0
		if _, err := c.Decode(v[1:], &n); err != nil {
			t.Fatal(err)
		}
		m.saved[string(k)] = n
	}
	if got, want := values(m.saved), values(m.frozen); !slices.Equal(got, want) {
		t.Fatalf("saved %v, but the state at Freeze was %v", got, want)
	}
	m.frozen = nil
}

// finish completes the checkpoint in progress, takes another one, and reads it back.
func (m *savedModel) finish(t *rapid.T) {
	if m.frozen != nil {
		m.save(t, 1<<30)
	}
	m.d.Freeze()
	m.frozen = maps.Clone(m.now)
	m.save(t, 1<<30)
	again := newSavedModel(t)
	entries := map[string][]byte{}
	c, _ := coder.For[int]()
	for k, n := range m.saved {
		entries[k], _ = c.Append([]byte{0}, &n)
	}
	err := again.d.Load(backendtest.SortedEntries(entries, nil), backendtest.NeverCanceled)
	if err != nil {
		t.Fatal(err)
	}
	for k := range 21 {
		key := fmt.Sprint("keys ", k)
		s := again.keys.Get(k)
		if want, ok := m.now[key]; ok != (s != nil) || ok && *s != want {
			t.Fatalf("%s was restored as %v, want %d", key, s, want)
		}
	}
}

// values returns the values of a state, sorted. Tests compare only the values, since the keys
// are names in one state and encodings in the other.
func values(state map[string]int) []int { return slices.Sorted(maps.Values(state)) }

// A key that is repeatedly added and removed takes no more memory than a permanent one, and its last state is saved.
func TestKeyAddedAndRemoved(t *testing.T) {
	s := backendtest.New()
	c := newDueTimeTable(t, s.Open(1<<62))
	for i := range 100_000 {
		v, _ := c.Upsert(i % 3)
		*v = i
		if i < 99_999 {
			c.Delete(i % 3)
		}
	}
	if n := c.Noted(); n > 100 {
		t.Errorf("the changes of three keys were recorded %d times", n)
	}
	s.Freeze()
	s.Save(t, 1<<62, false)
	again := newDueTimeTable(t, s.Open(1<<62))
	if err := again.d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	if v := again.Get(0); v == nil || *v != 99_999 || again.Get(1) != nil {
		t.Errorf("key 0 is %v", v)
	}
}
