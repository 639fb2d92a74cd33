package backend

import (
	"cmp"
	"fmt"
	"math"

	"github.com/millrace/millrace/model"
)

// Constants for estimating the memory use of spillable tables.

const (
	// decodedSizeFactor is the ratio of a user value's in-memory size to its encoded size. gcOverheadFactor is the heap
	// overhead of Go's garbage collector with default settings.
	decodedSizeFactor = 4
	gcOverheadFactor  = 2
	// timerQueueEntryBytes is the size of a key in the operator's timer queues.
	timerQueueEntryBytes = 80
	// entryOverheadBytes is the per-entry overhead of the table's hash index and metadata.
	entryOverheadBytes = 40
	// keyTombstoneBytes is the in-memory size of a deleted key's tombstone.
	keyTombstoneBytes = 128
)

// recordEncodedSize records the size of an entry's encoded value.
func (p *spillableTable) recordEncodedSize(i Entry, n int) {
	size := min(math.MaxUint32, int64(max(0, n-p.entrySize.Encoded)))
	p.totalValueBytes += size - int64(p.valueSizes[i])
	p.valueSizes[i] = uint32(size)
	switch step := p.medianSize/16 + 1; { // move the estimate toward the median, which a few large entries cannot skew
	case size > p.medianSize:
		p.medianSize += step
	case size < p.medianSize:
		p.medianSize -= step
	}
}

// recordWritten updates the size estimate, the dueTimeIndex and the sort index for entry i, whose value was just added
// to c.
func (p *spillableTable) recordWritten(i Entry, size int, c *Changes) {
	p.recordEncodedSize(i, size)
	p.updateDueTimeIndex(i, c)
	p.addToSortIndex(i, c)
}

// sampleEntrySize measures one in-memory entry, because entries also grow between saves. The interval to the next
// sample is proportional to the encoded size.
func (p *spillableTable) sampleEntrySize() {
	p.callsUntilSample = minSizeSampleInterval
	if len(p.entryEpochs) == 0 {
		return
	}
	p.sampleCursor = (p.sampleCursor + 1) % len(p.entryEpochs)
	i := Entry(p.sampleCursor)
	if !p.Has(i) || p.sampleLargeEntrySize(i) {
		return
	}
	var err error
	if p.value, err = p.state.codec.Append(p.value[:0], p.Values, i); err == nil {
		p.recordEncodedSize(i, len(p.value))
		p.callsUntilSample = p.sampleInterval(len(p.value))
		if p.sampleCount++; p.sampleCount <= initialSamples && int64(p.valueSizes[i]) > 2*p.medianSize { // the initial estimate may be far too low
			p.medianSize, p.callsUntilSample = (p.medianSize+int64(p.valueSizes[i]))/2, 1
		}
	}
	if cap(p.value) > batchBytes {
		p.value = nil
	}
}

// sampleInterval returns the number of EvictExcess calls until the next sample, after one of the given encoded size.
// Encoding a large entry costs more than the changes between two samples, so they are rarer while much memory is free.
func (p *spillableTable) sampleInterval(size int) int {
	const assumedGrowthPerCall = gcOverheadFactor * decodedSizeFactor * 1024
	callsUntilFull := (p.state.spillConfig.Bytes - p.bytes()) / assumedGrowthPerCall
	return max(minSizeSampleInterval, size/8, int(min(callsUntilFull, 2*int64(size))))
}

// minSizeSampleInterval is the minimum number of EvictExcess calls between two samples of the entry size. It does not apply to
// the first initialSamples samples.
const minSizeSampleInterval, initialSamples = 512, 8

// bytes estimates the table's total memory use.
func (p *spillableTable) bytes() int64 {
	return p.records.Bytes() + p.stored.filter.bytes() + int64(p.tombstones[0].hashTable.len()+p.tombstones[1].hashTable.len())*keyTombstoneBytes + p.uncompressedBytes()
}

// uncompressedBytes estimates the size of the uncompressed entries. uncompressedBudget is their limit.
func (p *spillableTable) uncompressedBytes() int64 {
	return int64(p.Len())*p.entryBytes() + p.valueBytes(p.totalValueBytes) + gcOverheadFactor*p.indexBytes
}

