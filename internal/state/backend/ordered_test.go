package backend_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
)

// orderedInts is an ordered table with keys from 0 to 127, whose sort key is a single byte.
type orderedInts struct{ *dueTimeTable }

func (orderedInts) DueAt(backend.Entry) backend.DueTimes { return backend.NotDue }

func openOrdered(t interface{ Fatal(...any) }, s *backendtest.State, room int64) orderedInts {
	d := s.Open(room)
	c := orderedInts{&dueTimeTable{d: d, ints: newInts(), queue: map[int]int{}}}
	c.Table = backend.OpenOrdered(d, intCells("cells"), c.keys, c.slab, c, backend.EntrySize{Memory: 8}, func(dst []byte, key any) []byte { return append(dst, byte(*key.(*int))) })
	if err := d.Load(backendtest.SortedEntries(s.Durable, nil), backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	return c
}

// read returns the first n rows with keys in [from, to), as a reader would see them.
func (c orderedInts) read(t interface{ Fatal(...any) }, from, to, n int) map[int]int {
	stored, err := c.StoredKeys([]byte{byte(from)}, func(key any) bool { return *key.(*int) < to }, n)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[int]int{}
	for k := from; k < to && len(rows) < n; k++ {
		if i, here := c.keys.Find(hashOf(k), &k); here {
			rows[k] = *c.slab.At(i)
			continue
		}
		into := backend.NewSlab[int](nil)
		found, err := c.ReadStored(&k, into)
		if listed := slices.ContainsFunc(stored, func(key any) bool { return *key.(*int) == k }); err != nil || found != listed {
			t.Fatal("key ", k, " is found: ", found, ", and listed: ", listed, "; ", err)
		}
		if found {
			rows[k] = *into.At(0)
		}
	}
	return rows
}

func TestOrderedCellsAreASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, keys, rooms := backendtest.New(), rapid.IntRange(0, 15), rapid.SampledFrom([]int64{1, 500, 1000, 1100, 2100, 1 << 20})
		c := openOrdered(t, s, rooms.Draw(t, "room"))
		want, atFreeze, durable := map[int]int{}, map[int]int{}, map[int]int{}
		checkpoint := func(t *rapid.T, budget int, fails bool) {
			if !s.Frozen {
				s.Freeze()
				atFreeze = maps.Clone(want)
			}
			if s.Save(t, budget, fails) {
				durable = atFreeze
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"upsert": func(t *rapid.T) {
				for _, k := range rapid.SliceOfN(keys, 1, 4).Draw(t, "keys") {
					p, _ := c.Upsert(k)
					*p, want[k] = *p+1, want[k]+1
				}
			},
			"delete": func(t *rapid.T) {
				k := keys.Draw(t, "key")
				c.Delete(k)
				delete(want, k)
			},
			"save some":  func(t *rapid.T) { checkpoint(t, rapid.IntRange(1, 5).Draw(t, "budget"), rapid.Bool().Draw(t, "fails")) },
			"checkpoint": func(t *rapid.T) { checkpoint(t, 100, false) },
			"crash": func(t *rapid.T) {
				if rapid.Bool().Draw(t, "key group 2 was of a task that did not page") {
					maps.DeleteFunc(s.Durable, func(k string, _ []byte) bool { return strings.HasPrefix(k, "\x00\x00\x00\x02") && k[6] == 2 })
				}
				c, want = openOrdered(t, s, rooms.Draw(t, "room")), maps.Clone(durable)
			},
			"": func(t *rapid.T) {
				if c.relieveIfDrawn(t); c.d.Failure() != nil || c.Count() != int64(len(want)) {
					t.Fatalf("Count returned %d, want %d: %v", c.Count(), len(want), c.d.Failure())
				}
				from, to, n, rows := keys.Draw(t, "from"), 16-keys.Draw(t, "left out"), 16-keys.Draw(t, "fewer"), map[int]int{}
				for k := from; k < to && len(rows) < n; k++ {
					if v, has := want[k]; has {
						rows[k] = v
					}
				}
				if got := c.read(t, from, to, n); !maps.Equal(got, rows) {
					t.Fatalf("read %v, want %v", got, rows)
				}
			},
		})
	})
}

func TestTheStoredSampleOfRanksOpens(t *testing.T) {
	s := backendtest.New()
	s.Durable, _ = readStoredSample(t, "ranks.txt")
	c := openOrdered(t, s, 1<<20)
	if got, want := c.read(t, 0, 128, 128), map[int]int{1: 10, 2: 20, 3: 30, 70: 700, 99: 990}; !maps.Equal(got, want) || c.Count() != 5 || c.Len() != 0 {
		t.Errorf("the table contains %v, Count returns %d, and %d keys were loaded at startup", got, c.Count(), c.Len())
	}
}
