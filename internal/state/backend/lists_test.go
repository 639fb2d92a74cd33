package backend_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend/backendtest"
)

// grow appends elements to key 0 of the first window, interleaved with keys that occur only once. It calls the between
// callback after each element.
func (l *lists) grow(all listed, elements, rare int, between func()) {
	for n := range elements {
		l.add(nth(0), 0, n<<20)
		all[nth(0)][0] = append(all[nth(0)][0], n<<20)
		for k := range rare {
			l.add(nth(0), 1+n*rare+k, k)
		}
		between()
	}
}

// The list alone is four times the size of the memory budget.
func TestAListThatOutgrowsTheMemoryIsNotReadForNewElements(t *testing.T) {
	const room, elements = 1 << 18, 30_000
	s := backendtest.New()
	l, all := openLists(s.Open(room), byKey), listed{nth(0): {}}
	l.grow(all, elements, 1, func() {
		if s.Paging.Resident > room+room/4 {
			t.Fatalf("the entries take %d bytes of %d", s.Paging.Resident, room)
		}
	})
	if s.Paging.Loaded > elements/100 {
		t.Errorf("%d values were read for %d elements", s.Paging.Loaded, elements)
	}
	l.wantByKey(t, all, 1, 1)
}

func TestFrequentlyReadListStaysInMemory(t *testing.T) {
	const room, looks = 1 << 20, 1000
	s := backendtest.New()
	l, all := openLists(s.Open(room), byKey), listed{nth(0): {}}
	l.grow(all, 2000, 10, func() {})
	l.wantByKey(t, all, 1, 1)
	parts := s.Paging.Loaded
	for n := range looks {
		for k := range 20 {
			l.add(nth(0), -1-20*n-k, k)
		}
		l.wantByKey(t, all, 1, 1)
	}
	if parts < 5 || s.Paging.Loaded > looks/10 {
		t.Errorf("%d lookups of a list with %d parts took %d reads", looks, parts, s.Paging.Loaded)
	}
}

// Each list is about 10 kB, so loading it takes many reads. Together, the lists are many times the size of the memory
// budget.
func TestManyListsStayWithinTheBudgetWhileRead(t *testing.T) {
	const room, keys, parts = 1 << 20, 200, 40
	s := backendtest.New()
	l := openLists(s.Open(room), byKey)
	for range parts {
		for k := range keys {
			l.add(nth(0), k, slices.Repeat([]int{1 << 60}, 30)...)
			if k%50 == 49 {
				s.Paging.Bytes = 1
				l.store.EvictExcessWindows()
				s.Paging.Bytes = room
			}
		}
	}
	for n := range 5 * keys {
		if got := len(lookupListValues(l.Lookup(nth(0)), n%keys)); got != 30*parts {
			t.Fatalf("a list has %d elements", got)
		}
		if l.store.EvictExcessWindows(); s.Paging.Resident > room+room/4 {
			t.Fatalf("after %d lookups and %d reads, the entries take %d bytes of %d", n, s.Paging.Loaded, s.Paging.Resident, room)
		}
	}
}

func TestListReadOnceIsEvictedFirst(t *testing.T) {
	const room = 1 << 18
	s := backendtest.New()
	l, all := openLists(s.Open(room), byKey), listed{nth(0): {}}
	l.grow(all, 30_000, 0, func() {})
	l.wantByKey(t, all, 1, 1)
	for range 100 {
		l.add(nth(0), 1, 1)
	}
	if l.store.EvictExcessWindows(); s.Paging.Resident > room || s.Paging.Evicted+s.Paging.Compressed > 0 {
		t.Errorf("after the lookup: %+v", *s.Paging)
	}
}

func TestDroppedWindowReleasesItsCachedCopies(t *testing.T) {
	s := backendtest.New()
	l, all := openLists(s.Open(1<<20), byKey), listed{nth(0): {}}
	l.grow(all, 3000, 10, func() {})
	l.wantByKey(t, all, 1, 1)
	l.Drop(nth(0))
	if l.store.EvictExcessWindows(); s.Paging.Loaded == 0 || s.Paging.Resident > 0 {
		t.Errorf("without a window: %+v", *s.Paging)
	}
}

