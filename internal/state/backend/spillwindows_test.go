package backend_test

import (
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// lists is windowed state that stores a list of values per key, set up as an aggregation would.
type lists struct {
	*backend.Windows
	store *backend.Store
}

// listed is the expected content of the lists.
type listed map[model.Window]map[int][]int

func (l listed) clone() listed {
	c := listed{}
	for w, keys := range l {
		c[w] = maps.Clone(keys)
	}
	return c
}

func (l listed) add(w model.Window, k int, values ...int) {
	if l[w] == nil {
		l[w] = map[int][]int{}
	}
	l[w][k] = slices.Concat(l[w][k], values)
}

func listTable() (backend.Keys, backend.Values) {
	return new(backend.Index[int]), backend.NewSlab(&backend.AccumulatorOps[[]int]{
		Init:  func(into *[]int) { *into = nil },
		Merge: func(into, from *[]int) { *into = append(*into, *from...) },
	})
}

// The kinds of lists: reloaded for each element, merged when the windows are iterated, or both merged and saved in
// parts.
var readBack, merging, appended = backend.ValueKind{}, backend.ValueKind{Merges: true}, backend.ValueKind{Merges: true, Appends: true}

func openLists(d *backend.Store, kind backend.ValueKind) *lists {
	typ := reflect.TypeFor[[]int]()
	decl := backend.Declaration{Name: "lists", Codec: backend.PlainCodec(typ)}
	kind.Type = typ
	return &lists{backend.OpenSpillableWindows(d, decl, listTable, kind), d}
}

func (l *lists) load(saved map[string][]byte) error {
	return l.store.Load(backendtest.SortedEntries(saved, nil), backendtest.NeverCanceled)
}

func nth(n int) model.Window {
	return model.Window{Start: model.Timestamp(n), End: model.Timestamp(n + 1)}
}

func (l *lists) add(w model.Window, k int, values ...int) {
	t, _ := l.Window(w)
	i, fresh := t.Keys.(*backend.Index[int]).FindOrInsert(hashOf(k), &k)
	known, due := t.PrepareForUpdate(i, fresh), l.ShouldSampleSize()
	if due {
		t.MeasureBeforeAdd(i, known)
	}
	list := t.Values.(*backend.Slab[[]int]).At(i)
	*list = append(*list, values...)
	if due {
		t.MeasureAfterAdd(i)
		l.store.EvictExcessWindows()
	}
}

// lookupListValues returns the values of a key, looking them up as JoinWithin does.
func lookupListValues(t *backend.Table, k int) []int {
	in := t.Values
	i, found := t.Keys.(*backend.Index[int]).Find(hashOf(k), &k)
	if !found && t.HasSpilledKeys() {
		in, i, found = t.Fetch(hashOf(k), &k)
	}
	if !found {
		return nil
	}
	var all []int
	if earlier := t.LoadValueChunks(in, i); earlier != nil {
		all = *earlier.(*backend.Slab[[]int]).At(0)
	}
	return slices.Concat(all, *in.(*backend.Slab[[]int]).At(i))
}

// merged returns the values of each key across the given windows. It calls the between callback after every few keys.
func (l *lists) merged(between func(), windows ...model.Window) map[int][]int {
	got := map[int][]int{}
	take := func(t *backend.Table) {
		t.Each(func(i backend.Entry) bool {
			k := *t.Keys.(*backend.Index[int]).At(i)
			got[k] = append(got[k], *t.Values.(*backend.Slab[[]int]).At(i)...)
			return true
		})
	}
	walk := l.NewMerger(windows, 0)
	if walk == nil {
		for _, w := range windows {
			if t := l.Lookup(w); t != nil {
				take(t)
			}
		}
		return got
	}
	keys, values := listTable()
	for into := backend.OpenTable(nil, backend.Declaration{}, keys, values); walk.Next(into); into.Clear() {
		take(into)
		between()
	}
	return got
}

func (l *lists) want(t interface{ Fatalf(string, ...any) }, all listed, between func(), windows ...model.Window) {
	want := map[int][]int{}
	for _, w := range windows {
		for k, values := range all[w] {
			want[k] = append(want[k], values...)
		}
	}
	if got := l.merged(between, windows...); !maps.EqualFunc(got, want, slices.Equal) || l.store.Failure() != nil {
		t.Fatalf("%v have %v (%v), want %v", windows, got, l.store.Failure(), want)
	}
}

// commit takes and commits a checkpoint in one call.
func commit(t *testing.T, s *backendtest.State) {
	s.Freeze()
	s.Save(t, 1<<30, false)
}

// newNonSpillingStore returns a store that keeps all state in memory.
func newNonSpillingStore() *backend.Store {
	return backend.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
}

func TestSpilledWindowsPreserveValueOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, kind := backendtest.New(), rapid.SampledFrom([]backend.ValueKind{readBack, merging, appended}).Draw(t, "kind")
		room := rapid.SampledFrom([]int64{1, 1500, 6000, 12_000, 1 << 20})
		window := rapid.Map(rapid.IntRange(0, 3), nth)
		l := openLists(s.Open(room.Draw(t, "room")), kind)
		now, frozen, durable, n := listed{}, listed{}, listed{}, 0
		save := func(t *rapid.T) {
			if s.Frozen && s.Save(t, rapid.IntRange(1, 40).Draw(t, "entries"), rapid.IntRange(0, 5).Draw(t, "fails") == 0) {
				durable = frozen
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 12).Draw(t, "elements") {
					w, k := window.Draw(t, "window"), rapid.IntRange(0, 20).Draw(t, "key")
					n++
					l.add(w, k, n)
					now.add(w, k, n)
				}
			},
			"walk": func(t *rapid.T) {
				windows := rapid.SliceOfNDistinct(window, 1, 3, rapid.ID).Draw(t, "windows")
				l.want(t, now, func() { save(t); l.store.EvictExcessWindows(); l.store.PreloadSpilled() }, windows...)
			},
			"drop": func(t *rapid.T) {
				w := window.Draw(t, "window")
				l.Drop(w)
				delete(now, w)
			},
			"fetch": func(t *rapid.T) {
				w, k := window.Draw(t, "window"), rapid.IntRange(0, 20).Draw(t, "key")
				if of := l.Lookup(w); of != nil && !kind.Merges {
					if got := lookupListValues(of, k); !slices.Equal(got, now[w][k]) {
						t.Fatalf("key %d of %v has %v, want %v", k, w, got, now[w][k])
					}
				}
			},
			"warm": func(*rapid.T) { l.store.PreloadSpilled() },
			"room": func(t *rapid.T) { s.Paging.Bytes = room.Draw(t, "room"); l.store.EvictExcessWindows() },
			"checkpoint": func(t *rapid.T) {
				if !s.Frozen {
					s.Freeze()
					frozen = now.clone()
				}
				save(t)
			},
			"save": save,
			"crash": func(t *rapid.T) {
				all := openLists(newNonSpillingStore(), kind)
				l, now = openLists(s.Open(room.Draw(t, "room")), kind), durable.clone()
				if err := errors.Join(all.load(s.Durable), l.load(s.Durable)); err != nil {
					t.Fatal(err)
				}
				all.want(t, durable, nil, nth(0), nth(1), nth(2), nth(3))
			},
		})
		l.want(t, now, func() {}, nth(0), nth(1), nth(2), nth(3))
	})
}

