package backend_test

import (
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// byKey is the ValueKind for lists that are read only by key, such as the lists of JoinWithin.
var byKey = backend.ValueKind{Appends: true, Len: func(in backend.Values, i backend.Entry) int { return len(*in.(*backend.Slab[[]int]).At(i)) }}

// wantByKey looks up each key in [0, keys) in each window in [0, windows), and checks its values.
func (l *lists) wantByKey(t interface{ Fatalf(string, ...any) }, all listed, windows, keys int) {
	for n := range windows * keys {
		var got []int
		w, k := nth(n/keys), n%keys
		if of := l.Lookup(w); of != nil {
			got = lookupListValues(of, k)
		}
		if !slices.Equal(got, all[w][k]) || l.store.Failure() != nil {
			t.Fatalf("key %d of %v has %v (%v), want %v", k, w, got, l.store.Failure(), all[w][k])
		}
	}
}

func TestCompressedWindowsKeepEachValue(t *testing.T) {
	const windows, keys = 4, 150
	rapid.Check(t, func(t *rapid.T) {
		s := backendtest.New()
		room := rapid.SampledFrom([]int64{1, 3000, 12_000, 33_000, 1 << 20})
		window := rapid.Map(rapid.IntRange(0, windows-1), nth)
		l := openLists(s.Open(room.Draw(t, "room")), byKey)
		now, frozen, durable, n := listed{}, listed{}, listed{}, 0
		save := func(t *rapid.T) {
			if s.Frozen && s.Save(t, rapid.IntRange(1, 200).Draw(t, "entries"), rapid.IntRange(0, 5).Draw(t, "fails") == 0) {
				durable = frozen
			}
		}
		add := func(t *rapid.T) {
			w, first, step := window.Draw(t, "window"), rapid.IntRange(0, keys).Draw(t, "first"), rapid.IntRange(0, 7).Draw(t, "step")
			for i := range rapid.IntRange(1, keys).Draw(t, "elements") {
				n++
				l.add(w, (first+i*step)%keys, n<<12)
				now.add(w, (first+i*step)%keys, n<<12)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": add, "add more": add, "save": save,
			"drop": func(t *rapid.T) {
				w := window.Draw(t, "window")
				l.Drop(w)
				delete(now, w)
			},
			"look": func(t *rapid.T) { l.wantByKey(t, now, windows, rapid.IntRange(1, keys).Draw(t, "keys")) },
			"warm": func(*rapid.T) { l.store.PreloadSpilled() },
			"room": func(t *rapid.T) { s.Paging.Bytes = room.Draw(t, "room"); l.store.EvictExcessWindows() },
			"checkpoint": func(t *rapid.T) {
				if !s.Frozen {
					s.Freeze()
					frozen = now.clone()
				}
				save(t)
				all := openLists(newNonSpillingStore(), byKey)
				if err := all.load(s.Durable); err != nil {
					t.Fatal(err)
				}
				all.wantByKey(t, durable, windows, keys)
			},
			"crash": func(t *rapid.T) {
				l, now = openLists(s.Open(room.Draw(t, "room")), byKey), durable.clone()
				if err := l.load(s.Durable); err != nil {
					t.Fatal(err)
				}
			},
		})
		l.wantByKey(t, now, windows, keys)
	})
}

// fill adds one value to window w for each key in [0, keys).
func (l *lists) fill(all listed, w model.Window, keys int) {
	for k := range keys {
		l.add(w, k, k)
		all.add(w, k, k)
	}
}

// Uncompressed, the three open windows would take three times the memory budget.
func TestShortLivedWindowsStayInMemoryWhenCompressed(t *testing.T) {
	const room, windows, keys = 1 << 20, 30, 7000
	s := backendtest.New()
	l, all := openLists(s.Open(room), byKey), listed{}
	for n := range windows {
		l.fill(all, nth(n), keys)
		l.Drop(nth(n - 2))
		delete(all, nth(n-2))
	}
	l.wantByKey(t, all, windows, keys)
	if p := s.Paging; p.Evicted > keys/10 || p.Resident > room {
		t.Errorf("%d keys were evicted, and the others take %d bytes of %d", p.Evicted, p.Resident, room)
	}
	l.Drop(nth(windows - 2))
	l.Drop(nth(windows - 1))
	if l.store.EvictExcessWindows(); s.Paging.Resident > 0 {
		t.Errorf("without a window, the entries take %d bytes", s.Paging.Resident)
	}
}

// The spill store contains older values for the compressed keys.
func TestARestartDoesNotReadKeysThatAreCompressedMeanwhile(t *testing.T) {
	const keys = 2000
	s, all := backendtest.New(), listed{}
	openLists(s.Open(1<<30), byKey).fill(all, nth(0), keys)
	commit(t, s)
	l := openLists(s.Open(1<<16), byKey)
	if err := l.load(s.Durable); err != nil {
		t.Fatal(err)
	}
	l.fill(all, nth(0), keys)
	s.Paging.Bytes = 1 << 20
	for range 20_000 { // enough operations for the store to conclude that the spare memory will stay free
		l.add(nth(1), 0)
	}
	for range 100 {
		l.store.PreloadSpilled()
	}
	if l.wantByKey(t, all, 1, keys); s.Paging.Compressed == 0 {
		t.Errorf("no key was compressed: %+v", *s.Paging)
	}
}

func TestACheckpointHasTheCompressedKeysOfAWindowThatIsDroppedMeanwhile(t *testing.T) {
	t.Run("some keys are compressed", func(t *testing.T) { dropDuringCheckpoint(t, 5000) })
	// Nothing of this window has been saved when it is dropped, yet the next checkpoint must delete its keys.
	t.Run("all keys are compressed", func(t *testing.T) { dropDuringCheckpoint(t, 100) })
}

// dropDuringCheckpoint drops the first of two windows, which has droppedKeys keys. The checkpoint in progress must have
// both windows, and the next one only the second.
func dropDuringCheckpoint(t *testing.T, droppedKeys int) {
	const keys = 5000
	s := backendtest.New()
	l, all := openLists(s.Open(1<<18), byKey), listed{}
	l.fill(all, nth(0), droppedKeys)
	l.fill(all, nth(1), keys)
	s.Freeze()
	l.Drop(nth(0))
	l.store.EvictExcessWindows()
	s.Save(t, 1<<30, false)
	before := openLists(newNonSpillingStore(), byKey)
	err := before.load(s.Durable)
	commit(t, s)
	after := openLists(newNonSpillingStore(), byKey)
	if err := errors.Join(err, after.load(s.Durable)); err != nil {
		t.Fatal(err)
	}
	before.wantByKey(t, all, 2, keys)
	delete(all, nth(0))
	after.wantByKey(t, all, 2, keys)
}

func TestMostKeysThatAWindowLacksNeedNoRead(t *testing.T) {
	const keys = 20_000
	s := backendtest.New()
	l := openLists(s.Open(1<<18), readBack)
	l.fill(listed{}, nth(0), keys)
	for k := range keys {
		lookupListValues(l.Lookup(nth(0)), keys+k)
	}
	if s.Paging.Evicted < keys/2 || s.Reads > 2*keys/10 {
		t.Errorf("with %d keys on the disk, %d other keys took %d reads", s.Paging.Evicted, 2*keys, s.Reads)
	}
}

func TestAWindowWithTooManyKeysForAFilterStillFindsThem(t *testing.T) {
	const room, keys = 1 << 14, 20_000
	s := backendtest.New()
	l, all := openLists(s.Open(room), byKey), listed{}
	if l.fill(all, nth(0), keys); s.Paging.Resident > room {
		t.Errorf("the entries take %d bytes of %d", s.Paging.Resident, room)
	}
	l.wantByKey(t, all, 1, keys)
}