func (p *spillableTable) uncompressedBudget() int64 {
	return p.state.spillConfig.Bytes - p.stored.filter.bytes() - min(p.records.Bytes(), p.recordBudget())
}

// EvictExcess evicts entries if the table exceeds its memory budget. It must not be called while an entry is in use.
func (t *Table) EvictExcess() {
	p := t.spill
	if p == nil {
		return
	}
	d := p.state.Store
	if p.stored.readsSinceScan > 0 {
		p.continueScan()
	}
	if s := p.sweeper; s != nil && s.nextSlot < s.endSlot && !d.commitPending {
		p.sweep()
	}
	if p.hot.limit > 0 && p.Len() > p.hot.limit {
		p.shrinkHotSet()
	}
	if p.callsUntilSample--; p.callsUntilSample <= 0 {
		p.sampleEntrySize()
	}
	d.spillConfig.Resident = p.bytes()
	p.raisedEvictionThreshold = min(p.raisedEvictionThreshold, d.spillConfig.Resident+d.spillConfig.Bytes/8) // lower the threshold if memory use fell, as when a large entry is removed

	overBudget := d.spillConfig.Resident > max(d.spillConfig.Bytes, p.raisedEvictionThreshold)
	if overBudget && !d.commitPending && !d.shouldEvict(d.spillConfig.Resident, d.keyedStateLimit()) {
		return
	}
	switch {
	case d.commitPending && overBudget && p.records.Bytes() > 0 && p.sortIndex == nil: // not for ordered tables: queries need the sort index, which is not readable yet
		p.compressColdEntries()
	case !d.commitPending && (overBudget || p.records.Bytes() > 0 && (len(d.pendingChanges.fullBatches) > 0 || p.records.Bytes() > p.recordBudget())):
		p.evictColdEntries()
	case !d.commitPending && p.records.IsSparse():
		p.records.Shrink(math.MaxInt64, nil)
	}
}

// evictColdEntries compresses or evicts cold entries, and writes the pending deletions.
func (p *spillableTable) evictColdEntries() {
	d := p.state.Store
	if err := p.buildSortIndex(); err != nil {
		d.fail(err)
		return
	}
	if p.stored.filter.bytes() > d.spillConfig.Bytes/2 { // the budget has been reduced
		p.stored.filter = bloomFilter{disabled: true}
	}
	p.shrinkRecords()
	p.evictByClockAlgorithm(p.evict)
	rebuild := p.shouldRebuild()
	if rebuild {
		p.Each(p.evict)
	}
	if err := cmp.Or(d.saveErr, d.spillErr); err != nil {
		d.fail(err)
		return
	}
	// While no entries are spilled, deletions can wait for the checkpoint.
	if p.mayHaveSpilled = p.mayHaveSpilled || p.sortIndex != nil; p.mayHaveSpilled && d.pendingChanges.Len() > 0 || len(d.pendingChanges.fullBatches) > 0 {
		if !p.writePendingChanges() {
			return
		}
	}
	if p.mayHaveSpilled {
		p.invalidateReadAhead(true)
	}
	if p.notifyEvicted(); rebuild {
		p.releaseMemory()
	}
}

// shrinkRecords spills the compressed entries that exceed their budget. It frees a little more, so that it is seldom needed.
func (p *spillableTable) shrinkRecords() {
	if budget := p.recordBudget(); p.records.Bytes() > budget {
		p.records.Shrink(budget-min(budget/32, 4<<20), p.spillRecord)
	}
}

// writePendingChanges writes the changes buffered since the last checkpoint began to the spill store. It reports
// whether the write succeeded.
func (p *spillableTable) writePendingChanges() bool {
	d := p.state.Store
	if err := d.spillConfig.Store.Write(&d.pendingChanges); err != nil {
		d.fail(fmt.Errorf("evicting %s: %w", p.state.name, err))
		return false
	}
	d.pendingChanges.clear()
	p.tombstones[1].Clear()
	return true
}