func TestACheckpointWritesOnlyTheNewElementsOfALongList(t *testing.T) {
	s := backendtest.New()
	l, all := openLists(s.Open(1<<30), byKey), listed{nth(0): {}}
	l.grow(all, 100_000, 0, func() {})
	commit(t, s)
	for range 3 {
		l.store.EvictExcessWindows()
		l.grow(all, 1, 0, func() {})
		l.wantByKey(t, all, 1, 1)
		l.store.Freeze()
		if _, err := l.store.Save(1 << 30); err != nil {
			t.Fatal(err)
		}
		if c := l.store.Changes(); c.Size() > 100 {
			t.Errorf("a checkpoint wrote %d bytes for one element", c.Size())
		}
		l.store.NotifyCommitted()
	}
}

func TestReadSeesNewParts(t *testing.T) {
	s := backendtest.New()
	l, all := openLists(s.Open(1<<30), byKey), listed{nth(0): {}}
	for range 2 {
		l.grow(all, 100_000, 0, func() {})
		commit(t, s)
		l.store.EvictExcessWindows()
		l.wantByKey(t, all, 1, 1)
	}
	if s.Paging.Loaded < 2 {
		t.Errorf("%d parts were read", s.Paging.Loaded)
	}
}

func TestReloadedListIsSavedInChunks(t *testing.T) {
	s := backendtest.New()
	l, all := openLists(s.Open(1<<16), byKey), listed{}
	for n := range 3 {
		values := []int{n << 50, 1 << 50, 2 << 50, 3 << 50}
		l.add(nth(0), 0, values...)
		all.add(nth(0), 0, values...)
		l.fill(listed{}, nth(1+n), 1000)
	}
	commit(t, s)
	for name, l := range openSaved(s.Durable, byKey) {
		if err := l.load(s.Durable); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		l.wantByKey(t, all, 1, 1)
	}
}

// In the sample, key 0 is stored entirely in separate parts. Key 1 has one part with two chunks, plus two chunks in its
// main entry. Key 2 has two chunks.
var sampledLists = listed{nth(0): {0: {1, 2, 3, 4, 5}, 1: {6, 7, 8, 9, 10}, 2: {11, 12, 13}}}

func TestTheStoredSampleOfListsOpens(t *testing.T) {
	saved, _ := readStoredSample(t, "lists.txt")
	for name, l := range openSaved(saved, byKey) {
		if err := l.load(saved); err != nil {
			t.Fatal(name, err)
		}
		l.wantByKey(t, sampledLists, 1, 3)
	}
}

func TestAPartOfAListThatIsMissingIsAnError(t *testing.T) {
	all, keys := readStoredSample(t, "lists.txt")
	longest := len(slices.MaxFunc(keys, func(a, b string) int { return len(a) - len(b) }))
	for _, part := range slices.DeleteFunc(keys, func(k string) bool { return len(k) < longest }) {
		saved := maps.Clone(all)
		delete(saved, part)
		for name, l := range openSaved(saved, byKey) {
			err := l.load(saved)
			for k := 0; k < 2 && err == nil; k++ {
				lookupListValues(l.Lookup(nth(0)), k)
				err = l.store.Failure()
			}
			if err == nil || !strings.Contains(err.Error(), "reading lists of key") || !strings.Contains(err.Error(), "is missing") {
				t.Errorf("%s, without %x: %v", name, part, err)
			}
		}
	}
}

func TestStoreFailureEndsAReadOfParts(t *testing.T) {
	saved, _ := readStoredSample(t, "lists.txt")
	s := backendtest.New()
	s.Durable = saved
	l := openLists(s.Open(1<<20), byKey)
	if err := l.load(saved); err != nil {
		t.Fatal(err)
	}
	s.Fails = errors.New("the disk is gone")
	if lookupListValues(l.Lookup(nth(0)), 0); !errors.Is(l.store.Failure(), s.Fails) {
		t.Errorf("the lookup failed with %v", l.store.Failure())
	}
}
