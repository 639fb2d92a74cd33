package backend_test

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// ioCountingStore is a spill store that counts the entries read and written.
type ioCountingStore struct {
	*backendtest.State
	reads, puts int
}

func count(s *backendtest.State, d *backend.Store) *ioCountingStore {
	c := &ioCountingStore{State: s}
	s.Paging.Store = c
	d.EnableSpilling(s.Paging)
	return c
}

func (c *ioCountingStore) Get(key, dst []byte) ([]byte, bool, error) {
	c.reads++
	return c.State.Get(key, dst)
}

func (c *ioCountingStore) Write(changes *backend.Changes) error {
	for range changes.Puts() {
		c.puts++
	}
	return c.State.Write(changes)
}

func TestKeysThatMergeAreNeitherReadNorWrittenOneByOne(t *testing.T) {
	const keys, elements = 20_000, 100_000
	s, want := backendtest.New(), listed{}
	d := s.Open(1 << 20)
	backing, l := count(s, d), openLists(d, appended)
	for n := range elements {
		l.add(nth(0), n%keys, n)
		want.add(nth(0), n%keys, n)
	}
	if s.Paging.Evicted < elements/2 || backing.reads+backing.puts > elements/50 {
		t.Errorf("%d evictions took %d reads and %d writes", s.Paging.Evicted, backing.reads, backing.puts)
	}
	l.want(t, want, func() {}, nth(0))
}

func TestASumThatIsEvictedAgainAndAgainDoesNotFillTheDisk(t *testing.T) {
	const keys, rounds = 2000, 200
	table := func() (backend.Keys, backend.Values) {
		return new(backend.Index[int]), backend.NewSlab(&backend.AccumulatorOps[int]{Init: func(into *int) { *into = 0 }, Merge: func(into, from *int) { *into += *from }})
	}
	s, typ := backendtest.New(), reflect.TypeFor[int]()
	d := s.Open(64 << 10)
	sums := backend.OpenSpillableWindows(d, backend.Declaration{Name: "sums", Codec: backend.PlainCodec(typ)}, table, backend.ValueKind{Type: typ, Merges: true})
	of, _ := sums.Window(nth(0))
	for n := range keys * rounds {
		k := n % keys
		i, fresh := of.Keys.(*backend.Index[int]).FindOrInsert(hashOf(k), &k)
		of.PrepareForUpdate(i, fresh)
		if *of.Values.(*backend.Slab[int]).At(i)++; sums.ShouldSampleSize() {
			of.MeasureAfterAdd(i)
			d.EvictExcessWindows()
		}
	}
	size := 0
	for _, value := range s.Now {
		size += len(value)
	}
	if entryBytes, versions := 7, 20; size > keys*entryBytes*versions {
		t.Errorf("%d keys take %d bytes", keys, size)
	}
	k, v := table()
	seen := 0
	for into, walk := backend.OpenTable(nil, backend.Declaration{}, k, v), sums.NewMerger([]model.Window{nth(0)}, 0); walk.Next(into); into.Clear() {
		into.Each(func(i backend.Entry) bool {
			if seen++; *v.(*backend.Slab[int]).At(i) != rounds {
				t.Fatalf("key %v has the sum %d", backend.KeyOf(k, i), *v.(*backend.Slab[int]).At(i))
			}
			return true
		})
	}
	if seen != keys || d.Failure() != nil {
		t.Errorf("%d keys: %v", seen, d.Failure())
	}
}

func TestAfterARestartWithLessMemoryNewKeysSoonNeedNoRead(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	const keys = 30_000
	s, want := backendtest.New(), listed{}
	l := openLists(s.Open(1<<30), appended)
	add := func(from, to int) {
		for n := from; n < to; n++ {
			k := n * 7919 % (keys + keys/8)
			l.add(nth(0), k, n)
			if want.add(nth(0), k, n); n%5000 == 0 {
				l.store.PreloadSpilled()
			}
		}
	}
	add(0, keys)
	commit(t, s)
	l = openLists(s.Open(1<<20), appended)
	if err := l.load(s.Durable); err != nil {
		t.Fatal(err)
	}
	if add(keys, 4*keys); l.Lookup(nth(0)).HasSpilledKeys() {
		t.Error("each new key is still looked up in the spill store")
	}
	l.want(t, want, func() {}, nth(0))
}

