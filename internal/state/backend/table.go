package backend

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/model"
)

// A Table holds the keys and values of a declared state, or of one of its windows. The operator that opened it owns
// it and, because only the operator has the concrete types, inserts keys and modifies values directly.
type Table struct {
	Keys   Keys
	Values Values
	// BeforeSave, if set, receives the next entries to be saved, for prefetching. Some may have been removed.
	BeforeSave func(next []Entry)

	window              model.Window
	state               *declaredState  // nil if the state is not checkpointed
	entryEpochs         []entryEpoch    // per entry, the checkpoint interval in which it last changed
	mayHaveSavedEntries bool            // the stored state may contain some of the entries
	spill               *spillableTable // for keyed state; nil if it cannot spill
	loadingJournal      *journalReplay  // journal being loaded into a non-spillable table
	spillState                          // spill bookkeeping, used only for per-window state

	// dirtyEntries lists the dirty entries of the current interval. frozenEntries lists those of the interval being
	// saved, of which frozenEntries[:saveCursor] are done. Both may contain duplicates and removed entries.
	dirtyEntries, frozenEntries []Entry
	saveCursor                  int

	older, newer *Table // links to the tables of the same state's other windows
}

// OpenTable opens keyed state. If d is nil, the state is not checkpointed.
func OpenTable(d *Store, decl Declaration, keys Keys, values Values) *Table {
	t := &Table{Keys: keys, Values: values}
	if d == nil {
		return t
	}
	if t.state = d.registerState(decl, keyType(keys)); t.state != nil {
		d.states = append(d.states, t)
	}
	return t
}

// IndexBytes returns the counter for the memory of the operator's indexes of the entries, which it must release when an
// entry is freed. It returns nil if the table has no memory budget.
func (t *Table) IndexBytes() *int64 {
	if t.spill == nil {
		return nil
	}
	return &t.spill.indexBytes
}

// Len is the number of entries in memory.
func (t *Table) Len() int { return t.Keys.slots().len() }

// hash is the hash of an entry's key.
func (t *Table) hash(i Entry) uint64 { return t.Keys.slots().hashes[i] }

// Window returns the window that the table belongs to.
func (t *Table) Window() model.Window { return t.window }

// Has reports whether entry i is in memory.
func (t *Table) Has(i Entry) bool { return t.Keys.slots().has(i) }

// Each visits the in-memory entries in numerical order until visit returns false. visit may remove the current
// entry.
func (t *Table) Each(visit func(i Entry) bool) { t.EachFrom(0, visit) }

// EachFrom is like Each, but skips the entries whose number is less than first.
func (t *Table) EachFrom(first Entry, visit func(i Entry) bool) {
	s := t.Keys.slots()
	for i := int(first); i < len(s.hashes); i++ {
		if s.has(Entry(i)) && !visit(Entry(i)) {
			return
		}
	}
}

// PrepareForUpdate prepares an entry for modification, given the results of [Index.FindOrInsert]. It reports whether
// the entry has a value, either already in memory or loaded from the spill store.
func (t *Table) PrepareForUpdate(i Entry, isNew bool) (known bool) {
	if t.state == nil && !isNew {
		return true
	}
	return t.prepareEntry(i, isNew)
}

func (t *Table) prepareEntry(i Entry, isNew bool) (known bool) {
	if !isNew {
		t.MarkDirty(i)
		return true
	}
	t.Values.New(i)
	if t.state == nil {
		return false
	}
	t.setEntryEpoch(i, t.state.currentEntryEpoch&^entrySavedBit)
	p := t.spill
	if known = p != nil && p.loadValue(i) || t.owner != nil && t.accountAndLoadNewEntry(i); known {
		t.MarkDirty(i)
	} else if t.addDirty(i); p != nil {
		t.state.thrashing.elements++
		p.addKeyCount(t.hash(i), 1)
	}
	if p != nil {
		p.referenceCounts[i] = 0
	}
	if p != nil && known {
		p.countLoadedEntry(i)
	}
	return known
}

// PrepareForRead is like [Table.PrepareForUpdate], but leaves the entry clean. It removes a new entry that has no value.
// The table must hold keyed state.
func (t *Table) PrepareForRead(i Entry, isNew bool) (known bool) {
	p := t.spill
	if !isNew {
		if p != nil {
			p.referenceCounts[i] = min(p.referenceCounts[i]+1, maxReferenceCount)
		}
		return true
	}

	t.Values.New(i)
	if t.state != nil {
		t.setEntryEpoch(i, t.state.currentEntryEpoch&^entrySavedBit)
	}
	if p == nil || !p.loadValue(i) {
		t.Remove(i)
		return false
	}
	p.referenceCounts[i] = 0
	return true
}

