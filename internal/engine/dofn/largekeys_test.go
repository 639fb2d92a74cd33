package dofn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/windowing"
)

var doFnKinds = []operatortest.Kind{
	{Name: "cells", Open: allCells(operatortest.Global()), Window: operatortest.InGlobal},
	{Name: "cells with event-time TTL", Open: allCells(operatortest.Global(), state.ExpireAfterEventTime(operatortest.Ticks(160))), Window: operatortest.InGlobal},
	{Name: "cells with processing-time TTL", Open: allCells(operatortest.Global(), state.ExpireAfterProcessingTime(operatortest.Ticks(400))), Window: operatortest.InGlobal},
	{Name: "cells in many windows", Open: allCells(model.WindowingStrategy{Windows: operatortest.TenTicks, Lateness: operatortest.Ticks(100)}), Window: operatortest.InFixed(10)},
	{Name: "cells in sessions", Open: allCells(model.WindowingStrategy{Windows: operatortest.ShortSessions, Lateness: operatortest.Ticks(30)}), Window: operatortest.InSession},
}

// allCells returns a constructor for a DoFn with state cells of every kind. Each element is the seed for a set of state
// changes.
func allCells(w model.WindowingStrategy, opts ...state.Option) func(testing.TB, *backend.Store) *operatortest.Operator {
	return func(t testing.TB, d *backend.Store) *operatortest.Operator {
		bag, set := state.NewBag[[]int]("bag", opts...), state.NewSet[int]("set", opts...)
		multi, list := state.NewMultimap[int, []int]("multimap", opts...), state.NewOrderedList[[]int]("list", opts...)
		table, value, timer := state.NewMap[int, []int]("map", opts...), state.NewValue[int]("value", opts...), state.NewEventTimer("timer")
		all := []state.Cell{bag, set, multi, list}
		_, merging := w.Windows.(windowing.Sessions)
		if !merging {
			all = append(all, table, value, timer)
		}
		change := func(s state.Scope, now model.Timestamp, r *rand.Rand) {
			k, v, at := r.IntN(30), []int{r.IntN(1000)}, now+model.Timestamp(r.IntN(20))
			switch n := r.IntN(300); {
			case n < 40:
				bag.Add(s, v)
			case n < 70:
				set.Add(s, k)
			case n < 90:
				set.Remove(s, k)
			case n < 120:
				multi.Add(s, k, v)
			case n < 130:
				multi.Remove(s, k)
			case n < 170:
				list.Add(s, at, v)
			case n < 175:
				list.ClearRange(s, at-30, at-model.Timestamp(k))
			case n < 190: // modify values in place
				changeFirst(k, [...]func(func([]int) bool){
					bag.All(s), multi.Values(s, k),
					func(yield func([]int) bool) { multi.All(s)(func(_ int, v []int) bool { return yield(v) }) },
					func(yield func([]int) bool) {
						list.Range(s, at-30, at)(func(_ model.Timestamp, v []int) bool { return yield(v) })
					},
				}[n%4])
			case n < 192:
				[...]func(state.Scope){bag.Clear, set.Clear, multi.Clear, list.Clear}[k%4](s)
			case merging:
			case n < 240:
				table.Put(s, k, v)
			case n < 270:
				table.Remove(s, k)
			case n < 280:
				if v, ok := table.Lookup(s, k); ok {
					v[0]++
				}
			case n < 283:
				changeFirst(k, func(yield func([]int) bool) { table.All(s)(func(_ int, v []int) bool { return yield(v) }) })
			case n < 284:
				table.Clear(s)
			case n < 292:
				value.Set(s, k)
			case at < state.Expiry(s):
				timer.Set(s, at)
			}
		}
		k := newKeyedTestIn(d, t, w, all, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{
				Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
					r := rand.New(rand.NewPCG(uint64(e.Value), 0))
					for range 4 {
						change(s, m.Timestamp, r)
					}
					return nil
				},
				OnTimer: func(*model.Meta, *KeyedFiring) error { bag.Add(s, []int{-1}); return nil },
			}
		})
		return &operatortest.Operator{
			Receiver: k.keyedOp, Op: k.op, Keys: k.keys, RebuildAfterRestore: k.rebuildAfterRestore,
			Whole:   func(key backend.Entry) ([]byte, error) { return k.appendKey(nil, key) },
			Element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) },
		}
	}
}

// changeFirst modifies the first few values.
func changeFirst(n int, values func(func([]int) bool)) {
	values(func(v []int) bool { v[0]++; n -= 8; return n > 0 })
}

// oneCell returns a constructor for a DoFn that updates one state cell for each element.
func oneCell(w model.WindowingStrategy, declare func() (state.Cell, func(s state.Scope, v int))) func(testing.TB, *backend.Store) *operatortest.Operator {
	return func(t testing.TB, d *backend.Store) *operatortest.Operator {
		cell, change := declare()
		k := newKeyedTestIn(d, t, w, []state.Cell{cell}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error { change(s, e.Value); return nil }}
		})
		return &operatortest.Operator{
			Keys:                k.keys,
			RebuildAfterRestore: k.rebuildAfterRestore,
			Whole:               func(key backend.Entry) ([]byte, error) { return k.appendKey(nil, key) },
			Element:             func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) },
		}
	}
}

