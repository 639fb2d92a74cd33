package backend_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

const loadedGroups = 16

// loaded holds one task's state: a table by key, and tables by window and key.
type loaded struct {
	d       *backend.Store
	keys    *ints
	windows *backend.Windows
}

func newTestTaskState(t *testing.T, index, n int) loaded {
	ids := map[string]uint32{"keys": 7, "windows": 8}
	d := backend.NewStore(func(cell string) uint32 { return ids[cell] }, loadedGroups, index, n)
	l := loaded{d: d, keys: openInts(d, "keys")}
	l.windows = backend.OpenWindows(d, intCells("windows"), func() (backend.Keys, backend.Values) {
		return new(backend.Index[int]), backend.NewSlab[int](nil)
	})
	if err := d.Err(); err != nil {
		t.Fatal(err)
	}
	return l
}

// each calls visit with the name and value of every state entry.
func (l loaded) each(visit func(name string, v int)) {
	l.keys.Each(func(i backend.Entry) bool {
		visit(fmt.Sprint("keys ", *l.keys.keys.At(i)), *l.keys.slab.At(i))
		return true
	})
	l.windows.EachCheckpointed(func(w model.Window) {
		table := asIntTable(l.windows.Lookup(w))
		table.Each(func(i backend.Entry) bool {
			visit(fmt.Sprint(w.End, " ", *table.keys.At(i)), *table.slab.At(i))
			return true
		})
	})
}

// save saves all state at once, and applies the changes to the given map.
func (l loaded) save(t *testing.T, into map[string][]byte) {
	l.d.Freeze()
	if _, err := l.d.Save(1 << 30); err != nil {
		t.Fatal(err)
	}
	changes := l.d.Changes()
	for k := range changes.DeletedKeys() {
		delete(into, string(k))
	}
	for k, v := range changes.Puts() {
		into[string(k)] = append([]byte(nil), v...)
	}
}

// Each task loads the state of its own key groups, regardless of the parallelism at which the state was saved. It skips
// most entries of other tasks without reading them.
func TestTasksLoadTheirOwnKeyGroups(t *testing.T) {
	const windows = 20
	keys := thorough.Size(4000, 20_000)
	one := newTestTaskState(t, 0, 1)
	rng := rand.New(rand.NewPCG(1, 1))
	for k := range keys {
		v, _ := one.keys.Upsert(k)
		*v = rng.Int()
		table, _ := one.windows.Window(model.Window{End: model.Timestamp(rng.IntN(windows))})
		v, _ = asIntTable(table).Upsert(k)
		*v = rng.Int()
	}
	sparse, _ := one.windows.Window(model.Window{End: windows}) // most tasks will have no keys in this window
	v, _ := asIntTable(sparse).Upsert(1)
	*v = 1
	want, entries := map[string]int{}, map[string][]byte{}
	one.each(func(name string, v int) { want[name] = v })
	one.save(t, entries)
	for _, n := range []int{1, 2, 3, 8, 16} {
		got := map[string]int{}
		for i := range n {
			l, steps, own := newTestTaskState(t, i, n), 0, 0
			if err := l.d.Load(backendtest.SortedEntries(entries, &steps), backendtest.NeverCanceled); err != nil {
				t.Fatal(err)
			}
			l.each(func(name string, v int) {
				if _, twice := got[name]; twice {
					t.Errorf("%s is in two of %d tasks", name, n)
				}
				got[name] = v
				own++
			})
			if most := own + 20*(windows+2); steps > most {
				t.Errorf("task %d of %d visited %d entries, of which %d are its own", i, n, steps, own)
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%d tasks loaded %d entries, want %d with matching values", n, len(got), len(want))
		}
	}
}

// Megabytes of changes span several batches, and each batch contains changes of every kind.
func TestManyChanges(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	const keys = 200_000
	one, entries := newTestTaskState(t, 0, 1), map[string][]byte{}
	set := func(k, v int) {
		slot, _ := one.keys.Upsert(k)
		*slot = v
	}
	for k := range keys {
		set(k, k<<32)
	}
	one.save(t, entries)
	for k := range keys {
		if k%3 == 0 {
			one.keys.Delete(k)
		} else {
			set(k, k)
		}
	}
	one.save(t, entries)
	again := newTestTaskState(t, 0, 1)
	if err := again.d.Load(backendtest.SortedEntries(entries, new(int)), backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	left := 0
	again.each(func(name string, v int) {
		if left++; v%3 == 0 || name != fmt.Sprint("keys ", v) {
			t.Fatalf("%s has %d", name, v)
		}
	})
	if want := keys - (keys+2)/3; left != want {
		t.Errorf("%d keys are left, want %d", left, want)
	}
}

// A canceled job does not wait for all state to be loaded.
func TestLoadingIsCanceled(t *testing.T) {
	one, entries := newTestTaskState(t, 0, 1), map[string][]byte{}
	for k := range 20_000 {
		one.keys.Upsert(k)
	}
	one.save(t, entries)
	enough, steps, asked := errors.New("enough"), 0, 0
	err := newTestTaskState(t, 0, 1).d.Load(backendtest.SortedEntries(entries, &steps), func() error {
		if asked++; asked == 3 {
			return enough
		}
		return nil
	})
	if err != enough || steps > 4000 {
		t.Errorf("Load returned %v after %d entries", err, steps)
	}
}

// A saved key that is too short to have a key group is an error. Load must not skip it.
func TestKeysWithoutAKeyGroupAreAnError(t *testing.T) {
	for _, key := range []string{"\x00\x00\x00\x07\x00", "\x00\x00\x00\x08short"} {
		if err := newTestTaskState(t, 1, 2).d.Load(backendtest.SortedEntries(map[string][]byte{key: nil}, nil), backendtest.NeverCanceled); err == nil {
			t.Errorf("%q was read", key)
		}
	}
}
