package backend_test

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model/coder"
)

// ints is a state table with int keys and int values, set up as an operator would.
type ints struct {
	*backend.Table
	keys *backend.Index[int]
	slab *backend.Slab[int]
}

func newInts() *ints { return &ints{keys: new(backend.Index[int]), slab: backend.NewSlab[int](nil)} }

func openInts(d *backend.Store, name string) *ints {
	c := newInts()
	c.Table = backend.OpenTable(d, intCells(name), c.keys, c.slab)
	return c
}

func intCells(name string) backend.Declaration {
	return backend.Declaration{Name: name, Codec: backend.PlainCodec(reflect.TypeFor[int]())}
}

// asIntTable wraps one window's table as an ints.
func asIntTable(t *backend.Table) *ints {
	if t == nil {
		return nil
	}
	return &ints{t, t.Keys.(*backend.Index[int]), t.Values.(*backend.Slab[int])}
}

// Upsert returns a pointer to the key's value, which the caller may modify. It adds the key if it is absent.
func (c *ints) Upsert(k int) (v *int, fresh bool) {
	i, fresh := c.keys.FindOrInsert(hashOf(k), &k)
	known := c.PrepareForUpdate(i, fresh)
	return c.slab.At(i), !known
}

// Get returns a pointer to the key's value, which the caller may modify, or nil if the key is absent.
func (c *ints) Get(k int) *int {
	i, fresh := c.keys.FindOrInsert(hashOf(k), &k)
	if !c.PrepareForUpdate(i, fresh) {
		c.Remove(i)
		return nil
	}
	return c.slab.At(i)
}

func (c *ints) Delete(k int) bool {
	i, fresh := c.keys.FindOrInsert(hashOf(k), &k)
	known := c.PrepareForUpdate(i, fresh)
	c.Remove(i)
	return known
}

// has reports whether a key is in memory.
func (c *ints) has(k int) bool {
	_, found := c.keys.Find(hashOf(k), &k)
	return found
}

func hashOf(k int) uint64 {
	c, err := coder.ForKey[int]()
	if err != nil {
		panic(err)
	}
	return c.Hash(&k)
}