func growingBag() (state.Cell, func(state.Scope, int)) {
	c := state.NewBag[[]int]("bag")
	return c, func(s state.Scope, v int) { c.Add(s, []int{v}) }
}

// growingCells returns a DoFn that adds a value to its state cells for each element, and removes some values.
func growingCells(t testing.TB, d *backend.Store) *operatortest.Operator {
	bag, set, table := state.NewBag[[]int]("bag"), state.NewSet[int]("set"), state.NewMap[int, []int]("map")
	multi, list := state.NewMultimap[int, []int]("multimap"), state.NewOrderedList[[]int]("list")
	k := newKeyedTestIn(d, t, operatortest.Global(), []state.Cell{bag, set, table, multi, list}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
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
	return &operatortest.Operator{RebuildAfterRestore: k.rebuildAfterRestore, Element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) }}
}

func TestNonSpillingStoreReplacesJournals(t *testing.T) {
	kind := doFnKinds[0]
	saved, want := kind.Sample(t)
	_, d, err := kind.LoadAll(t, saved)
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
	s, _, err := kind.LoadAll(t, saved)
	if left := operatortest.PartsIn(saved); err != nil || len(left) > 0 {
		t.Fatalf("%d parts are left: %v", len(left), err)
	}
	operatortest.SameContents(t, s.Contents(t), want)
}

func TestLargeValuesAfterManySmallOnesMakeNoHugePart(t *testing.T) {
	const room, small, large = 1 << 20, 2000, 300
	kind := operatortest.Kind{Open: oneCell(operatortest.Global(), func() (state.Cell, func(state.Scope, int)) {
		c := state.NewBag[[]int]("bag")
		return c, func(s state.Scope, n int) { c.Add(s, make([]int, n)) }
	})}
	dir := backendtest.New()
	s, _ := kind.Reopen(t, dir, room, model.MinTimestamp)
	sizes := slices.Concat(slices.Repeat([]int{1}, small), slices.Repeat([]int{4000}, large), slices.Repeat([]int{1}, small))
	for _, n := range sizes {
		s.Element("k", 0, model.GlobalWindow, n, 1)
	}
	dir.Freeze()
	dir.Save(t, 100, false)
	for _, part := range operatortest.PartsIn(dir.Durable) {
		if n := len(dir.Durable[part]); n > room/2 {
			t.Errorf("a part has %d bytes", n)
		}
	}
	loaded, _, err := kind.LoadAll(t, dir.Durable)
	if err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(loaded.Contents(t), s.Contents(t), slices.Equal) {
		t.Error("the bag's values differ after loading")
	}
}

func TestAMissingPartIsAnError(t *testing.T) {
	kind := doFnKinds[0]
	whole, _ := kind.Sample(t)
	for _, part := range operatortest.PartsIn(whole) {
		dir := backendtest.New()
		dir.Durable = maps.Clone(whole)
		delete(dir.Durable, part)
		s, d := kind.Reopen(t, dir, 1<<30, model.MinTimestamp)
		for s.Keys.LoadNextSpilledBatch() {
		}
		_, _, err := kind.LoadAll(t, dir.Durable)
		if got := fmt.Sprint(d.Failure(), err); strings.Count(got, "is missing") != 2 {
			t.Fatalf("without the part %x: %s", part, got)
		}
	}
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
		k := newKeyedTestIn(d, t, operatortest.Global(), all, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error {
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
		if dir.Freeze(); err != nil || !dir.Save(t, 100, false) || d.Failure() != nil || len(operatortest.PartsIn(dir.Durable)) == 0 {
			t.Fatal(err, d.Failure(), len(operatortest.PartsIn(dir.Durable)))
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

func TestLargeKeysAreSavedAsTheyAre(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large keys")
	operatortest.CheckLargeKeysAreSavedAsTheyAre(t, doFnKinds)
}

func TestStoredJournalsOpen(t *testing.T) {
	operatortest.CheckStoredJournalsOpen(t, doFnKinds)
}

func TestJournalsAreConvertedToOtherKeyGroups(t *testing.T) {
	operatortest.CheckJournalsAreConvertedToOtherKeyGroups(t, doFnKinds)
}

func TestLargeKeyIsCheckpointedIncrementally(t *testing.T) {
	cells := operatortest.Kind{Name: "cells", Open: growingCells, Window: operatortest.InGlobal}
	cells.CheckIncremental(t, operatortest.Later)
	doFnKinds[3].CheckIncremental(t, operatortest.Apart)
	bags := operatortest.Kind{Name: "a Bag in sessions", Open: oneCell(model.WindowingStrategy{Windows: operatortest.ShortSessions}, growingBag), Window: operatortest.InSession}
	bags.CheckIncremental(t, operatortest.Later)
	bags.CheckIncremental(t, operatortest.Earlier)
}