func TestAFewKeysWithMostElementsStayWithinTheMemory(t *testing.T) {
	const room, elements = 1 << 20, 200_000
	s := backendtest.New()
	l := openLists(s.Open(room), appended)
	for n := range elements {
		k := n % 3
		if n%100 == 0 {
			k = n
		}
		l.add(nth(0), k, n<<20)
	}
	table, inMemory := l.Lookup(nth(0)), 0
	table.Each(func(i backend.Entry) bool {
		inMemory += 8 * len(*table.Values.(*backend.Slab[[]int]).At(i))
		return true
	})
	if inMemory > room/2 || s.Paging.Loaded > 100 {
		t.Errorf("values take %d bytes of %d, and %d entries were read again", inMemory, room, s.Paging.Loaded)
	}
}

func TestACheckpointWritesOnlyTheNewValuesOfALargeKey(t *testing.T) {
	s := backendtest.New()
	l, want := openLists(s.Open(1<<30), appended), listed{}
	many := slices.Repeat([]int{1 << 40}, 100_000)
	l.add(nth(0), 7, many...)
	want.add(nth(0), 7, many...)
	commit(t, s)
	for n := range 3 {
		l.store.EvictExcessWindows()
		l.add(nth(0), 7, n)
		want.add(nth(0), 7, n)
		l.store.Freeze()
		if _, err := l.store.Save(1 << 30); err != nil {
			t.Fatal(err)
		}
		if c := l.store.Changes(); c.Size() > 100 {
			t.Errorf("a checkpoint wrote %d bytes for one value", c.Size())
		}
		l.store.NotifyCommitted()
	}
	l.want(t, want, func() {}, nth(0))
}

