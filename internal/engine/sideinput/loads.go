package sideinput

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file keeps a singleton whose element is a Go map with all rows of a table. It is saved and pooled by key, like a
// [SideMap], but each stored chunk is a map, so that the state of an ordinary singleton has the same schema.
//
// A pane is applied atomically, and has one of two forms:
//
//	[rows]              a load, which replaces all rows
//	[changed, deleted]  the difference from the previous pane

// A Digest identifies a row. The digest of a table is the exclusive or of the digests of its rows.
type Digest [sha256.Size]byte

// LoadFuncs holds the functions that the tasks of a table share. They must be safe for concurrent use.
type LoadFuncs[K comparable, V any] struct {
	Equal  func(a, b *V) bool
	Digest func(key *K, value *V) Digest
	// SortedKeys returns the keys in a fixed order, because the positions of entries are saved.
	SortedKeys func(rows map[K]V) []K
	// Share returns the process's map for the table with the given digest. If there is none, it calls build.
	Share func(table Digest, build func() map[K]V) *map[K]V
}

// NewLoadsView returns the view of a singleton whose panes have the forms above.
func NewLoadsView[K comparable, V any](funcs LoadFuncs[K, V]) SideView[map[K]V] {
	empty := func(EqualFunc) *loadedTable[K, V] { return &loadedTable[K, V]{funcs: funcs} }
	view := NewSideView[map[K]V](reflect.TypeFor[map[K]V](), empty, (*loadedTable[K, V]).read)

	in := view.Inputs[0]
	in.keyOfLoad = func(packed any) any {
		return &funcs.SortedKeys(packed.(*savedSide[map[K]V]).Rows[0].Value)[0]
	}

	// An input that has ended before its first load must not pass for an empty table.
	read := view.Read
	view.Read = func(tables []*Replica, windows []model.Window) (map[K]V, error) {
		if tables[0].windowState(windows[0]) == nil {
			return nil, in.annotateError(windows[0], errNeverLoaded)
		}
		return read(tables, windows)
	}
	return view
}

var errNeverLoaded = errors.New("the input has ended before the table was loaded")

// loadContents is implemented by loadedTable.
type loadContents interface {
	// applyPane applies a pointer to a slice of maps.
	applyPane(pane any) error
}

// A loadedTable holds a task's rows of a table.
type loadedTable[K comparable, V any] struct {
	funcs  LoadFuncs[K, V]
	keyed  orderedMap[K, V]
	digest Digest
	shared *map[K]V // nil if there has been no read since the last change
}

// read returns the rows. A map is never modified, because other tasks may still be at an earlier load.
func (t *loadedTable[K, V]) read() (map[K]V, error) {
	if t.shared == nil {
		t.shared = t.funcs.Share(t.digest, func() map[K]V { return t.rowsIn(0, len(t.keyed.entries)) })
	}
	return *t.shared, nil
}

func (t *loadedTable[K, V]) rowsIn(from, to int) map[K]V {
	rows := make(map[K]V, to-from)
	for _, e := range t.keyed.entries[from:to] {
		rows[e.key] = e.c
	}
	return rows
}

func (t *loadedTable[K, V]) applyPane(v any) error {
	pane := *v.(*[]map[K]V)
	switch len(pane) {
	case 1:
		// A deletion moves the last entry, which this order has already visited.
		for i := len(t.keyed.entries) - 1; i >= 0; i-- {
			if _, stays := pane[0][t.keyed.entries[i].key]; !stays {
				t.deleteEntry(i)
			}
		}
	case 2:
		for _, key := range t.funcs.SortedKeys(pane[1]) {
			if i := findKey(&t.keyed, key); i >= 0 {
				t.deleteEntry(i)
			}
		}
	default:
		return fmt.Errorf("internal error: a pane of a reloaded table has %d elements", len(pane))
	}
	t.add(&pane[0], 0)
	return nil
}

// add sets the rows of a map, and keeps the other rows.
func (t *loadedTable[K, V]) add(v any, _ int64) {
	rows := *v.(*map[K]V)

	// These are declared once, because they escape.
	var key K
	var value V
	for _, key = range t.funcs.SortedKeys(rows) {
		value = rows[key]
		if i := findKey(&t.keyed, key); i >= 0 {
			// An unchanged row stays in the pool, and is not saved again.
			if t.funcs.Equal(&t.keyed.entries[i].c, &value) {
				continue
			}
			t.toggleDigest(i)
		}

		stored, i := openKey(&t.keyed, &key, true)
		*stored = value
		t.toggleDigest(i)
		t.keyed.tracker.RecordChange(i, 1)
	}
}

func (t *loadedTable[K, V]) deleteEntry(i int) {
	t.toggleDigest(i)
	t.keyed.tracker.RecordDeletion(i, &t.keyed.entries[i].key)
	deleteKey(&t.keyed, i)
}

// toggleDigest adds entry i to the table's digest, or removes it from the digest.
func (t *loadedTable[K, V]) toggleDigest(i int) {
	e := t.keyed.entries[i]
	for j, b := range t.funcs.Digest(&e.key, &e.c) {
		t.digest[j] ^= b
	}
	t.shared = nil
}

// remove is never called, because loads are not retracted and keys are not evicted.
func (*loadedTable[K, V]) remove(any) bool { return false }

func (t *loadedTable[K, V]) each(from, to int, visit func(v any, pane int64)) int {
	if from < to {
		visit(new(t.rowsIn(from, to)), 0)
	}
	return len(t.keyed.entries)
}

func (t *loadedTable[K, V]) track(c *backend.BroadcastStateTracker) { t.keyed.tracker = c }

func (t *loadedTable[K, V]) pool(i int) {
	if t.keyed.entries[i].pooled == nil {
		poolKey(&t.keyed, i)
	}
}
