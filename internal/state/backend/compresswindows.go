package backend

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/state/bytetable"
	"github.com/millrace/millrace/model"
)

// If spillable windows are read only by key, their small entries are compressed in memory before being evicted, as in a
// spillable keyed table (compress.go). All window tables of a task share one byte table for these entries, so
// that its size stays stable as windows open and close.
//
// Invariant: a key is in its table or in the byte table, never both. A key in either place counts as in memory, not as spilled.

// A tableRef identifies a table that has records in the byte table. The key of each such record starts with the
// tableID field. A tableRef outlives its dropped table until the table's records are purged.
type tableRef struct {
	tableID      int
	owner        *spillableWindows
	table        *Table // nil after the table is dropped
	window       model.Window
	droppedEpoch checkpointEpoch // checkpoint interval in which the table was dropped; the preceding checkpoint still saves its records
	count        int             // number of records
}

// windowRecords holds the compressed entries of all window tables in a task.
type windowRecords struct {
	records      recordTable
	tableRefs    []*tableRef // indexed by number; nil for unused numbers
	freeTableIDs []int
	deadCount    int // number of records of dropped tables
	// purgeCursor is the position from which such records are being removed, or 0.
	purgeCursor  bytetable.Position
	frozenWriter frozenRecordWriter
	hashes       []uint64 // scratch
	prefetchSum  int      // accumulates prefetched bytes, so that the compiler keeps the loads
}

// hasCompressedEntries reports whether some entries of a window are in the byte table.
func (t *Table) hasCompressedEntries() bool { return t.recordRef != nil && t.recordRef.count > 0 }

// hash derives a record's hash from its key's hash.
func (o *tableRef) hash(hash uint64) uint64 { return hash + o.hashOffset() }

// keyHash is the inverse of hash. It returns the [bytetable.ShortHash] of the key's hash.
func (o *tableRef) keyHash(r *compressedRecord) uint64 { return r.Hash - o.hashOffset() }

// hashOffset is itself short, so that the bits which a record drops cannot carry into those that it keeps.
func (o *tableRef) hashOffset() uint64 {
	return bytetable.ShortHash(uint64(o.tableID) * 0xD6E8FEB86659FD93)
}

// registerTable creates the tableRef of t.
func (r *windowRecords) registerTable(t *Table) {
	t.recordRef = &tableRef{tableID: len(r.tableRefs), owner: t.owner, table: t, window: t.window}
	if n := len(r.freeTableIDs); n > 0 {
		t.recordRef.tableID, r.freeTableIDs = r.freeTableIDs[n-1], r.freeTableIDs[:n-1]
		r.tableRefs[t.recordRef.tableID] = t.recordRef
	} else {
		r.tableRefs = append(r.tableRefs, t.recordRef)
	}
}

// splitRecordKey splits a record key into its tableRef and the encoded key.
func (r *windowRecords) splitRecordKey(key []byte) (*tableRef, []byte) {
	number, size := binary.Uvarint(key)
	return r.tableRefs[number], key[size:]
}

// recordKey builds the record key for *key in the scratch buffer.
func (t *Table) recordKey(key any) (err error) {
	p := t.owner
	p.key, err = t.state.keyCoder.Append(binary.AppendUvarint(p.key[:0], uint64(t.recordRef.tableID)), key)
	return err
}

// tryCompress tries to store an entry in the byte table, and returns the size of its value on success. Encoding
// errors are ignored here and surface at the next write.
func (t *Table) tryCompress(i Entry) (size int64, stored bool) {
	p, d := t.owner, t.state.Store
	// Do not try to compress if the table's values are mostly large. A value that proves too large is encoded twice:
	// here, and again when it is spilled.
	if !p.hasListValues() || d.budget.recordBudget == 0 || t.tableValueBytes > 4*smallEntryBytes*int64(t.Len()) || t.listBytes(i) > 2*smallEntryBytes {
		return 0, false
	}
	r := &d.budget.windowRecords
	value, err := t.appendValueWithoutValueChunks(p.value[:0], i)
	if err != nil || len(value) > smallEntryBytes || !d.shortHashKeepsGroup(t.hash(i)) {
		return 0, false
	}
	p.value = value
	r.records.Configure(d.spillConfig.Allocate, d.budget.recordBudget)
	if t.recordRef == nil {
		r.registerTable(t)
	}
	if t.recordKey(t.Keys.Key(i)) != nil || !r.records.add(t.recordRef.hash(t.hash(i)), p.key, value, t.entryEpochs[i], NotDue, NotDue) {
		return 0, false
	}
	t.recordRef.count++
	r.records.Shrink(d.budget.recordBudget, r.spillRecord)
	return int64(len(value)), true
}

// findCompressedRecord returns the record of *key. It leaves the decompressed value in the scratch buffer.
func (t *Table) findCompressedRecord(hash uint64, key any) (r compressedRecord, found bool) {
	p, records := t.owner, &t.state.budget.records
	if hash = t.recordRef.hash(hash); !records.MayContain(hash) {
		return r, false
	}
	if err := t.recordKey(key); err != nil {
		t.state.fail(fmt.Errorf("reading %s of key %s: %w", t.state.name, formatTruncated(key), err))
		return r, false
	}
	at, found := records.Find(hash, p.key)
	if found {
		r = records.read(at)
		p.value = r.appendValue(p.value[:0])
	}
	return r, found
}