// compressColdEntries is called instead of evictColdEntries during a checkpoint. Nothing may spill then, so the byte table
// may exceed its budget.
func (p *spillableTable) compressColdEntries() {
	triesLeft := 16
	p.evictByClockAlgorithm(func(i Entry) bool {
		if p.compressWithoutSpilling(i) {
			p.state.spillConfig.Compressed++
			triesLeft++
		} else {
			triesLeft--
		}
		return triesLeft > 0
	})
	if p.notifyEvicted(); triesLeft == 0 { // back off, because each attempt scans all queues
		p.raisedEvictionThreshold = max(p.raisedEvictionThreshold, p.bytes()+p.state.spillConfig.Bytes/32)
	}
}

func (p *spillableTable) notifyEvicted() {
	config := p.state.spillConfig
	p.listener.PagedOut()
	config.Resident = p.bytes()
	p.raisedEvictionThreshold = 0
	if config.Resident > config.Bytes { // the most recently used entry, or a checkpoint in progress, prevented further eviction
		p.raisedEvictionThreshold = config.Resident + config.Bytes/8
	}
}

// evictByClockAlgorithm runs the CLOCK algorithm, passing cold entries to evict until an eighth of the budget is free or evict
// returns false. It skips the most recently used entry, which would be reloaded immediately.
func (p *spillableTable) evictByClockAlgorithm(evict func(i Entry) bool) {
	d := p.state.Store
	if len(p.entryEpochs) > 0 {
		// Jump the clock hand. With a cyclic access pattern, continuing from its position would evict keys just
		// before they are needed.
		p.clockHand = (p.clockHand + len(p.entryEpochs)*618/1000) % len(p.entryEpochs)
	}
	for n := range (maxReferenceCount + 1) * len(p.entryEpochs) {
		if budget := p.uncompressedBudget(); p.uncompressedBytes() <= budget-max(budget/8, d.spillConfig.Bytes/32) || d.saveErr != nil {
			break
		}
		if p.clockHand >= len(p.entryEpochs) {
			p.clockHand = 0
		}
		if n%recordPrefetchLen == 0 && p.records.Len() > 0 {
			p.prefetchSlotsFrom(p.clockHand)
		}
		i := Entry(p.clockHand)
		p.clockHand++
		switch {
		case !p.Has(i) || i == p.lastUsedEntry:
		case p.referenceCounts[i] > 0:
			p.referenceCounts[i]--
		case !evict(i):
			return
		}
	}
}

// prefetchSlotsFrom prepares the compression of the entries from the given number.
func (p *spillableTable) prefetchSlotsFrom(first int) {
	hashes := p.Keys.slots().hashes[first:]
	p.prefetchSum = p.records.Prefetch(hashes[:min(len(hashes), recordPrefetchLen)])
}

// evict removes an entry from the table after compressing it or, failing that, writing it to the spill store if it
// is dirty.
func (p *spillableTable) evict(i Entry) (canContinue bool) {
	d := p.state.Store
	if postponer, ok := p.listener.(TimerPostponer); ok && p.entryEpochs[i]&^entrySavedBit != 0 {
		// Postponing the wakeup costs two writes to the dueTimeIndex, so do it only if that index must be updated anyway.
		if indexed := p.indexedDueTimes[EventTime].at(i); p.journals[i] == nil && (indexed == Never || indexed != p.listener.DueAt(i)[EventTime]) {
			postponer.Postpone(i)
		}
	}
	if p.tryCompress(i) {
		d.spillConfig.Compressed++
		p.unload(i)
		p.shrinkRecords()
		return d.spillErr == nil
	}
	if p.entryEpochs[i]&^entrySavedBit != 0 {
		p.write(i, &d.pendingChanges)
	}
	p.recordEvicted(p.hash(i), p.indexedDueTimes.timesOfEntry(i))
	p.unload(i)
	return d.saveErr == nil
}

// unload removes an entry that has been compressed or spilled.
func (p *spillableTable) unload(i Entry) {
	p.listener.PageOut(i)
	p.entryEpochs[i] = 0
	p.untrack(i)
	p.Values.Free(i)
	p.Keys.remove(i)
}

