package backend

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
)

// If spillable windows are read only by key, their small entries are compressed in memory before being evicted, as in a
// spillable keyed table (compress.go). All window tables of a task share one set of pages for these entries, so the
// pages stay full and their total size stays stable as windows open and close.
//
// Invariant: a key is in its table or in the pages, never both. A key in either place counts as in memory, not as spilled.

// A pageTableRef identifies a table that has records in the shared pages. The key of each such record starts with the
// tableID field. A pageTableRef outlives its dropped table until the table's records are purged.
type pageTableRef struct {
	tableID        int
	owner          *spillableWindows
	table          *Table // nil after the table is dropped
	window         model.Window
	droppedEpoch   checkpointEpoch // checkpoint interval in which the table was dropped; the preceding checkpoint still saves its records
	referenceValue deltaBase
	bytes          int64 // total size of the table's compressed records
}

// pageTableRefBytes is the approximate overhead of a pageTableRef, excluding its records.
const pageTableRefBytes = 128

// sharedPages holds the compressed entries of all window tables in a task.
type sharedPages struct {
	pages        compressedPages
	tableRefs    []*pageTableRef // indexed by number; nil for unused numbers
	freeTableIDs []int
	// liveBytes is the size of the records of existing tables. deadBytes is the size of the other records and their
	// pageTableRefs.
	liveBytes, deadBytes int64
	shardsToPurge        int // number of shards still to be swept for dead records
	frozenWriter         frozenRecordWriter
	record               compressedRecord // this field and the next are scratch space
	hashes               []uint64
	prefetchSum          int // accumulates prefetched bytes, so that the compiler keeps the loads
}

// hasCompressedEntries reports whether some entries of a window are in the pages.
func (t *Table) hasCompressedEntries() bool { return t.pageRef != nil && t.pageRef.bytes > 0 }

// hash derives a record's hash from its key's hash.
func (o *pageTableRef) hash(hash uint64) uint64 {
	return nonzeroHash(hash) + uint64(o.tableID)*0xD6E8FEB86659FD93
}

// registerTable creates the pageTableRef of t. The table's compressed values will be delta-encoded against value.
func (r *sharedPages) registerTable(t *Table, value []byte) {
	t.pageRef = &pageTableRef{tableID: len(r.tableRefs), owner: t.owner, table: t, window: t.window, referenceValue: slices.Clone(value)}
	if n := len(r.freeTableIDs); n > 0 {
		t.pageRef.tableID, r.freeTableIDs = r.freeTableIDs[n-1], r.freeTableIDs[:n-1]
		r.tableRefs[t.pageRef.tableID] = t.pageRef
	} else {
		r.tableRefs = append(r.tableRefs, t.pageRef)
	}
}

// splitRecordKey splits a record key into its pageTableRef and the encoded key.
func (r *sharedPages) splitRecordKey(key []byte) (*pageTableRef, []byte) {
	number, size := binary.Uvarint(key)
	return r.tableRefs[number], key[size:]
}

// recordKey builds the record key for *key in the scratch buffer.
func (t *Table) recordKey(key any) (err error) {
	p := t.owner
	p.key, err = t.state.keyCoder.Append(binary.AppendUvarint(p.key[:0], uint64(t.pageRef.tableID)), key)
	return err
}

