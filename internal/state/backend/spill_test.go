package backend_test

import (
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

const eventTime = backend.EventTime

// dueTimeTable is a SpillListener for tests. Each key's value is the event time at which the key is due.
type dueTimeTable struct {
	*ints
	d     *backend.Store
	queue map[int]int // the keys that were loaded from the spill store and are in memory, with their values
}

func (c *dueTimeTable) DueAt(i backend.Entry) backend.DueTimes {
	return backend.DueTimes{model.Timestamp(*c.slab.At(i)), backend.Never, backend.Never}
}
func (c *dueTimeTable) PageIn(i backend.Entry) { c.queue[*c.keys.At(i)] = *c.slab.At(i) }
func (c *dueTimeTable) PageOut(backend.Entry)  {}
func (c *dueTimeTable) PagedOut() {
	maps.DeleteFunc(c.queue, func(k, _ int) bool { return !c.has(k) })
}

func newDueTimeTable(t interface{ Fatal(...any) }, d *backend.Store) *dueTimeTable {
	c := &dueTimeTable{d: d, queue: map[int]int{}}
	c.ints = newInts()
	c.Table = backend.OpenSpillable(d, intCells("cells"), c.keys, c.slab, c, backend.EntrySize{Memory: 8})
	if err := d.Err(); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestSpilledCellsMatchAMap evicts keys constantly, across checkpoints and restarts. It compares the state and the
// earliest due time with a reference map.
func TestSpilledCellsMatchAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := backendtest.New()
		room := int64(rapid.IntRange(1, 3000).Draw(t, "room"))
		c := newDueTimeTable(t, s.Open(room))
		want, atFreeze, durable := map[int]int{}, map[int]int{}, map[int]int{}
		first := func() model.Timestamp { // returns the earliest due time of any spilled key
			at := model.MaxTimestamp
			for k, v := range want {
				if !c.has(k) {
					at = min(at, model.Timestamp(v))
				}
			}
			return at
		}
		t.Repeat(map[string]func(*rapid.T){
			"upsert": func(t *rapid.T) {
				k, v := rapid.IntRange(0, 20).Draw(t, "key"), rapid.IntRange(-50, 50).Draw(t, "value")
				p, fresh := c.Upsert(k)
				if w, ok := want[k]; fresh == ok || *p != w {
					t.Fatalf("key %d was %d, fresh %t; want %d, %t", k, *p, fresh, w, !ok)
				}
				*p, want[k] = v, v
			},
			"get": func(t *rapid.T) {
				k := rapid.IntRange(0, 20).Draw(t, "key")
				p := c.Get(k)
				if w, ok := want[k]; (p != nil) != ok || ok && *p != w {
					t.Fatalf("key %d is %v, want %d, %t", k, p, w, ok)
				}
			},
			"delete": func(t *rapid.T) {
				k := rapid.IntRange(0, 20).Draw(t, "key")
				_, ok := want[k]
				if c.Delete(k) != ok {
					t.Fatalf("key %d: deleted %t", k, !ok)
				}
				delete(want, k)
			},
			"upsert many": func(t *rapid.T) {
				for k := range rapid.IntRange(0, 20).Draw(t, "keys") {
					p, _ := c.Upsert(k)
					if *p != want[k] {
						t.Fatalf("key %d was %d, want %d", k, *p, want[k])
					}
					*p = (*p+7*k+50)%101 - 50
					want[k] = *p
					c.EvictExcess()
				}
			},
			"relieve": func(*rapid.T) { c.EvictExcess() },
			"room":    func(t *rapid.T) { s.Paging.Bytes = rapid.Int64Range(1, 5000).Draw(t, "room") },
			"recall": func(t *rapid.T) {
				now := model.Timestamp(rapid.IntRange(-60, 60).Draw(t, "now"))
				for c.LoadDueKeys(eventTime, backend.Never, now) {
				}
				if at := first(); at <= now {
					t.Fatalf("a key that is due at %d is not in memory at %d", at, now)
				}
			},
			"recall any": func(t *rapid.T) {
				for c.LoadNextSpilledBatch() {
				}
				if c.Len() != len(want) {
					t.Fatalf("%d in memory, want %d", c.Len(), len(want))
				}
			},
			"remove all": func(t *rapid.T) {
				if rapid.IntRange(0, 3).Draw(t, "seldom") < 3 {
					return
				}
				loaded := s.Paging.Loaded
				c.Each(func(i backend.Entry) bool { c.Remove(i); return true })
				if c.DeleteSpilled(); s.Paging.Loaded != loaded {
					t.Fatal("keys were loaded only to be removed")
				}
				clear(want)
			},
			"freeze": func(t *rapid.T) {
				if !s.Frozen {
					s.Freeze()
					atFreeze = maps.Clone(want)
				}
			},
			"save": func(t *rapid.T) {
				if s.Frozen {
					s.Full = rapid.IntRange(0, 3).Draw(t, "full") == 0
					defer func() { s.Full = false }()
					if s.Save(t, rapid.IntRange(1, 10).Draw(t, "budget"), rapid.IntRange(0, 2).Draw(t, "fails") == 0) {
						durable = atFreeze
					}
				}
			},
			"crash": func(t *rapid.T) {
				d := s.Open(room)
				c = newDueTimeTable(t, d)
				if s.Durable != nil {
					if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
						t.Fatal(err)
					}
				}
				want = maps.Clone(durable)
			},
			"": func(t *rapid.T) {
				if c.relieveIfDrawn(t); c.d.Failure() != nil {
					t.Fatal(c.d.Failure())
				}
				if got, at := c.NextDue(eventTime), first(); got != at {
					t.Fatalf("the earliest due time is %d, want %d", got, at)
				}
			},
		})
	})
}

