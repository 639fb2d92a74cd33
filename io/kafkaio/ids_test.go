package kafkaio

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A transactional ID is in use while its transaction is open. After a commit, the ID stays reserved until a transaction
// that began after that commit is also committed.
func TestUnusedTransactionalIDsAreReleased(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := &transactionalIDs{prefix: "p", freedOnCommit: map[string][]string{}}
		now := 0
		open := map[string]int{}      // the start time of each ID's open transaction
		committed := map[string]int{} // the time of each ID's last commit
		fenced := map[string]bool{}
		pick := func(t *rapid.T, from map[string]int) string {
			if len(from) == 0 {
				t.Skip("no ID to choose from")
			}
			return rapid.SampledFrom(slices.Sorted(maps.Keys(from))).Draw(t, "id")
		}
		t.Repeat(map[string]func(*rapid.T){
			"begin": func(t *rapid.T) {
				id := ids.acquire()
				_, isOpen := open[id]
				if _, needed := committed[id]; isOpen || needed || fenced[id] {
					t.Fatalf("%s is used again; open: %v, committed: %v, fenced: %v", id, open, committed, fenced)
				}
				open[id] = now
			},
			"commit": func(t *rapid.T) {
				id := pick(t, open)
				ids.recordTransactionEnded(id, true)
				maps.DeleteFunc(committed, func(_ string, at int) bool { return at < open[id] })
				delete(open, id)
				committed[id] = now
			},
			"commit again": func(t *rapid.T) { ids.recordTransactionEnded(pick(t, committed), true) },
			"abort": func(t *rapid.T) {
				id := pick(t, open)
				ids.recordTransactionEnded(id, false)
				delete(open, id)
			},
			"fence": func(t *rapid.T) {
				id := pick(t, open)
				ids.recordFenced(id)
				delete(open, id)
				fenced[id] = true
			},
			"": func(*rapid.T) { now++ },
		})
		if most := 400; ids.createdCount-len(fenced) > most {
			t.Fatalf("there are %d IDs", ids.createdCount)
		}
	})
}