// tryCompress tries to store an entry in the shared pages, and returns the size of its value on success. Encoding
// errors are ignored here and surface at the next write.
func (t *Table) tryCompress(i Entry) (size int64, stored bool) {
	p, d := t.owner, t.state.Store
	// Do not try to compress if the table's values are mostly large. A value that proves too large is encoded twice:
	// here, and again when it is spilled.
	if !p.hasListValues() || d.budget.pagesBudget == 0 || t.tableValueBytes > 4*maxRecordBytes*int64(t.Len()) || t.listBytes(i) > 2*maxRecordBytes {
		return 0, false
	}
	if t.pageRef == nil && t.valueChunkCounts[i] > 0 { // a table's first compressed value is the base for delta encoding, and this one would be a poor base
		return 0, false
	}
	r := &d.budget.sharedPages
	value, err := t.appendValueWithoutValueChunks(p.value[:0], i)
	if err != nil || len(value) > 4*maxRecordBytes {
		return 0, false
	}
	if p.value = value; r.pages.shards == nil {
		r.pages.owner, r.pages.allocate = r, d.spillConfig.Allocate
		r.pages.initShards(d.spillConfig.Bytes)
	}
	if t.pageRef == nil {
		r.registerTable(t, value)
	}
	if t.recordKey(t.Keys.Key(i)) != nil || len(p.key) >= r.pages.maxRecordLen() {
		return 0, false
	}
	r.record = t.pageRef.referenceValue.appendDelta(beginRecord(r.record[:0], p.key, t.entryEpochs[i], NotDue, NotDue, 0), value, 0, &r.pages.stepListCache)
	if len(r.record) > r.pages.maxRecordLen() || !r.pages.put(t.pageRef.hash(t.hash(i)), r.record, d.budget.pagesBudget) {
		return 0, false
	}
	t.pageRef.bytes += int64(len(r.record))
	r.liveBytes += int64(len(r.record))
	return int64(len(value)), true
}

// findCompressedRecord returns the record of *key, or nil. It leaves the decompressed value in the scratch buffer.
func (t *Table) findCompressedRecord(hash uint64, key any) (at recordLocation, found compressedRecord) {
	p, pages := t.owner, &t.state.budget.pages
	if hash = t.pageRef.hash(hash); !pages.mayContain(hash) {
		return at, nil
	}
	if err := t.recordKey(key); err != nil {
		t.state.fail(fmt.Errorf("reading %s of key %s: %w", t.state.name, formatTruncated(key), err))
		return at, nil
	}
	if at, found = pages.find(hash, p.key); found != nil {
		p.value = t.pageRef.appendValue(p.value[:0], found)
	}
	return at, found
}

// hasCompressedRecord reports whether a key is compressed.
func (t *Table) hasCompressedRecord(hash uint64, key any) bool {
	if !t.hasCompressedEntries() {
		return false
	}
	_, found := t.findCompressedRecord(hash, key)
	return found != nil
}

func (o *pageTableRef) appendValue(dst []byte, r compressedRecord) []byte {
	return o.referenceValue.appendValue(dst, r[len(r.key())+2:], 0, &o.owner.state.budget.pages.stepListCache)
}

// decompress moves the value of the new entry i out of the compressed pages, and reports whether the key had a record
// there. See decodeIntoEntry for the appendOnly argument.
func (t *Table) decompress(i Entry, appendOnly bool) (found bool) {
	at, rec := t.findCompressedRecord(t.hash(i), t.Keys.Key(i))
	if rec == nil {
		return false
	}
	r, m := &t.state.budget.sharedPages, rec.epoch()
	r.pages.remove(at, rec)
	r.recordRemoved(t.pageRef, rec)
	if !t.decodeIntoEntry(i, t.owner.value, appendOnly) {
		return false
	}
	if t.entryEpochs[i] = m; m|entrySavedBit == t.state.currentEntryEpoch {
		t.addDirty(i)
	}
	return true
}

// recordRemoved accounts for the removal of a record from the pages.
func (r *sharedPages) recordRemoved(o *pageTableRef, rec compressedRecord) {
	if o.bytes -= int64(len(rec)); o.table != nil {
		r.liveBytes -= int64(len(rec))
	} else if r.deadBytes -= int64(len(rec)); o.bytes == 0 {
		r.releaseTableRef(o)
	}
}

// untrack marks the records of a dropped table as dead.
func (r *sharedPages) untrack(o *pageTableRef) {
	o.table, o.droppedEpoch = nil, o.owner.state.epoch
	r.liveBytes, r.deadBytes = r.liveBytes-o.bytes, r.deadBytes+o.bytes+pageTableRefBytes
	if o.bytes == 0 {
		r.releaseTableRef(o)
	}
}

func (r *sharedPages) releaseTableRef(o *pageTableRef) {
	r.tableRefs[o.tableID], r.freeTableIDs, r.deadBytes = nil, append(r.freeTableIDs, o.tableID), r.deadBytes-pageTableRefBytes
}