func (c *dueTimeTable) relieveIfDrawn(t *rapid.T) {
	if rapid.Bool().Draw(t, "relieve") {
		c.EvictExcess()
	}
}

// If state cannot be read, the task fails before it sends a watermark.
func TestStoreFailureFailsTheTask(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := backendtest.New()
		c := newDueTimeTable(t, s.Open(1))
		for k := range 20 {
			p, _ := c.Upsert(k)
			*p = k
		}
		c.EvictExcess()
		s.Fails = errors.New("the disk is gone")
		switch rapid.IntRange(0, 2).Draw(t, "call") {
		case 0:
			c.Get(1)
		case 1:
			if at := c.NextDue(eventTime); at != model.MinTimestamp {
				t.Fatalf("the next due time is %v", at)
			}
		case 2:
			_, _ = c.Upsert(30)
			c.EvictExcess()
		}
		if c.d.Failure() == nil || !strings.Contains(c.d.Failure().Error(), "the disk is gone") {
			t.Fatal(c.d.Failure())
		}
	})
}

// TestDeletionsSurviveAFailedCheckpoint deletes a spilled key, and then makes checkpoints fail. The spill store keeps
// the key until a checkpoint is committed.
func TestDeletionsSurviveAFailedCheckpoint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := backendtest.New()
		c := newDueTimeTable(t, s.Open(1))
		for k := range 4 {
			p, _ := c.Upsert(k)
			*p = k
		}
		c.EvictExcess() // evicts all keys
		deleted := rapid.IntRange(0, 3).Draw(t, "deleted")
		c.Delete(deleted)
		for range rapid.IntRange(1, 3).Draw(t, "failed checkpoints") {
			s.Freeze()
			s.Save(t, 1<<62, true)
			c.EvictExcess()
			if c.Get(deleted) != nil {
				t.Fatal("the deleted key reappeared")
			}
		}
		s.Freeze()
		s.Save(t, 1<<62, false)
		if c.Get(deleted) != nil || len(s.Durable) != 6 { // three keys, plus a time index entry for each
			t.Fatalf("the deleted key reappeared in the table or in the checkpoint, which has %d entries", len(s.Durable))
		}
		if c.d.Failure() != nil {
			t.Fatal(c.d.Failure())
		}
	})
}

// Keys that are accessed round-robin are seldom compressed if most of them fit into memory.
func TestRoundRobinKeysAreMostlyInMemory(t *testing.T) {
	const keys, rounds = 1000, 20
	s := backendtest.New()
	c := newDueTimeTable(t, s.Open(1<<62))
	turn := func() {
		for k := range keys {
			_, _ = c.Upsert(k)
			c.EvictExcess()
		}
	}
	turn()
	s.Paging.Bytes = s.Paging.Resident * 95 / 100
	for range rounds {
		turn()
	}
	if n := s.Paging.Compressed; n == 0 || n > keys*rounds/3 || s.Paging.Evicted > 0 {
		t.Fatalf("%d of %d keys were compressed, and %d evicted", n, keys*rounds, s.Paging.Evicted)
	}
}

// neverDueListener is a SpillListener whose keys are never due.
type neverDueListener struct{}

func (neverDueListener) DueAt(backend.Entry) backend.DueTimes { return backend.NotDue }
func (neverDueListener) PageIn(backend.Entry)                 {}
func (neverDueListener) PageOut(backend.Entry)                {}
func (neverDueListener) PagedOut()                            {}

