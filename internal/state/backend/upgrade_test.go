package backend

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/model/coder"
)

// A savedCells is an in-memory stand-in for a state directory. It holds the saved entries of one state declaration, and
// the schemas that they were saved with.
type savedCells struct {
	entries map[string][]byte
	schemas []string
}

// open returns the store for the next version of the pipeline.
func (s *savedCells) open() *Store {
	d := NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	d.EnableSchemaMigration(func(string) []string { return s.schemas })
	return d
}

func (s *savedCells) load(t *testing.T, d *Store) {
	t.Helper()
	err := d.Load(func([]byte, []byte) Entries { // there is only one declaration
		return &savedEntries{savedCells: s, keys: slices.Sorted(maps.Keys(s.entries)), at: -1}
	}, func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
}

// savedEntries iterates over the saved state entries.
type savedEntries struct {
	*savedCells
	keys []string
	at   int
}

func (e *savedEntries) Next() bool       { e.at++; return e.at < len(e.keys) }
func (e *savedEntries) Seek([]byte) bool { panic("nothing belongs to another task") }
func (e *savedEntries) Key() []byte      { return []byte(e.keys[e.at]) }
func (e *savedEntries) Value() []byte    { return e.entries[e.keys[e.at]] }
func (e *savedEntries) Close() error     { return nil }

// save takes a checkpoint and returns the number of entries written.
func (s *savedCells) save(t *testing.T, d *Store) int {
	t.Helper()
	d.Freeze()
	if _, err := d.Save(unlimitedBudget); err != nil {
		t.Fatal(err)
	}
	c := d.Changes()
	for k := range c.DeletedKeys() {
		delete(s.entries, string(k))
	}
	n := 0
	for k, v := range c.Puts() {
		s.entries[string(k)] = slices.Clone(v)
		n++
	}
	d.Schemas(func(_ uint32, schemas []string) { s.schemas = schemas })
	return n
}

// counts is a state table with string keys and values of type S.
type counts[S any] struct {
	*Table
	keys *Index[string]
	slab *Slab[S]
}

func openCounts[S any](d *Store) counts[S] {
	c := counts[S]{keys: new(Index[string]), slab: NewSlab[S](nil)}
	c.Table = OpenTable(d, Declaration{Name: "count", Codec: PlainCodec(reflect.TypeFor[S]())}, c.keys, c.slab)
	return c
}

// upsert returns a pointer to the key's value, which the caller may modify. It adds the key if it is absent.
func (c counts[S]) upsert(k string) *S {
	i, fresh := c.keys.FindOrInsert(hashSaved(k), &k)
	c.PrepareForUpdate(i, fresh)
	return c.slab.At(i)
}

func put[S any](c counts[S], k string, v S) { *c.upsert(k) = v }

// A state may contain entries from three schema versions at once. An entry is rewritten in the current encoding when it
// changes.
func TestCellsAreRewrittenWhenChanged(t *testing.T) {
	type v1 struct {
		N    int32
		Note string
	}
	type v2 struct{ N int64 }
	type v3 struct {
		Note string
		N    int64
	}
	saved := &savedCells{entries: map[string][]byte{}}
	d := saved.open()
	one := openCounts[v1](d)
	for _, k := range []string{"a", "b", "c"} {
		put(one, k, v1{1, "of " + k})
	}
	if n := saved.save(t, d); n != 3 {
		t.Fatalf("%d written", n)
	}

	d = saved.open()
	two := openCounts[v2](d)
	saved.load(t, d)
	if got := d.Upgrades(); len(got) != 1 || fmt.Sprint(got[0].Changes) != "[the field N was an int32 and is now an int64 the field Note (string) was removed]" || got[0].Incompatible != nil {
		t.Errorf("%+v", got)
	}
	two.upsert("b").N++
	if n := saved.save(t, d); n != 1 {
		t.Fatalf("%d written, of which one had changed", n)
	}

	d = saved.open()
	three := openCounts[v3](d)
	saved.load(t, d)
	put(three, "d", v3{"new", 9})
	if n := saved.save(t, d); n != 1 {
		t.Fatalf("%d written, of which one had changed", n)
	}

	d = saved.open()
	again := openCounts[v3](d)
	saved.load(t, d)
	if u := d.Upgrades()[0]; u.Changes == nil { // some entries still use the v1 and v2 encodings
		t.Errorf("%+v", u)
	}
	want := map[string]v3{"a": {"", 1}, "b": {"", 2}, "c": {"", 1}, "d": {"new", 9}}
	got := map[string]v3{}
	again.Each(func(i Entry) bool { got[*again.keys.At(i)] = *again.slab.At(i); return true })
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(saved.schemas) != 3 {
		t.Errorf("schemas %q", saved.schemas)
	}
}

func TestCellsOfOtherTypesAreRejected(t *testing.T) {
	saved := &savedCells{entries: map[string][]byte{}}
	d := saved.open()
	openCounts[struct{ N int64 }](d)
	saved.save(t, d)

	d = saved.open()
	openCounts[struct{ N string }](d)
	if err := d.Upgrades()[0].Incompatible; fmt.Sprint(err) != "the field N was an int64 and is now a string, which cannot hold its values" || d.Err() == nil {
		t.Errorf("%v, %v", err, d.Err())
	}
	d = saved.open()
	OpenTable(d, Declaration{Name: "count", Codec: PlainCodec(reflect.TypeFor[struct{ N int64 }]())}, new(Index[int]), NewSlab[struct{ N int64 }](nil))
	if err := d.Upgrades()[0].Incompatible; fmt.Sprint(err) != "the key was a string and is now an int64; the type of a key must not change" {
		t.Errorf("%v", err)
	}
}

// hashSaved returns the hash that a key has when it is loaded.
func hashSaved(k string) uint64 {
	c, err := coder.ForKey[string]()
	if err != nil {
		panic(err)
	}
	return c.Hash(&k)
}