// purgeDroppedTables incrementally removes the records of dropped tables once enough have accumulated. No checkpoint
// may be in progress.
func (r *sharedPages) purgeDroppedTables() {
	switch {
	case r.deadBytes > 0 && r.liveBytes == 0:
		for _, o := range r.tableRefs {
			if o != nil && o.table == nil {
				r.releaseTableRef(o)
			}
		}
		r.pages.clear()
		r.deadBytes, r.shardsToPurge = 0, 0
	case r.shardsToPurge == 0 && r.deadBytes > r.liveBytes/16:
		r.shardsToPurge = len(r.pages.shards)
		fallthrough
	case r.shardsToPurge > 0:
		r.shardsToPurge--
		r.pages.removeRecordsIf(r.shardsToPurge, func(rec compressedRecord) (remove bool) {
			o, _ := r.splitRecordKey(rec.key())
			if o.table == nil {
				r.recordRemoved(o, rec)
			}
			return o.table == nil
		})
	}
}

// hashOf hashes a record key. It implements [pagesOwner].
func (r *sharedPages) hashOf(key []byte) uint64 {
	o, key := r.splitRecordKey(key)
	return o.hash(o.keyHash(key))
}

func (o *pageTableRef) keyHash(key []byte) uint64 {
	hash, err := o.owner.state.decodeKey(key, o.owner.scratchTable.Keys)
	if err != nil {
		o.owner.state.fail(err)
	}
	return hash
}

// spill writes out a record that is evicted from the compressed pages. It implements [pagesOwner].
func (r *sharedPages) spill(rec compressedRecord) {
	o, key := r.splitRecordKey(rec.key())
	if r.recordRemoved(o, rec); o.table == nil {
		return
	}
	d, hash := o.owner.state.Store, o.keyHash(key)
	if d.spillErr != nil {
		return
	}
	if rec.epoch()&^entrySavedBit != 0 {
		o.write(rec, key, hash, &d.pendingChanges)
	}
	o.table.recordEvicted(hash)
	if len(d.pendingChanges.fullBatches) > 0 {
		d.writePendingChanges(o.owner.state.name)
	}
}

// write decompresses a record and adds it to the changes c.
func (o *pageTableRef) write(rec compressedRecord, key []byte, hash uint64, c *Changes) {
	cell, start := o.owner.state, c.beginKey()
	c.bytes = append(cell.appendGroupPrefix(c.bytes, o.window, KeyGroup(hash, cell.keyGroupCount)), key...)
	mid := len(c.bytes)
	c.bytes = o.appendValue(c.bytes, rec)
	c.puts = append(c.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(c.bytes)}})
	if rec.markWritten(); o.table != nil {
		o.table.mayHaveSavedEntries = true
	}
}

// save saves the records that belong to the checkpoint in progress, including those of tables dropped since the
// checkpoint began. The budget argument is the approximate number of records to save.
func (r *sharedPages) save(d *Store, budget int) (spent int) {
	return r.frozenWriter.save(d, &r.pages, budget, func(rec compressedRecord, c *Changes) {
		if o, key := r.splitRecordKey(rec.key()); o.table != nil || o.droppedEpoch == d.epoch {
			if hash := o.keyHash(key); d.spillErr == nil {
				o.write(rec, key, hash, c)
			}
		}
	})
}

// recordHashes maps key hashes to record hashes. The result is valid until the next call.
func (t *Table) recordHashes(hashes []uint64) []uint64 {
	r := &t.state.budget.sharedPages
	r.hashes = r.hashes[:0]
	for _, hash := range hashes {
		r.hashes = append(r.hashes, t.pageRef.hash(hash))
	}
	return r.hashes
}

// prefetchPagesForEviction prefetches the pages into which the last entries will be compressed.
func (t *Table) prefetchPagesForEviction() {
	r := &t.state.budget.sharedPages
	r.prefetchSum = r.pages.prefetchForPut(t.recordHashes(t.Keys.slots().hashes[t.Len()-pagePrefetchLen : t.Len()]))
}