// Open returns the entry of a key that is about to be modified, loading it from the spill store if necessary. If the
// key has no state, known is false.
func (t *Table) Open(hash uint64, key reflect.Value) (i Entry, known bool) {
	reflect.ValueOf(t.Keys.scratch()).Elem().Set(key)
	i, isNew := t.Keys.findOrInsertScratch(hash)
	if known = t.PrepareForUpdate(i, isNew); !known {
		t.Remove(i)
	}
	return i, known
}

func (t *Table) setEntryEpoch(i Entry, m entryEpoch) {
	if int(i) == len(t.entryEpochs) {
		t.entryEpochs = append(t.entryEpochs, m)
	} else {
		t.entryEpochs[i] = m
	}
	if t.spill != nil {
		t.spill.initEntry(i)
	}
}

// MarkDirty marks an entry dirty. It must be called before the modification, so that a checkpoint in progress captures
// the old value. Read-only code must not call it. After [Index.FindOrInsert], call [Table.PrepareForUpdate] instead.
func (t *Table) MarkDirty(i Entry) {
	if t.state == nil {
		return
	}
	if m := t.entryEpochs[i]; m|entrySavedBit != t.state.currentEntryEpoch {
		t.saveEntry(i)
		t.entryEpochs[i] = t.state.currentEntryEpoch&^entrySavedBit | t.entryEpochs[i]&entrySavedBit
		t.addDirty(i)
	}
	if p := t.spill; p != nil {
		t.state.thrashing.elements++
		p.referenceCounts[i], p.lastUsedEntry = min(p.referenceCounts[i]+1, maxReferenceCount), i
	}
}

// addDirty appends an entry to dirtyEntries. Repeatedly adding and removing the same keys creates duplicates, so the
// list is rebuilt when it far exceeds the table size.
func (t *Table) addDirty(i Entry) {
	if t.dirtyEntries = append(t.dirtyEntries, i); len(t.dirtyEntries) <= 2*len(t.entryEpochs)+64 {
		return
	}
	t.dirtyEntries = t.dirtyEntries[:0]
	for i, m := range t.entryEpochs {
		if m != 0 && m|entrySavedBit == t.state.currentEntryEpoch {
			t.dirtyEntries = append(t.dirtyEntries, Entry(i))
		}
	}
}

// Remove removes an entry.
func (t *Table) Remove(i Entry) {
	if t.state != nil {
		t.deleteStored(i)
	}
	t.Values.Free(i)
	t.Keys.remove(i)
}

func (t *Table) deleteStored(i Entry) {
	t.saveEntry(i)
	next := &t.state.pendingChanges
	if t.entryEpochs[i]&entrySavedBit != 0 {
		s, err := t.state.appendStoredKey(next, t.window, t.Keys, i)
		if err != nil {
			t.state.recordSaveError(fmt.Errorf("deleting %s of key %s: %w", t.state.name, t.keyText(i), err))
		}
		next.deletes = append(next.deletes, s)
		if t.spill != nil {
			t.spill.addTombstone(t.hash(i), next.bytesAt(s))
		}
	}
	if t.spill != nil {
		t.spill.deleteJournalChunks(i, 0, next)
		t.spill.removeFromDueTimeIndex(i, next)
		t.spill.removeFromSortIndex(i, next)
		t.spill.untrack(i)
	}
	t.entryEpochs[i] = 0
}

func (t *Table) saveEntry(i Entry) {
	c := t.state
	m := t.entryEpochs[i] &^ entrySavedBit
	if m == 0 || c.frozenEpoch == 0 || m == c.currentEntryEpoch&^entrySavedBit {
		return
	}
	if t.write(i, &c.frozenChanges); t.owner != nil && c.saveErr == nil {
		t.owner.recordSavedEntry(t, i, &c.frozenChanges)
	}
	t.entryEpochs[i] = entrySavedBit
	t.mayHaveSavedEntries = true
}

// write encodes an entry and adds it to the given Changes.
func (t *Table) write(i Entry, to *Changes) {
	var err error
	if t.spill != nil {
		err = t.spill.writeEntry(i, to)
	} else if size, unsaved := t.writeWhole(i, to); unsaved != nil {
		err = unsaved
	} else if t.owner != nil {
		err = checkValueSize(size)
	}
	if err != nil {
		t.state.recordSaveError(fmt.Errorf("saving %s of key %s: %w", t.state.name, t.keyText(i), err))
	}
}

