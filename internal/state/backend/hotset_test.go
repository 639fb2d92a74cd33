package backend_test

import (
	"reflect"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A textTable has no due times, and compresses early.
type textTable struct {
	*backend.Table
	keys  *backend.Index[int]
	texts *backend.Slab[string]
}

func openTextTable(t *testing.T, s *backendtest.State, budget int64) textTable {
	d := s.Open(budget)
	c := textTable{keys: new(backend.Index[int]), texts: backend.NewSlab[string](nil)}
	declaration := backend.Declaration{Name: "texts", Codec: backend.PlainCodec(reflect.TypeFor[string]())}
	c.Table = backend.OpenSpillable(d, declaration, c.keys, c.texts, neverDueListener{}, backend.EntrySize{})
	c.CompressEarly()
	if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	return c
}

// touch sets the keys in [from, to), and returns how many had their value already.
func (c textTable) touch(from, to int) (known int) {
	for k := from; k < to; k++ {
		i, isNew := c.keys.FindOrInsert(hashOf(k), &k)
		if c.PrepareForUpdate(i, isNew) && *c.texts.At(i) == strconv.Itoa(k) {
			known++
		}
		*c.texts.At(i) = strconv.Itoa(k)
		c.EvictExcess()
	}
	return known
}

func TestOnlyKeysThatChangeOftenStayDecoded(t *testing.T) {
	const keys = 30_000
	s := backendtest.New()
	c := openTextTable(t, s, 1<<30)
	for range 3 {
		c.touch(0, keys)
		commit(t, s)
	}
	if c.Len() > keys/3 {
		t.Errorf("%d keys are decoded, although each changes once per checkpoint", c.Len())
	}
	for range 4 {
		c.touch(0, keys)
	}
	if c.Len() != keys {
		t.Errorf("only %d hot keys are decoded", c.Len())
	}
}

func TestNewKeysNeedNoReadsSoonAfterARestore(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	const keys = 10_000
	for _, budget := range []int64{256 << 10, 1 << 30} {
		s := backendtest.New()
		openTextTable(t, s, budget).touch(0, keys)
		commit(t, s)

		c := openTextTable(t, s, budget)
		s.Reads = 0
		if known := c.touch(keys, 2*keys); known > 0 || s.Reads > keys/10 {
			t.Errorf("budget %d: %d new keys were known, after %d reads", budget, known, s.Reads)
		}
		if known := c.touch(0, 2*keys); known != 2*keys {
			t.Errorf("budget %d: only %d keys are known", budget, known)
		}
	}
}
