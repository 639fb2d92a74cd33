package backend

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/model"
)

// Windows holds a declared state as one Table per window. It is for operators with aligned windows, which all keys
// share.
type Windows struct {
	// Reuses is set if the values are accumulators whose [AccumulatorOps] has Reuses set.
	Reuses bool
	// BeforeMerge, if set, is called with a window just before an eviction merges that window's values. The merge may run
	// user code.
	BeforeMerge func(w model.Window)

	newTable   func() (Keys, Values)
	state      *declaredState // nil if the state is not checkpointed
	tables     map[model.Window]*Table
	freeTables []*Table // tables kept for reuse

	spill               *spillableWindows // nil if the state cannot spill
	elementsUntilSample int64             // elements until ShouldSampleSize next returns true
	chunkedLoad         *chunkedValueLoad // the entry whose value chunks Load is reading, or nil

	// Checkpointed tables are linked in the order they were opened. nextToSave is the next one to save.
	oldest, newest, nextToSave *Table
}

// maxFreeTables is the maximum number of emptied tables kept for reuse. Reuse helps because the number of open windows
// fluctuates as the event times of the sources drift apart and converge. A table that had more than smallTableMaxLen
// entries is kept only if the state is not checkpointed and there are at least as many open tables as free ones.
const (
	maxFreeTables    = 64
	smallTableMaxLen = 4096
)

// maxFreeTinyTables replaces maxFreeTables for tables of a few keys. If each key has its own windows, one watermark
// advance drops hundreds of such tables.
const maxFreeTinyTables = 1024

// OpenWindows opens per-window state. The make function creates the keys and values of a window.
func OpenWindows(d *Store, decl Declaration, make func() (Keys, Values)) *Windows {
	ws := &Windows{newTable: make, tables: map[model.Window]*Table{}, elementsUntilSample: neverSample}
	if d == nil {
		return ws
	}
	keys, _ := make()
	if ws.state = d.registerState(decl, keyType(keys)); ws.state != nil {
		ws.state.windowed = true
		d.states = append(d.states, ws)
	}
	return ws
}

// Window returns the table of w, creating it if necessary.
func (ws *Windows) Window(w model.Window) (t *Table, isNew bool) {
	if t, ok := ws.tables[w]; ok {
		return t, false
	}
	return ws.open(w), true
}

func (ws *Windows) open(w model.Window) *Table {
	var t *Table
	if n := len(ws.freeTables); n > 0 {
		t, ws.freeTables = ws.freeTables[n-1], ws.freeTables[:n-1]
	} else {
		t = &Table{state: ws.state}
		t.Keys, t.Values = ws.newTable()
	}
	t.window, t.spillState = w, ws.spill.newSpillState()
	ws.tables[w] = t
	if ws.state != nil {
		ws.link(t)
	}
	if p := ws.spill; p != nil && p.isDropped[w] { // otherwise the deferred deletion would remove entries evicted by the new table
		p.applyDeferredDeletions(&ws.state.pendingChanges)
	}
	return t
}

func (ws *Windows) link(t *Table) {
	t.older = ws.newest
	if t.older == nil {
		ws.oldest = t
	} else {
		t.older.newer = t
	}
	ws.newest = t
}

func (ws *Windows) unlink(t *Table) {
	if ws.nextToSave == t {
		ws.nextToSave = t.newer
	}
	if t.older == nil {
		ws.oldest = t.newer
	} else {
		t.older.newer = t.newer
	}
	if t.newer == nil {
		ws.newest = t.older
	} else {
		t.newer.older = t.older
	}
	t.older, t.newer = nil, nil
}

// Lookup returns the table of w, or nil.
func (ws *Windows) Lookup(w model.Window) *Table { return ws.tables[w] }

// Len is the number of open windows.
func (ws *Windows) Len() int { return len(ws.tables) }

// EachCheckpointed visits the checkpointed windows in the order they were opened.
func (ws *Windows) EachCheckpointed(visit func(w model.Window)) {
	for t := ws.oldest; t != nil; t = t.newer {
		visit(t.window)
	}
}

// Drop removes the table of w. It first saves the entries that belong to the checkpoint in progress, because other
// state may share their values and modify them later.
func (ws *Windows) Drop(w model.Window) {
	t, ok := ws.tables[w]
	if !ok {
		return
	}
	delete(ws.tables, w)
	if ws.state != nil {
		ws.dropSaved(t)
	}
	hasCapacity := len(ws.freeTables) < maxFreeTables || len(ws.freeTables) < maxFreeTinyTables && t.Len() <= maxKeysWithoutTable
	if hasCapacity && (t.Len() <= smallTableMaxLen || ws.state == nil && len(ws.freeTables) <= len(ws.tables)) {
		if ws.Reuses {
			t.ClearForReuse()
		} else {
			t.Clear()
		}
		t.entryEpochs, t.dirtyEntries, t.frozenEntries, t.saveCursor, t.mayHaveSavedEntries = t.entryEpochs[:0], t.dirtyEntries[:0], t.frozenEntries[:0], 0, false
		ws.freeTables = append(ws.freeTables, t)
	}
}