// writeWhole adds an entry to the given Changes as a single put, and returns the value's size.
func (t *Table) writeWhole(i Entry, to *Changes) (size int, err error) {
	key, err := t.state.appendStoredKey(to, t.window, t.Keys, i)
	if err == nil {
		err = to.put(key, func(dst []byte) ([]byte, error) { return t.appendValueWithoutValueChunks(dst, i) })
	}
	return len(to.bytes) - key.end, err
}

// keyText returns the key of an entry, for errors.
func (t *Table) keyText(i Entry) string { return formatTruncated(t.Keys.Key(i)) }

// formatTruncated formats *p, truncated to a bounded length.
func formatTruncated(p any) (s string) {
	defer func() {
		if recover() != nil { // the user's String method panicked
			s = fmt.Sprintf("%T", p)
		}
	}()
	const limit = 200
	s = fmt.Sprintf("%+v", reflect.ValueOf(p).Elem().Interface())
	if len(s) > limit {
		s = s[:limit] + "..."
	}
	return s
}

func (t *Table) freeze() {
	t.dirtyEntries, t.frozenEntries, t.saveCursor = t.frozenEntries[:0], t.dirtyEntries, 0
	if t.spill != nil {
		t.spill.freeze()
	}
}

func (t *Table) markAllEntriesDirty() {
	t.Each(func(i Entry) bool { t.MarkDirty(i); return true })
}

// save saves entries for the checkpoint in progress. The budget argument is the approximate number of entries to save.
func (t *Table) save(budget int) (spent int) {
	for ; t.saveCursor < len(t.frozenEntries) && spent < budget; t.saveCursor++ {
		if t.BeforeSave != nil && spent%beforeSaveBatchSize == 0 {
			t.BeforeSave(t.frozenEntries[t.saveCursor:min(t.saveCursor+beforeSaveBatchSize, len(t.frozenEntries))])
		}
		t.saveEntry(t.frozenEntries[t.saveCursor])
		spent++
	}
	if t.saveCursor == len(t.frozenEntries) && cap(t.frozenEntries) > maxReusedDirtyListLen {
		t.frozenEntries, t.saveCursor = nil, 0
	}
	if t.spill != nil && spent < budget {
		spent += t.spill.saveCompressed(budget - spent)
	}
	return spent
}

// maxReusedDirtyListLen is the largest dirty list whose memory is reused for the next interval.
const maxReusedDirtyListLen = 1 << 16

// beforeSaveBatchSize is the number of entries passed to each call of BeforeSave.
const beforeSaveBatchSize = 16

func (t *Table) keyLayout() (windowed, everyGroup bool) { return false, false }

func (t *Table) load(key, value []byte) error {
	if t.loadingJournal != nil {
		return t.loadJournalChunk(key, value)
	}
	hash, owned, err := t.state.decodeStoredKey(key, t.Keys)
	if err != nil || !owned {
		return err
	}
	if hasJournal(value) {
		return t.beginJournalLoad(hash, key, value)
	}
	return t.add(hash, value)
}

// add adds a clean entry for the key that was decoded into t.Keys.scratch, and decodes the given stored value into it.
func (t *Table) add(hash uint64, value []byte) error {
	i, err := t.addEmpty(hash)
	if err != nil {
		return err
	}
	return t.decodeValue(i, value)
}

// addEmpty adds a clean entry for the key that was decoded into t.Keys.scratch. The caller must decode the entry's
// value.
func (t *Table) addEmpty(hash uint64) (Entry, error) {
	i, isNew := t.Keys.findOrInsertScratch(hash)
	if !isNew {
		return i, fmt.Errorf("duplicate stored entry in %s for key %s", t.state.name, t.keyText(i))
	}
	t.Values.New(i)
	t.setEntryEpoch(i, entrySavedBit)
	t.mayHaveSavedEntries = true
	return i, nil
}

// decodeValue decodes the saved value of an entry.
func (t *Table) decodeValue(i Entry, value []byte) error {
	return t.wrapReadError(i, checkConsumed(t.state.codec.Decode(value, t.Values, i)))
}

// wrapReadError annotates a read error with the state name and key.
func (t *Table) wrapReadError(i Entry, err error) error {
	if err != nil {
		return fmt.Errorf("reading %s of key %s: %w", t.state.name, t.keyText(i), err)
	}
	return nil
}
