package engine

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A journalSample contains saved state that uses journals, and the complete encoded state of each key.
type journalSample struct {
	Keys, Values [][]byte
	Contents     map[string][]byte
}

// sample returns the stored sample for this kind of operator. It records a new sample only if none exists.
func (kind testOperatorKind) sample(t *testing.T) (saved, contents map[string][]byte) {
	path := "testdata/journals/" + strings.ReplaceAll(kind.name, " ", "_") + ".json"
	var s journalSample
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		most := 0
		kind.live(t, 1, 300, func(saved, contents map[string][]byte) {
			if n := len(partsIn(saved)); n > most {
				most, s = n, journalSample{Contents: contents}
				for _, k := range slices.Sorted(maps.Keys(saved)) {
					s.Keys, s.Values = append(s.Keys, []byte(k)), append(s.Values, saved[k])
				}
			}
		})
		b, _ = json.Marshal(s)
		t.Fatalf("%s was missing, and is recorded now: %v", path, os.WriteFile(path, append(b, '\n'), 0o644))
	}
	if err := json.Unmarshal(b, &s); err != nil {
		t.Fatal(err)
	}
	saved = map[string][]byte{}
	for i, k := range s.Keys {
		saved[string(k)] = s.Values[i]
	}
	return saved, s.Contents
}

func TestStoredJournalsOpen(t *testing.T) {
	for _, kind := range testOperatorKinds {
		t.Run(kind.name, func(t *testing.T) {
			dir := backendtest.New()
			saved, want := kind.sample(t)
			dir.Durable = saved
			s, d := kind.reopen(t, dir, 1<<30, model.MinTimestamp)
			for s.keys.LoadNextSpilledBatch() {
			}
			if d.Failure() != nil {
				t.Fatal(d.Failure())
			}
			sameContents(t, s.contents(t), want)
		})
	}
}

func TestNonSpillingStoreReplacesJournals(t *testing.T) {
	kind := testOperatorKinds[0]
	saved, want := kind.sample(t)
	_, d, err := kind.loadAll(t, saved)
	d.Freeze()
	if done, failed := d.Save(100); err != nil || !done || failed != nil {
		t.Fatal(err, done, failed)
	}
	changes := d.Changes()
	for k := range changes.DeletedKeys() {
		delete(saved, string(k))
	}
	for k, v := range changes.Puts() {
		saved[string(k)] = v
	}
	s, _, err := kind.loadAll(t, saved)
	if left := partsIn(saved); err != nil || len(left) > 0 {
		t.Fatalf("%d parts are left: %v", len(left), err)
	}
	sameContents(t, s.contents(t), want)
}

func TestJournalsAreConvertedToOtherKeyGroups(t *testing.T) {
	for _, kind := range testOperatorKinds {
		t.Run(kind.name, func(t *testing.T) {
			saved, want := kind.sample(t)
			converted, got := map[string][]byte{}, map[string][]byte{}
			for index := range 2 {
				d := backend.NewStore(func(string) uint32 { return 1 }, 2, index, 2)
				d.EnableKeyGroupConversion(4)
				kind.open(t, d)
				err := d.Load(backendtest.SortedEntries(saved, nil), backendtest.NeverCanceled)
				d.MarkAllDirty()
				d.Freeze()
				if done, failed := d.Save(100); err != nil || !done || failed != nil {
					t.Fatal(err, done, failed)
				}
				changes := d.Changes()
				for k := range changes.DeletedKeys() {
					t.Errorf("new state removes the key %x", k)
				}
				for k, v := range changes.Puts() {
					converted[string(k)] = v
				}
			}
			for index := range 2 {
				d := backend.NewStore(func(string) uint32 { return 1 }, 2, index, 2)
				s := kind.open(t, d)
				if err := d.Load(backendtest.SortedEntries(converted, nil), backendtest.NeverCanceled); err != nil {
					t.Fatal(err)
				}
				maps.Copy(got, s.contents(t))
			}
			if sameContents(t, got, want); len(converted) != len(want) {
				t.Errorf("%d keys were saved as %d entries", len(want), len(converted))
			}
		})
	}
}

func TestLargeValuesAfterManySmallOnesMakeNoHugePart(t *testing.T) {
	const room, small, large = 1 << 20, 2000, 300
	kind := testOperatorKind{open: oneCell(global(), func() (state.Cell, func(state.Scope, int)) {
		c := state.NewBag[[]int]("bag")
		return c, func(s state.Scope, n int) { c.Add(s, make([]int, n)) }
	})}
	dir := backendtest.New()
	s, _ := kind.reopen(t, dir, room, model.MinTimestamp)
	sizes := slices.Concat(slices.Repeat([]int{1}, small), slices.Repeat([]int{4000}, large), slices.Repeat([]int{1}, small))
	for _, n := range sizes {
		s.element("k", 0, model.GlobalWindow, n, 1)
	}
	dir.Freeze()
	dir.Save(t, 100, false)
	for _, part := range partsIn(dir.Durable) {
		if n := len(dir.Durable[part]); n > room/2 {
			t.Errorf("a part has %d bytes", n)
		}
	}
	loaded, _, err := kind.loadAll(t, dir.Durable)
	if err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(loaded.contents(t), s.contents(t), slices.Equal) {
		t.Error("the bag's values differ after loading")
	}
}

func TestAMissingPartIsAnError(t *testing.T) {
	kind := testOperatorKinds[0]
	whole, _ := kind.sample(t)
	for _, part := range partsIn(whole) {
		dir := backendtest.New()
		dir.Durable = maps.Clone(whole)
		delete(dir.Durable, part)
		s, d := kind.reopen(t, dir, 1<<30, model.MinTimestamp)
		for s.keys.LoadNextSpilledBatch() {
		}
		_, _, err := kind.loadAll(t, dir.Durable)
		if got := fmt.Sprint(d.Failure(), err); strings.Count(got, "is missing") != 2 {
			t.Fatalf("without the part %x: %s", part, got)
		}
	}
}