// shouldRebuild reports whether the table is mostly empty and should be reallocated. A table does not otherwise release
// its unused capacity, which the byte table could use. Tables with entries large enough to be saved as journals
// are not rebuilt, because such entries are slow to reload.
func (p *spillableTable) shouldRebuild() bool {
	free, budget := len(p.entryEpochs)-p.Len(), p.state.spillConfig.Bytes
	return free >= p.Len() && int64(free)*p.entryBytes() > budget/4 && p.records.Bytes() > budget/16 && p.journals == nil && p.uncompressedBytes() <= budget
}

// releaseMemory frees the memory of an empty table.
func (p *spillableTable) releaseMemory() {
	s := p.Keys.slots()
	s.hashes = s.hashes[:0] // makes Clear release the memory
	p.Keys.Clear()
	p.Values.Clear(false)
	p.entryEpochs, p.dirtyEntries, p.frozenEntries, p.saveCursor = nil, nil, nil, 0
	p.referenceCounts, p.valueSizes, p.indexedDueTimes = nil, nil, indexedTimes{}
}

// untrack drops the size and journal bookkeeping of an entry that is leaving memory.
func (p *spillableTable) untrack(i Entry) {
	p.totalValueBytes -= int64(p.valueSizes[i])
	p.valueSizes[i] = 0
	p.untrackJournal(i)
}

// LoadNextSpilledBatch loads some compressed or spilled entries and reports whether there were any.
func (t *Table) LoadNextSpilledBatch() bool {
	p := t.spill
	switch {
	case p == nil || p.state.spillErr != nil:
		return false
	case p.records.Len() == 0:
		return p.mayHaveSpilled && p.loadNextSpilledBatch()
	}
	maxBytes := p.bytes() + p.state.spillConfig.Bytes/8
	for n := p.readAheadLimit(); n > 0 && p.bytes() <= maxBytes && p.records.Len() > 0 && p.state.spillErr == nil; n-- {
		p.decompressAt(p.records.Oldest())
	}
	return true
}

func (p *spillableTable) loadNextSpilledBatch() bool {
	d := p.state.Store
	start := p.loadCursor
	if start == nil {
		start = p.state.appendGroupPrefix(nil, model.Window{}, d.lo)
	}
	seq, failed := d.spillConfig.Store.Scan(start, p.state.appendGroupPrefix(nil, model.Window{}, d.hi))
	n, limit := 0, p.readAheadLimit()

	// The stored entries may be much larger than those in memory, from which the limit is estimated.
	maxBytes := p.bytes() + d.spillConfig.Bytes/8
	for key, value := range seq {
		p.loadCursor = append(append(p.loadCursor[:0], key...), 0)
		if isJournalChunk(value) {
			continue
		}
		hash, owned, err := p.state.decodeStoredKey(key[len(p.state.prefix):], p.Keys)
		if err != nil {
			d.fail(err)
			break
		}
		if !owned || !p.mayBeOnlyOnDisk(hash, key[len(p.state.prefix)+keyGroupBytes:]) {
			continue
		}
		p.decodeIntoEntry(p.insertScratch(hash), value)
		n++
		if n >= limit || p.bytes() > maxBytes {
			break
		}
	}
	if err := failed(); err != nil {
		d.fail(fmt.Errorf("reading %s: %w", p.state.name, err))
	}
	return n > 0
}

// DeleteSpilled deletes all compressed and spilled entries without reading them. The table must have no other entries.
func (t *Table) DeleteSpilled() {
	p := t.spill
	if p == nil || !p.mayHaveSpilled && p.records.Len() == 0 {
		return
	}
	d := p.state.Store
	if d.frozenEpoch != 0 {
		p.saveCompressed(unlimitedBudget)
	}
	p.records.Clear()
	p.state.deleteWindow(&d.pendingChanges, model.Window{})
	for timeKind := range p.dueIndexes {
		p.dropIndex(&d.pendingChanges, timeKind)
		p.dueIndexes[timeKind].markExhausted()
	}
	p.mayHaveSpilled, p.loadCursor = false, nil
	p.stored = storedKeys{}
}

// readAheadLimit returns the number of entries that may be loaded ahead of their use.
func (p *spillableTable) readAheadLimit() int {
	bytesPerEntry := p.entryBytes() + p.valueBytes(max(p.medianSize, p.totalValueBytes/int64(p.Len()+1)))
	return max(1, min(4096, int(p.uncompressedBudget()/8/bytesPerEntry)))
}