// A key with a large value is not evicted while it is in use, and does not cause other keys to be evicted.
func TestALargeValueStaysWhileItIsUsed(t *testing.T) {
	s := backendtest.New()
	d := s.Open(1 << 62)
	keys, texts := new(backend.Index[int]), backend.NewSlab[string](nil)
	c := backend.OpenSpillable(d, backend.Declaration{Name: "texts", Codec: backend.PlainCodec(reflect.TypeFor[string]())}, keys, texts, neverDueListener{}, backend.EntrySize{})
	set := func(k int, v string) {
		i, fresh := keys.FindOrInsert(hashOf(k), &k)
		c.PrepareForUpdate(i, fresh)
		*texts.At(i) = v
		c.EvictExcess()
	}
	const small = 100
	for k := range small {
		set(k, "x")
	}
	s.Paging.Bytes = 2 * s.Paging.Resident
	set(small, strings.Repeat("y", 1<<20))
	s.Freeze()
	s.Save(t, 1<<62, false)
	for i := range 1000 {
		set(small, strings.Repeat("y", 1<<20+i))
	}
	if s.Paging.Evicted > small {
		t.Errorf("%d entries were spilled, most of them repeatedly", s.Paging.Evicted)
	}
	for range 10 {
		for k := range small {
			set(k, "x")
		}
	}
	if s.Paging.Loaded > 2*small {
		t.Errorf("%d entries were read back", s.Paging.Loaded)
	}
}

func TestPointReadsEndSoonAfterARestart(t *testing.T) {
	const keys = 20_000
	s := backendtest.New()
	c := newDueTimeTable(t, s.Open(1<<30))
	for k := range keys {
		p, _ := c.Upsert(k)
		*p = k
	}
	commit(t, s)

	c = newDueTimeTable(t, s.Open(1<<30))
	if err := c.d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	c.Delete(7)
	for k := range keys {
		c.Upsert(keys + k)
		c.EvictExcess()
	}
	for k := range keys {
		if p := c.Get(k); (p == nil) != (k == 7) || p != nil && *p != k {
			t.Fatalf("key %d has the value %v", k, p)
		}
	}
	if s.Reads > keys/10 {
		t.Errorf("%d new and %d stored keys needed %d point reads", keys, keys, s.Reads)
	}
}

func TestAScanThatCannotLoadKeysWaitsForMissingOnes(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	const keys = 40_000
	s := backendtest.New()
	open := func(d *backend.Store) (touch func(first, end int)) {
		index := new(backend.Index[int])
		declaration := backend.Declaration{Name: "texts", Codec: backend.PlainCodec(reflect.TypeFor[string]())}
		texts := backend.NewSlab[string](nil)
		c := backend.OpenSpillable(d, declaration, index, texts, neverDueListener{}, backend.EntrySize{})
		return func(first, end int) {
			for k := first; k < end; k++ {
				i, fresh := index.FindOrInsert(hashOf(k), &k)
				c.PrepareForUpdate(i, fresh)
				*texts.At(i) = "x"
				c.EvictExcess()
			}
		}
	}
	open(s.Open(1<<30))(0, keys)
	commit(t, s)

	d := s.Open(1 << 20)
	touch := open(d)
	if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	touch(0, 500) // fills the budget
	s.Scans = 0
	touch(500, 5000)
	if s.Scans > 1 {
		t.Errorf("updates of stored keys have caused %d scans", s.Scans)
	}

	s.Reads = 0
	touch(keys, keys+10_000)
	if s.Reads > 2500 {
		t.Errorf("10,000 new keys needed %d point reads", s.Reads)
	}
}

func TestTheScanAfterARestartStaysWithinTheBudget(t *testing.T) {
	const budget, largeKeys = 4 << 20, 500
	s := backendtest.New()
	open := func(d *backend.Store) (set func(k int, v string)) {
		keys := new(backend.Index[int])
		texts := backend.NewSlab[string](nil)
		declaration := backend.Declaration{Name: "texts", Codec: backend.PlainCodec(reflect.TypeFor[string]())}
		c := backend.OpenSpillable(d, declaration, keys, texts, neverDueListener{}, backend.EntrySize{})
		return func(k int, v string) {
			i, fresh := keys.FindOrInsert(hashOf(k), &k)
			c.PrepareForUpdate(i, fresh)
			*texts.At(i) = v
			c.EvictExcess()
		}
	}
	large := strings.Repeat("y", 32<<10)
	set := open(s.Open(1 << 30))
	for k := range largeKeys {
		set(k, large)
	}
	commit(t, s)

	d := s.Open(budget)
	set = open(d)
	if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	for k := range 1000 {
		set(largeKeys+k, "x")
	}
	if loaded := s.Paging.Loaded * int64(len(large)); loaded == 0 || loaded > budget {
		t.Errorf("the scan has loaded %d bytes with a budget of %d", loaded, budget)
	}
}
