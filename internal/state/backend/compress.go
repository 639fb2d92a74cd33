package backend

import "github.com/millrace/millrace/model"

// Before small entries of a spillable table are evicted, they are compressed and kept in memory, in buffers called
// pages. A compressed entry uses a tenth of the memory or less, and can be reloaded without a system call. The pages
// may use up to seven eighths of the table's memory budget.
//
// Invariant: a key is never both in the table and in the table's compressed pages. The spill store and the index of
// timers and watermark holds (dueTimeIndex) treat a key in either place as in memory, not as spilled.

// A TimerPostponer is a [SpillListener] whose keys may have a wakeup (timer) scheduled earlier than necessary.
type TimerPostponer interface {
	// Postpone moves an entry's wakeup to the time at which the entry actually has work to do. It is called for dirty
	// entries that are about to be evicted.
	Postpone(i Entry)
}

// compressedBudget returns the part of a table's memory budget that compressed pages may use.
func compressedBudget(budget int64) int64 {
	if budget < smallBudgetBytes {
		return budget / 8
	}
	return budget - budget/8
}

// PrefetchCompressed is like [Table.Prefetch], but prefetches the compressed entries with the given key hashes.
func (t *Table) PrefetchCompressed(hashes []uint64) (checksum int) {
	if !t.HasCompressedKeys() {
		return 0
	}
	return t.spill.pages.prefetch(hashes)
}

// HasCompressedKeys reports whether any entries are currently compressed.
func (t *Table) HasCompressedKeys() bool { return t.spill != nil && !t.spill.pages.isEmpty() }

// mayFitInPage reports whether entry i is probably small enough for a compressed page. It avoids the cost of encoding
// entries that are too large.
func (p *spillableTable) mayFitInPage(i Entry) bool {
	return p.valueSizes[i] < maxRecordBytes && p.journals[i] == nil && (p.journalCodec == nil || !p.hasManyItems(p.journalCodec.Count(i)))
}

// tryCompress tries to store an entry in the compressed pages and reports whether it did. Encoding errors are ignored
// here and surface at the next write.
func (p *spillableTable) tryCompress(i Entry) (stored bool) {
	d := p.state.Store
	if !p.mayFitInPage(i) {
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
	r := p.pages.appendRecord(p.record[:0], p.key, p.value, p.entryEpochs[i], p.listener.DueAt(i), p.indexedDueTimes.timesOfEntry(i))
	switch {
	case r == nil:
		return false
	case d.commitPending:
		stored = p.pages.addIfFits(p.hash(i), r)
	default:
		stored = p.pages.put(p.hash(i), r, compressedBudget(d.spillConfig.Bytes))
	}
	p.record = r
	return stored
}

// decompress decodes the compressed record r into the newly created table entry i, and removes r from its page.
func (p *spillableTable) decompress(i Entry, at recordLocation, r compressedRecord) bool {
	var indexed DueTimes
	p.value, _, indexed = p.pages.appendValue(p.value[:0], r)
	p.pages.remove(at, r)
	if err := p.decodeValue(i, p.value); err != nil {
		p.state.fail(err)
		return false
	}
	p.indexedDueTimes.set(i, indexed)
	p.recordEncodedSize(i, len(p.value))
	p.listener.PageIn(i)
	if p.entryEpochs[i] = r.epoch(); p.entryEpochs[i]|entrySavedBit == p.state.currentEntryEpoch {
		p.addDirty(i)
	}
	p.saveEntry(i) // the checkpoint in progress may have skipped the entry while it was still compressed
	return true
}

// decompressAt decompresses the record at the given location into a new entry.
func (p *spillableTable) decompressAt(at recordLocation) (i Entry, ok bool) {
	r := p.pages.page(at).record(at.slot)
	hash := p.hashOf(r.key())
	if p.state.spillErr != nil {
		return 0, false
	}
	i = p.insertScratch(hash)
	return i, p.decompress(i, at, r)
}

// loadDueCompressed is the part of [Table.LoadDueKeys] that loads compressed entries. It loads entries with a timer or
// watermark hold at or before the given time.
func (p *spillableTable) loadDueCompressed(timeKind int, now model.Timestamp) (read bool) {
	if p.pages.dueTimesByShard[timeKind].minTime() > now {
		return false
	}
	for range p.readAheadLimit() {
		at, due := p.pages.earliestDueRecord(timeKind, now)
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

// hashOf returns the hash of an encoded key. It implements [pagesOwner]. As a side effect, it decodes the key into the
// scratch key of p.Keys.
func (p *spillableTable) hashOf(key []byte) uint64 {
	hash, err := p.state.decodeKey(key, p.Keys)
	if err != nil {
		p.state.fail(err)
	}
	return nonzeroHash(hash)
}

// spill writes out a record that is evicted from the compressed pages. It implements [pagesOwner].
func (p *spillableTable) spill(r compressedRecord) {
	d := p.state.Store
	group := KeyGroup(p.hashOf(r.key()), d.keyGroupCount)
	if d.spillErr != nil {
		return
	}
	if r.epoch()&^entrySavedBit != 0 {
		p.writeRecord(r, group, &d.pendingChanges)
	}
	_, indexed, _ := r.decodeFields(p.pages.referenceTime)
	p.recordEvicted(group, indexed)
	if len(d.pendingChanges.fullBatches) > 0 && d.saveErr == nil { // flush early: the decompressed records are several times larger than their pages
		p.writePendingChanges()
	}
}

// writeRecord adds a put for the compressed record r to c, along with the changes to r's entries in the dueTimeIndex.
func (p *spillableTable) writeRecord(r compressedRecord, group int, c *Changes) {
	start := c.beginKey()
	c.bytes = append(p.state.appendGroupPrefix(c.bytes, model.Window{}, group), r.key()...)
	mid := len(c.bytes)
	var due, indexed DueTimes
	c.bytes, due, indexed = p.pages.appendValue(c.bytes, r)
	c.puts = append(c.puts, putSpan{byteSpan{start, mid}, byteSpan{mid, len(c.bytes)}})
	p.updateIndexedDueTimes(c, group, r.key(), indexed, due)
	r.markWritten()
}

// saveCompressed saves compressed records for the checkpoint in progress. The budget argument is the approximate number
// of records to save.
func (p *spillableTable) saveCompressed(budget int) (spent int) {
	d := p.state.Store
	return p.frozenWriter.save(d, &p.pages, budget, func(r compressedRecord, c *Changes) {
		if hash := p.hashOf(r.key()); d.spillErr == nil {
			p.writeRecord(r, KeyGroup(hash, d.keyGroupCount), c)
		}
	})
}