func TestLargeValuesWithoutPartsDoNotThrash(t *testing.T) {
	const keys, elements = 8, 2000
	s := backendtest.New()
	l := openLists(s.Open(1<<20), readBack)
	for k := range keys {
		l.add(nth(0), k, slices.Repeat([]int{1 << 40}, 20_000)...)
	}
	for n := range elements {
		l.add(nth(0), n%keys, n)
	}
	if s.Paging.Loaded > 10*keys {
		t.Errorf("%d values were read for %d elements", s.Paging.Loaded, elements)
	}
}

func TestRestartLoadsWindowsLazily(t *testing.T) {
	const keys = 2000
	s := backendtest.New()
	l, want := openLists(s.Open(1<<30), readBack), listed{}
	for k := range keys {
		values := slices.Repeat([]int{k << 40}, 400)
		l.add(nth(k%2), k, values...)
		want.add(nth(k%2), k, values...)
	}
	commit(t, s)
	l = openLists(s.Open(1<<30), readBack)
	if err := l.load(s.Durable); err != nil {
		t.Fatal(err)
	}
	last := l.Lookup(nth(1))
	if last.Len() > 0 {
		t.Errorf("the restart has read %d keys of its last window", last.Len())
	}
	k := 77
	if !slices.Equal(lookupListValues(last, k), want[nth(1)][k]) {
		t.Errorf("key %d was not read when it was needed", k)
	}
	for range 100 {
		l.store.PreloadSpilled()
	}
	if !last.FullyInMemory() || last.Len() != keys/2 {
		t.Errorf("after 100 steps, %d keys of the last window are in memory", last.Len())
	}
	l.want(t, want, nil, nth(0), nth(1))
}

// readStoredSample reads a stored sample, in which each line contains a key and a value in hex. Samples must never be
// regenerated.
func readStoredSample(t *testing.T, name string) (saved map[string][]byte, keys []string) {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	saved = map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		keyText, valueText, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, errKey := hex.DecodeString(keyText)
		value, errValue := hex.DecodeString(valueText)
		if err := errors.Join(errKey, errValue); err != nil {
			t.Fatal(err)
		}
		saved[string(key)], keys = value, append(keys, string(key))
	}
	return saved, keys
}

// openSaved opens the saved state twice: with spilling enabled, and entirely in memory.
func openSaved(saved map[string][]byte, kind backend.ValueKind) map[string]*lists {
	s := backendtest.New()
	s.Durable = saved
	return map[string]*lists{"paged": openLists(s.Open(1<<20), kind), "in memory": openLists(newNonSpillingStore(), kind)}
}

// In the sample, key 7 has two separate parts plus a value in its main entry. Key 8 has no parts.
func TestTheStoredSampleOfPartsOpens(t *testing.T) {
	saved, _ := readStoredSample(t, "parts.txt")
	want := listed{nth(0): {7: {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17}, 8: {80}}}
	for name, l := range openSaved(saved, appended) {
		if err := l.load(saved); err != nil {
			t.Fatal(name, err)
		}
		l.want(t, want, func() {}, nth(0))
	}
}

func TestAPartThatIsMissingIsAnError(t *testing.T) {
	all, keys := readStoredSample(t, "parts.txt")
	longest := len(slices.MaxFunc(keys, func(a, b string) int { return len(a) - len(b) }))
	for _, part := range slices.DeleteFunc(keys, func(k string) bool { return len(k) < longest }) {
		saved := maps.Clone(all)
		delete(saved, part)
		for name, l := range openSaved(saved, appended) {
			err := l.load(saved)
			if err == nil {
				l.merged(func() {}, nth(0))
				err = l.store.Failure()
			}
			if err == nil || !strings.Contains(err.Error(), "reading lists of key 7: value chunk") {
				t.Errorf("%s, without %x: %v", name, part, err)
			}
		}
	}
}

func TestStoreFailureEndsIteration(t *testing.T) {
	s := backendtest.New()
	l := openLists(s.Open(1), appended)
	for k := range 50 {
		l.add(nth(0), k, k)
	}
	failure := errors.New("the disk is gone")
	if got := l.merged(func() { s.Fails = failure }, nth(0)); len(got) > 2 || !errors.Is(l.store.Failure(), failure) {
		t.Errorf("the merge returned %v, and then failed with %v", got, l.store.Failure())
	}
}