// dropSaved removes a table from the saved state.
func (ws *Windows) dropSaved(t *Table) {
	ws.unlink(t)
	d := ws.state.Store
	if d.frozenEpoch != 0 {
		t.save(unlimitedBudget)
		t.mayHaveSavedEntries = t.mayHaveSavedEntries || t.hasCompressedEntries() // the checkpoint may still save the compressed entries
	}
	switch {
	case !t.mayHaveSavedEntries:
	case t.Len() <= maxPointDeletes && t.FullyInMemory():
		t.deleteAllStoredEntries()
	case ws.spill != nil:
		ws.spill.deferDeletion(t)
	default:
		ws.state.deleteWindow(&d.pendingChanges, t.window)
	}
	if ws.spill != nil {
		ws.spill.untrack(t)
	}
}

// deleteWindow deletes all of the task's stored entries for a window.
func (c *declaredState) deleteWindow(to *Changes, w model.Window) {
	to.deleteKeyGroups(func(dst []byte, group int) []byte { return c.appendGroupPrefix(dst, w, group) }, c.lo, c.hi)
}

// maxPointDeletes is the maximum number of entries for which a window is deleted key by key. A range deletion costs the
// store and its readers more than a few point deletions.
const maxPointDeletes = 16

// deleteAllStoredEntries deletes every entry that may be in the checkpoint store.
func (t *Table) deleteAllStoredEntries() {
	t.Each(func(i Entry) bool { t.deleteStoredValue(i); return true })
}

// deleteStoredValue deletes an entry's value from the checkpoint store, if it may be there.
func (t *Table) deleteStoredValue(i Entry) {
	if t.entryEpochs[i]&entrySavedBit == 0 {
		return
	}
	next := &t.state.pendingChanges
	s, err := t.state.appendStoredKey(next, t.window, t.Keys, i)
	if err != nil {
		t.state.recordSaveError(fmt.Errorf("deleting %s of key %s: %w", t.state.name, t.keyText(i), err))
	}
	next.deletes = append(next.deletes, s)
}

// Clear empties a table that is not checkpointed.
func (t *Table) Clear() { t.Values.Clear(t.Keys.Clear()) }

// ClearForReuse is Clear for accumulators whose memory is reused ([AccumulatorOps]). The loop is here, not in Slab, to avoid
// instantiating it for each type.
func (t *Table) ClearForReuse() {
	accs := t.Values.(AccumulatorSlab)
	for i := range Entry(t.Len()) {
		accs.Start(i)
	}
	t.Clear()
}

func (ws *Windows) freeze() {
	ws.nextToSave = ws.oldest
	if ws.spill != nil {
		ws.spill.applyDeferredDeletions(&ws.state.frozenChanges)
	}
	for t := ws.oldest; t != nil; t = t.newer {
		t.freeze()
	}
}

func (ws *Windows) markAllEntriesDirty() {
	for t := ws.oldest; t != nil; t = t.newer {
		t.markAllEntriesDirty()
	}
}

func (ws *Windows) save(budget int) (spent int) {
	for ws.nextToSave != nil && spent < budget {
		t := ws.nextToSave
		if spent += t.save(budget - spent); t.saveCursor >= len(t.frozenEntries) {
			ws.nextToSave = t.newer
			spent++ // an empty table also counts against the budget
		}
	}
	return spent
}

func (ws *Windows) keyLayout() (windowed, everyGroup bool) { return true, false }

func (ws *Windows) load(key, value []byte) error {
	if len(key) < windowBytes {
		return fmt.Errorf("reading a key of %s: truncated key of %d bytes", ws.state.name, len(key))
	}
	if owned, err := ws.state.ownsKey(key[windowBytes:]); err != nil || !owned {
		return err
	}
	if ws.chunkedLoad != nil {
		return ws.loadValueChunk(key, value)
	}
	t, _ := ws.Window(decodeWindowPrefix(key))
	value, parts := cutChunkCount(value)
	if parts == 0 {
		return t.load(key[windowBytes:], value)
	}
	hash, _, err := ws.state.decodeStoredKey(key[windowBytes:], t.Keys)
	if err != nil {
		return err
	}
	i, err := t.addEmpty(hash)
	ws.chunkedLoad = &chunkedValueLoad{valueMerger: valueMerger{state: ws.state}, key: bytes.Clone(key), value: bytes.Clone(value), chunkCount: parts}
	ws.chunkedLoad.begin(t, i)
	return err
}

// windowPrefixLen is the size of the prefix before the key group in a per-window key.
func (*declaredState) windowPrefixLen() int { return stateIDBytes + windowBytes }

// windowBytes is the size of a window in a key.
const windowBytes = 16

// decodeWindowPrefix returns the window at the start of a key.
func decodeWindowPrefix(key []byte) model.Window {
	return model.Window{End: decodeSortableTime(key), Start: decodeSortableTime(key[8:])}
}