func TestALargeKeyKeepsItsOrderAmongKeysThatGoIntoSegments(t *testing.T) {
	s, want, n := backendtest.New(), listed{}, 0
	l := openLists(s.Open(1), appended)
	add := func(room int64, values int) {
		s.Paging.Bytes = room
		for range values {
			n++
			l.add(nth(0), n%2, n)
			want.add(nth(0), n%2, n)
		}
		l.store.EvictExcessWindows()
	}
	for range 3 {
		add(1, 600)
		add(64<<10, 1400)
		commit(t, s)
		add(64<<10, 4) // the values written by the checkpoint become a separate part of the key's list
	}
	if add(1, 600); l.Lookup(nth(0)).HasSpilledKeys() {
		t.Error("each new key is looked up in the spill store")
	}
	l.want(t, want, func() {}, nth(0))
}

func TestAKeyWithoutBytesGoesIntoSegments(t *testing.T) {
	const elements = 100
	table := func() (backend.Keys, backend.Values) {
		_, values := listTable()
		return new(backend.Index[struct{}]), values
	}
	keys, _ := coder.ForKeyType(reflect.TypeFor[struct{}]())
	hash, typ := keys.Hash(new(struct{})), reflect.TypeFor[[]int]()
	for _, kind := range []backend.ValueKind{merging, appended} {
		kind.Type = typ
		open := func(d *backend.Store) *backend.Windows {
			return backend.OpenSpillableWindows(d, backend.Declaration{Name: "lists", Codec: backend.PlainCodec(typ)}, table, kind)
		}
		s := backendtest.New()
		d := s.Open(1)
		ws := open(d)
		of, _ := ws.Window(nth(0))
		var want []int
		for n := range elements {
			i, fresh := of.Keys.(*backend.Index[struct{}]).FindOrInsert(hash, new(struct{}))
			of.PrepareForUpdate(i, fresh)
			list := of.Values.(*backend.Slab[[]int]).At(i)
			*list, want = append(*list, n), append(want, n)
			d.EvictExcessWindows()
		}
		commit(t, s)
		k, v := table()
		walked := backend.OpenTable(nil, backend.Declaration{}, k, v)
		all := newNonSpillingStore()
		loaded := open(all)
		if err := all.Load(backendtest.SortedEntries(s.Durable, nil), backendtest.NeverCanceled); err != nil || !ws.NewMerger([]model.Window{nth(0)}, 0).Next(walked) {
			t.Fatal(err, d.Failure())
		}
		for _, from := range []*backend.Table{walked, loaded.Lookup(nth(0))} {
			if got := *from.Values.(*backend.Slab[[]int]).At(0); !slices.Equal(got, want) {
				t.Errorf("the key has %v", got)
			}
		}
	}
}

// The stored sample has multi-block segments, some of them merged, and newer values that follow them.
var sampleInSegments = func() listed {
	want := listed{}
	for n := range 40 {
		want.add(nth(0), n%7, n)
	}
	return want
}()

func TestTheStoredSampleOfSegmentsOpens(t *testing.T) {
	saved, _ := readStoredSample(t, "segments.txt")
	for name, l := range openSaved(saved, appended) {
		if err := l.load(saved); err != nil {
			t.Fatal(name, err)
		}
		l.want(t, sampleInSegments, func() {}, nth(0))
	}
}

func TestABlockThatIsMissingIsAnError(t *testing.T) {
	all, keys := readStoredSample(t, "segments.txt")
	longest := len(slices.MaxFunc(keys, func(a, b string) int { return len(a) - len(b) }))
	for _, block := range slices.DeleteFunc(keys, func(k string) bool { return len(k) < longest }) {
		saved := maps.Clone(all)
		delete(saved, block)
		for name, l := range openSaved(saved, appended) {
			err := l.load(saved)
			if err == nil {
				l.merged(func() {}, nth(0))
			}
			if err = errors.Join(err, l.store.Failure()); err == nil || !strings.Contains(err.Error(), "truncated or missing segment") {
				t.Errorf("%s, without %x: %v", name, block, err)
			}
		}
	}
}

func TestSegmentsAreConvertedToOtherKeyGroups(t *testing.T) {
	saved, _ := readStoredSample(t, "segments.txt")
	got := map[int][]int{}
	for index := range 2 {
		d := backend.NewStore(func(string) uint32 { return 1 }, 2, index, 2)
		d.EnableKeyGroupConversion(4)
		l := openLists(d, appended)
		if err := l.load(saved); err != nil {
			t.Fatal(err)
		}
		for k, values := range l.merged(nil, nth(0)) {
			got[k] = append(got[k], values...)
		}
	}
	if !maps.EqualFunc(got, sampleInSegments[nth(0)], slices.Equal) {
		t.Errorf("the tasks have %v", got)
	}
}
