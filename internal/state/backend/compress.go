package backend

import (
	"github.com/millrace/millrace/internal/state/bytetable"
	"github.com/millrace/millrace/model"
)

// Before the entries of a spillable table are evicted, they are compressed into a byte table, unless they are large.
//
// Invariant: a key is never both decoded and compressed. The spill store and the index of timers and watermark holds
// (dueTimeIndex) treat a key in either place as in memory, not as spilled.

// A TimerPostponer is a [SpillListener] whose keys may have a wakeup (timer) scheduled earlier than necessary.
type TimerPostponer interface {
	// Postpone moves an entry's wakeup to the time at which the entry actually has work to do. It is called for dirty
	// entries that are about to be evicted.
	Postpone(i Entry)
}

// recordBudget returns the memory that compressed entries may use.
func (p *spillableTable) recordBudget() int64 {
	return compressedBudget(p.state.spillConfig.Bytes - p.stored.filter.bytes())
}

// prepareRecords reports whether the budget allows any compressed entries.
func (p *spillableTable) prepareRecords() bool {
	budget := p.recordBudget()
	p.records.Configure(p.state.spillConfig.Allocate, budget)
	return budget > 0
}

// PrefetchCompressed is like [Table.Prefetch], but prefetches the compressed entries with the given key hashes.
func (t *Table) PrefetchCompressed(hashes []uint64) (checksum int) {
	if !t.HasCompressedKeys() {
		return 0
	}
	return t.spill.records.Prefetch(hashes) + t.spill.stored.filter.prefetch(hashes)
}

// HasCompressedKeys reports whether any entries are currently compressed.
func (t *Table) HasCompressedKeys() bool { return t.spill != nil && t.spill.records.Len() > 0 }

// mayFitInRecord reports whether entry i is probably small enough for the byte table. It avoids the cost of encoding
// entries that are too large.
func (p *spillableTable) mayFitInRecord(i Entry) bool {
	return int64(p.valueSizes[i]) < int64(p.records.MaxRecordBytes()) && p.journals[i] == nil && (p.journalCodec == nil || !p.hasManyItems(p.journalCodec.Count(i)))
}

// tryCompress tries to store an entry in the byte table and reports whether it did. Encoding errors are ignored
// here and surface at the next write.
func (p *spillableTable) tryCompress(i Entry) (stored bool) {
	d := p.state.Store
	if !p.prepareRecords() || !p.mayFitInRecord(i) || !d.shortHashKeepsGroup(p.hash(i)) {
		return false
	}
	if p.sortIndex != nil && p.entryEpochs[i]&entrySavedBit == 0 { // queries can find a compressed key only through the sort index
		p.write(i, &d.pendingChanges)
		p.entryEpochs[i] = entrySavedBit
	}
	var err error
	if p.key, err = p.state.keyCoder.Append(p.key[:0], p.Keys.Key(i)); err == nil {
		p.value, err = p.state.codec.Append(p.value[:0], p.Values, i)
	}
	if err != nil {
		return false
	}
	p.recordEncodedSize(i, len(p.value))
	return p.records.add(p.hash(i), p.key, p.value, p.entryEpochs[i], p.listener.DueAt(i), p.indexedDueTimes.timesOfEntry(i))
}

// compressWithoutSpilling moves an entry to the byte table, and reports whether it could. It is safe during a checkpoint.
func (p *spillableTable) compressWithoutSpilling(i Entry) bool {
	p.saveEntry(i) // a checkpoint in progress does not visit new records
	if !p.tryCompress(i) {
		return false
	}
	p.unload(i)
	return true
}

// decompress moves a record into the new entry i.
func (p *spillableTable) decompress(i Entry, at bytetable.Position) bool {
	r := p.records.read(at)
	p.value = r.appendValue(p.value[:0]) // a copy, because a user's decoder may keep its input
	p.records.Remove(at)
	if err := p.decodeValue(i, p.value); err != nil {
		p.state.fail(err)
		return false
	}
	p.indexedDueTimes.set(i, r.indexed)
	p.recordEncodedSize(i, len(p.value))
	p.listener.PageIn(i)
	if p.entryEpochs[i] = r.epoch(); p.entryEpochs[i]|entrySavedBit == p.state.currentEntryEpoch {
		p.addDirty(i)
		p.hot.reloaded++
	}
	p.saveEntry(i) // the checkpoint in progress may have skipped the entry while it was still compressed
	return true
}

// decompressAt moves a record into a new entry.
func (p *spillableTable) decompressAt(at bytetable.Position) (i Entry, ok bool) {
	p.key = append(p.key[:0], p.records.Read(at).Key...)
	hash, err := p.state.decodeKey(p.key, p.Keys)
	if err != nil {
		p.state.fail(err)
		return 0, false
	}
	i = p.insertScratch(hash)
	return i, p.decompress(i, at)
}

// loadDueCompressed is the part of [Table.LoadDueKeys] that loads compressed entries. It loads entries with a timer or
// watermark hold at or before the given time.
func (p *spillableTable) loadDueCompressed(timeKind int, now model.Timestamp) (read bool) {
	if _, due := p.records.Earliest(timeKind); due > now {
		return false
	}
	for range p.readAheadLimit() {
		at, due := p.records.Earliest(timeKind)
		if due > now {
			break
		}
		i, ok := p.decompressAt(at)
		if !ok {
			return false
		}
		p.MarkDirty(i) // a due entry is about to be modified
		read = true
	}
	return read
}

// spillRecord writes out a record that is evicted from the byte table.
func (p *spillableTable) spillRecord(at bytetable.Position) {
	d := p.state.Store
	if d.spillErr != nil {
		return
	}
	r := p.records.read(at)
	if r.epoch()&^entrySavedBit != 0 {
		p.writeRecord(&r, &d.pendingChanges)
	}
	p.recordEvicted(r.Hash, r.indexed)
	if len(d.pendingChanges.fullBatches) > 0 && d.saveErr == nil { // flush early: changes are larger than records
		p.writePendingChanges()
	}
}

// writeRecord adds a put for the compressed record r to c, along with the changes to r's entries in the dueTimeIndex.
func (p *spillableTable) writeRecord(r *compressedRecord, c *Changes) {
	group := KeyGroup(r.Hash, p.state.keyGroupCount)
	start := c.beginKey()
	c.bytes = append(p.state.appendGroupPrefix(c.bytes, model.Window{}, group), r.Key...)
	mid := len(c.bytes)
	c.bytes = r.appendValue(c.bytes)
	c.puts = append(c.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(c.bytes)}})
	p.updateIndexedDueTimes(c, group, r.Key, r.indexed, r.Due)
	p.records.markWritten(r)
}

// saveCompressed saves compressed records for the checkpoint in progress. The budget argument is the approximate number
// of records to save.
func (p *spillableTable) saveCompressed(budget int) (spent int) {
	return p.frozenWriter.save(p.state.Store, &p.records, budget, func(at bytetable.Position, c *Changes) {
		r := p.records.read(at)
		p.writeRecord(&r, c)
	})
}