// hasCompressedRecord reports whether a key is compressed.
func (t *Table) hasCompressedRecord(hash uint64, key any) bool {
	if !t.hasCompressedEntries() {
		return false
	}
	_, found := t.findCompressedRecord(hash, key)
	return found
}

// decompress moves the value of the new entry i out of the byte table, and reports whether the key had a record
// there. See decodeIntoEntry for the appendOnly argument.
func (t *Table) decompress(i Entry, appendOnly bool) (found bool) {
	rec, found := t.findCompressedRecord(t.hash(i), t.Keys.Key(i))
	if !found {
		return false
	}
	r, m := &t.state.budget.windowRecords, rec.epoch()
	r.records.Remove(rec.at)
	r.recordRemoved(t.recordRef)
	if !t.decodeIntoEntry(i, t.owner.value, appendOnly) {
		return false
	}
	if t.entryEpochs[i] = m; m|entrySavedBit == t.state.currentEntryEpoch {
		t.addDirty(i)
	}
	return true
}

// recordRemoved accounts for the removal of a record from the byte table.
func (r *windowRecords) recordRemoved(o *tableRef) {
	o.count--
	if o.table == nil {
		r.deadCount--
		r.releaseIfEmpty(o)
	}
}

// untrack marks the records of a dropped table as dead.
func (r *windowRecords) untrack(o *tableRef) {
	o.table, o.droppedEpoch = nil, o.owner.state.epoch
	r.deadCount += o.count
	r.releaseIfEmpty(o)
}

func (r *windowRecords) releaseIfEmpty(o *tableRef) {
	if o.count == 0 {
		r.tableRefs[o.tableID] = nil
		r.freeTableIDs = append(r.freeTableIDs, o.tableID)
	}
}

// recordsPerPurge bounds the pause of purgeDroppedTables.
const recordsPerPurge = 1 << 16

// purgeDroppedTables incrementally removes the records of dropped tables once enough have accumulated. No checkpoint
// may be in progress.
func (r *windowRecords) purgeDroppedTables() {
	if r.purgeCursor == 0 && r.deadCount <= r.records.Len()/16 {
		return
	}
	end := r.records.End()
	at := r.records.Seek(r.purgeCursor, end)
	for n := 0; at < end && r.deadCount > 0; n++ {
		if n == recordsPerPurge {
			r.purgeCursor = at
			return
		}
		if o, _ := r.splitRecordKey(r.records.Read(at).Key); o.table == nil {
			r.records.Remove(at)
			r.recordRemoved(o)
		}
		at = r.records.Next(at, end)
	}
	r.purgeCursor = 0
}

// spillRecord writes out a record that is evicted from the byte table.
func (r *windowRecords) spillRecord(at bytetable.Position) {
	rec := r.records.read(at)
	o, key := r.splitRecordKey(rec.Key)
	d := o.owner.state.Store
	if r.recordRemoved(o); o.table == nil || d.spillErr != nil {
		return
	}
	if rec.epoch()&^entrySavedBit != 0 {
		o.write(&rec, key, &d.pendingChanges)
	}
	o.table.recordEvicted(o.keyHash(&rec))
	if len(d.pendingChanges.fullBatches) > 0 {
		d.writePendingChanges(o.owner.state.name)
	}
}

// write decompresses a record and adds it to the changes c.
func (o *tableRef) write(rec *compressedRecord, key []byte, c *Changes) {
	cell, start := o.owner.state, c.beginKey()
	c.bytes = append(cell.appendGroupPrefix(c.bytes, o.window, KeyGroup(o.keyHash(rec), cell.keyGroupCount)), key...)
	mid := len(c.bytes)
	c.bytes = rec.appendValue(c.bytes)
	c.puts = append(c.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(c.bytes)}})
	if cell.budget.records.markWritten(rec); o.table != nil {
		o.table.mayHaveSavedEntries = true
	}
}

// save saves the records that belong to the checkpoint in progress, including those of tables dropped since the
// checkpoint began. The budget argument is the approximate number of records to save.
func (r *windowRecords) save(d *Store, budget int) (spent int) {
	return r.frozenWriter.save(d, &r.records, budget, func(at bytetable.Position, c *Changes) {
		rec := r.records.read(at)
		if o, key := r.splitRecordKey(rec.Key); o.table != nil || o.droppedEpoch == d.epoch {
			o.write(&rec, key, c)
		}
	})
}

// recordHashes maps key hashes to record hashes. The result is valid until the next call.
func (t *Table) recordHashes(hashes []uint64) []uint64 {
	r := &t.state.budget.windowRecords
	r.hashes = r.hashes[:0]
	for _, hash := range hashes {
		r.hashes = append(r.hashes, t.recordRef.hash(hash))
	}
	return r.hashes
}

// prefetchSlotsForEviction prefetches the slots into which the last entries will be compressed.
func (t *Table) prefetchSlotsForEviction() {
	r := &t.state.budget.windowRecords
	r.prefetchSum = r.records.Prefetch(t.recordHashes(t.Keys.slots().hashes[t.Len()-recordPrefetchLen : t.Len()]))
}