func TestLargeKeyIsCheckpointedIncrementally(t *testing.T) {
	const values = 10_000
	group := testOperatorKinds[5]
	bags := testOperatorKind{name: "a Bag in sessions", open: oneCell(model.WindowingStrategy{Windows: shortSessions}, growingBag), window: inSession}
	apart := func(i int) int { return 10 * i }
	later := func(i int) int { return i + 100*min(i, 1) } // element 0 forms its own session, and all other elements form a later one
	earlier := func(i int) int { return -max(i-values, 0) - 100*min(i, 1) }
	for _, c := range []struct {
		kind testOperatorKind
		at   func(i int) int
	}{
		{testOperatorKind{name: "cells", open: growingCells, window: inGlobal}, later},
		{testOperatorKinds[3], apart}, {group, apart}, {group, later}, {group, earlier}, {bags, later}, {bags, earlier},
		{group, func(i int) int { return i }},
	} {
		dir := backendtest.New()
		s, d := c.kind.reopen(t, dir, 1<<30, model.MinTimestamp)
		i := 0
		written := func(elements int) int {
			for end := i + elements; i < end; i++ {
				at := model.Timestamp(c.at(i))
				s.element("k", at, c.kind.window(at), i, 1)
			}
			d.Freeze()
			if _, err := d.Save(100); err != nil {
				t.Fatal(err)
			}
			changes := d.Changes()
			return changes.Size()
		}
		all := written(values)
		for range 3 {
			if few := written(5); few > all/50 {
				t.Errorf("%s: %d bytes were written for five elements, and %d for all", c.kind.name, few, all)
			}
		}
	}
}

func growingBag() (state.Cell, func(state.Scope, int)) {
	c := state.NewBag[[]int]("bag")
	return c, func(s state.Scope, v int) { c.Add(s, []int{v}) }
}

// growingCells returns a DoFn that adds a value to its state cells for each element, and removes some values.
func growingCells(t testing.TB, d *backend.Store) *operatorUnderTest {
	bag, set, table := state.NewBag[[]int]("bag"), state.NewSet[int]("set"), state.NewMap[int, []int]("map")
	multi, list := state.NewMultimap[int, []int]("multimap"), state.NewOrderedList[[]int]("list")
	k := newKeyedTestIn(d, t, global(), []state.Cell{bag, set, table, multi, list}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{Process: func(m *model.Meta, e *KeyedElement[string, int]) error {
			v := []int{e.Value}
			bag.Add(s, v)
			set.Add(s, e.Value)
			table.Put(s, e.Value, v)
			table.Put(s, e.Value/2, table.Get(s, e.Value/3))
			multi.Add(s, e.Value/2, v)
			list.Add(s, m.Timestamp, v)
			list.Add(s, m.Timestamp/2, v)
			set.Remove(s, e.Value/4)
			list.ClearRange(s, 0, m.Timestamp/4)
			return nil
		}}
	})
	return &operatorUnderTest{rebuildAfterRestore: k.rebuildAfterRestore, element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) }}
}

func TestAJournalOutlivesACellThatIsDropped(t *testing.T) {
	dir := backendtest.New()
	var schemas []string
	// run resumes from the last checkpoint, processes the given number of elements, and returns the resulting size of the
	// bag.
	run := func(withSet bool, elements int) (values int) {
		d := dir.Open(8000)
		d.EnableSchemaMigration(func(cell string) []string { return schemas })
		set, bag := state.NewSet[int]("set"), state.NewBag[[]int]("bag")
		all := []state.Cell{set, bag}
		if !withSet {
			all = all[1:]
		}
		k := newKeyedTestIn(d, t, global(), all, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{Process: func(_ *model.Meta, e *KeyedElement[string, int]) error {
				if bag.Add(s, nil); withSet {
					set.Add(s, e.Value)
				}
				values = bag.Len(s)
				return nil
			}}
		})
		err := d.Load(nil, backendtest.NeverCanceled)
		for i := range elements {
			k.element("k", 0, model.GlobalWindow, i)
		}
		if dir.Freeze(); err != nil || !dir.Save(t, 100, false) || d.Failure() != nil || len(partsIn(dir.Durable)) == 0 {
			t.Fatal(err, d.Failure(), len(partsIn(dir.Durable)))
		}
		d.Schemas(func(id uint32, of []string) {
			if id == 1 {
				schemas = of
			}
		})
		return values
	}
	if got := []int{run(true, 200), run(true, 3), run(false, 3), run(false, 3)}; !slices.Equal(got, []int{200, 203, 206, 209}) {
		t.Fatalf("the bag had %v values", got)
	}
}

// oneCell returns a constructor for a DoFn that updates one state cell for each element.
func oneCell(w model.WindowingStrategy, declare func() (state.Cell, func(s state.Scope, v int))) func(testing.TB, *backend.Store) *operatorUnderTest {
	return func(t testing.TB, d *backend.Store) *operatorUnderTest {
		cell, change := declare()
		k := newKeyedTestIn(d, t, w, []state.Cell{cell}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{Process: func(_ *model.Meta, e *KeyedElement[string, int]) error { change(s, e.Value); return nil }}
		})
		return &operatorUnderTest{
			keys:                k.keys,
			rebuildAfterRestore: k.rebuildAfterRestore,
			whole:               func(key backend.Entry) ([]byte, error) { return k.appendKey(nil, key) },
			element:             func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) },
		}
	}
}
