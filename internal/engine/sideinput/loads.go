package sideinput

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/positions"
	"github.com/millrace/millrace/model"
)

// This file keeps a singleton whose element is a Go map with all rows of a table. It is saved by key, like a [SideMap],
// but each stored chunk is a map, so that the state of an ordinary singleton has the same schema. The tasks of a process share
// the rows and the map. Each task has only an index of its own, because tasks may be at different loads.
//
// A pane is applied atomically, and has one of two forms:
//
//	[rows]              a load, which replaces all rows
//	[changed, deleted]  the difference from the previous pane

// A Digest identifies a row. The digest of a table is the exclusive or of the digests of its rows.
type Digest [sha256.Size]byte

// A LoadedRow is a row that the tasks of a process share. It is immutable.
type LoadedRow[K comparable, V any] = orderedMapEntry[K, digestedValue[V]]

type digestedValue[V any] struct {
	value  V
	digest Digest // of the key and the value
}

// LoadFuncs holds the functions that the tasks of a table share. They must be safe for concurrent use.
type LoadFuncs[K comparable, V any] struct {
	Equal func(a, b *V) bool
	// AppendRow appends bytes that differ for any two rows that are not equal.
	AppendRow func(dst []byte, key *K, value *V) []byte
	// SortedKeys returns the keys in a fixed order, because the positions of entries are saved.
	SortedKeys func(rows map[K]V) []K
	// ShareRow and ShareMap return the process's value with the given digest. If there is none, they call build.
	ShareRow func(row Digest, build func() *LoadedRow[K, V]) *LoadedRow[K, V]
	ShareMap func(table Digest, build func() *map[K]V) *map[K]V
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

// lacksBase reports whether a pane is a difference from a load that this task has not received. A transform that an edit
// has added receives such panes until the source's task restarts. They must not make a partial table ready.
func (t *Replica) lacksBase(w model.Window, pane any) bool {
	return t.sideInput.hasLoads() && t.windowState(w) == nil && t.emptyContents.(loadContents).isDifference(pane)
}

// loadContents is implemented by loadedTable.
type loadContents interface {
	// A pane is a pointer to a slice of maps.
	isDifference(pane any) bool
	applyPane(pane any) error
}

// A loadedTable holds a task's rows of a table.
type loadedTable[K comparable, V any] struct {
	funcs  LoadFuncs[K, V]
	keyed  orderedMap[K, digestedValue[V]]
	digest Digest
	shared *map[K]V // nil if there has been no read since the last change

	// These fields are scratch space for the row that is being added. Local variables would escape.
	key     K
	value   V
	encoded []byte
}

// read returns the rows. A map is never modified, because other tasks may still be at an earlier load.
func (t *loadedTable[K, V]) read() (map[K]V, error) {
	if t.shared == nil {
		t.shared = t.funcs.ShareMap(t.digest, func() *map[K]V { return new(t.rowsIn(0, len(t.keyed.entries))) })
	}
	return *t.shared, nil
}

func (t *loadedTable[K, V]) rowsIn(from, to int) map[K]V {
	rows := make(map[K]V, to-from)
	for _, e := range t.keyed.entries[from:to] {
		rows[e.key] = e.c.value
	}
	return rows
}

func (*loadedTable[K, V]) isDifference(pane any) bool { return len(*pane.(*[]map[K]V)) == 2 }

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
	for _, t.key = range t.funcs.SortedKeys(rows) {
		t.value = rows[t.key]
		i := findKey(&t.keyed, t.key)
		switch {
		case i < 0:
			i = len(t.keyed.entries)
			t.keyed.entries = append(t.keyed.entries, t.sharedRow())
			t.keyed.index.Add(t.keyed.entries[i].hash, i)
		case t.funcs.Equal(&t.keyed.entries[i].c.value, &t.value): // an unchanged row is not saved again
			continue
		default:
			t.toggleDigest(i)
			t.keyed.entries[i] = t.sharedRow()
		}
		t.toggleDigest(i)
		t.keyed.tracker.RecordChange(i, 1)
	}
}

// sharedRow returns the process's row for t.key and t.value.
func (t *loadedTable[K, V]) sharedRow() *LoadedRow[K, V] {
	t.encoded = t.funcs.AppendRow(t.encoded[:0], &t.key, &t.value)
	digest := Digest(sha256.Sum256(t.encoded))
	return t.funcs.ShareRow(digest, func() *LoadedRow[K, V] {
		return &LoadedRow[K, V]{key: t.key, c: digestedValue[V]{t.value, digest}, hash: positions.Hash(t.key)}
	})
}

func (t *loadedTable[K, V]) deleteEntry(i int) {
	t.toggleDigest(i)
	t.keyed.tracker.RecordDeletion(i, &t.keyed.entries[i].key)
	deleteKey(&t.keyed, i)
}

// toggleDigest adds entry i to the table's digest, or removes it from the digest.
func (t *loadedTable[K, V]) toggleDigest(i int) {
	for j, b := range t.keyed.entries[i].c.digest {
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

// pool does nothing, because a row is shared as soon as it arrives.
func (*loadedTable[K, V]) pool(int) {}
