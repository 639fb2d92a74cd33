package operatortest

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// A SavedCells is an in-memory stand-in for a state directory. It holds the saved entries of one state declaration, and
// their schemas.
type SavedCells struct {
	Entries map[string][]byte
	Schemas []string
}

// Open returns the store of the next version of the pipeline.
func (s *SavedCells) Open() *backend.Store {
	d := backend.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	d.EnableSchemaMigration(func(string) []string { return s.Schemas })
	return d
}

// Load loads the saved entries into d.
func (s *SavedCells) Load(t *testing.T, d *backend.Store) {
	t.Helper()
	err := d.Load(backendtest.SortedEntries(s.Entries, nil), backendtest.NeverCanceled)
	if err != nil {
		t.Fatal(err)
	}
}

// Save takes a checkpoint and returns the number of entries written.
func (s *SavedCells) Save(t *testing.T, d *backend.Store) int {
	t.Helper()
	d.Freeze()
	if _, err := d.Save(1 << 62); err != nil {
		t.Fatal(err)
	}
	c := d.Changes()
	for k := range c.DeletedKeys() {
		delete(s.Entries, string(k))
	}
	n := 0
	for k, v := range c.Puts() {
		s.Entries[string(k)] = slices.Clone(v)
		n++
	}
	d.Schemas(func(_ uint32, schemas []string) { s.Schemas = schemas })
	return n
}

// CheckReadsWriteNothing checks that a checkpoint writes only entries that have changed since the previous one. It must
// skip entries that were only read, whether to compute a watermark hold, to find their queue position, or during a search
// for other entries. The function batchOf returns a batch with one element of a key.
func CheckReadsWriteNothing(t *testing.T, x *engine.Exchange, s model.WindowingStrategy, batchOf func(key int) any) {
	saved := &SavedCells{Entries: map[string][]byte{}}
	d := saved.Open()
	node := &model.Node{Name: "operator", Class: model.Exchange, Outputs: make([]*model.Collection, 1)}
	node.Inputs = []*model.Collection{{Windowing: &model.Windowing{Strategy: s}}}
	op := engine.NewStandaloneOp(node, engine.Config{Context: t.Context(), Of: 1, KeyGroups: 4, Store: d})
	r := x.Receiver(op, [][]any{nil})
	const keys = 20_000
	send := func(k, n int) {
		for range n {
			r.Receive(0, batchOf(k))
			r.Hold()
		}
	}
	for k := range keys {
		send(k, 1)
	}
	if n := saved.Save(t, d); n != keys || op.Failed() {
		t.Fatalf("the first checkpoint wrote %d entries, want %d: %v", n, keys, op.Err())
	}
	send(7, 50_000)
	r.Advance(0, 5)
	if n := saved.Save(t, d); n != 1 || op.Failed() {
		t.Errorf("one key has changed, and %d were written: %v", n, op.Err())
	}
}
