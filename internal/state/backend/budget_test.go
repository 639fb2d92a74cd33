package backend_test

import (
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
)

// The task has evicted entries under a large memory budget. The budget then shrinks, and no new keys arrive.
func TestWindowsReturnBorrowedMemory(t *testing.T) {
	const lent, share = 1 << 20, 1 << 18
	s := backendtest.New()
	l := openLists(s.Open(lent), readBack)
	for k := 0; s.Paging.Evicted == 0; k++ {
		l.add(nth(0), k, k)
	}
	s.Paging.Bytes = share
	if l.store.EvictExcessWindows(); s.Paging.Resident > share {
		t.Errorf("the entries take %d bytes of %d", s.Paging.Resident, share)
	}
}

// This access pattern occurs in a join when one input is idle and the elements of the other input do not need to be
// stored.
func TestKeysThatAreOnlyLookedUpStayWithinTheMemory(t *testing.T) {
	const room, keys = 1 << 16, 5000
	s := backendtest.New()
	l := openLists(s.Open(room), readBack)
	for k := range keys {
		l.add(nth(0), k, k)
	}
	table := l.Lookup(nth(0))
	for k := range keys {
		if _, here := table.Keys.(*backend.Index[int]).Find(hashOf(k), &k); here {
			continue
		}
		if _, _, found := table.Fetch(hashOf(k), &k); !found {
			t.Fatalf("key %d is missing: %v", k, l.store.Failure())
		}
		l.store.EvictExcessWindows()
	}
	if s.Paging.Resident > room+room/4 {
		t.Errorf("the entries take %d bytes of %d", s.Paging.Resident, room)
	}
}
