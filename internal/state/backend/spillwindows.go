package backend

import (
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/model"
)

// A ValueKind describes the values of spillable [Windows].
type ValueKind struct {
	Type reflect.Type
	// Overhead is the operator's per-entry memory overhead, in addition to the key and value.
	Overhead int
	// Merges is set if the values are stored in an [AccumulatorSlab] and a partly spilled table is read only by a
	// [WindowMerger]. Such values are evicted in sorted batches, called segments (segments.go).
	Merges bool
	// Appends is set if the values are accumulators that merge by concatenation. Large ones are saved in value chunks
	// (valuechunks.go).
	Appends bool
	// Len is non-nil if the values are append-only lists that are read only by key (lists.go). Short lists of this kind
	// are compressed (compresswindows.go). Len returns the approximate length of a list, and returns 0 only if the list is
	// empty.
	Len func(values Values, i Entry) int
}

// spillableWindows is the part of Windows that lets tables keep only some entries in memory. It has no per-entry
// bookkeeping, so state that fits in memory incurs no overhead.
//
// A table evicts its newest entries first. This keeps hot keys, which tend to arrive early, and keeps the entry
// numbers dense.
//
// Invariant: if Table.hasStoredEntries is false, each entry of the table is in memory, compressed, or listed in
// spilledWithValueChunks. If it is true, the spill store holds further entries. In both cases, segments (segments.go)
// may hold additional values.
type spillableWindows struct {
	*Windows
	kind       ValueKind
	entryBytes int64 // shallow in-memory size of an entry
	// entryCount is the number of in-memory entries. totalValueBytes is the estimated encoded size of their values, or
	// 0 for fixed-size values.
	entryCount, totalValueBytes int64
	spilledTables               int // number of tables with spilled entries
	sizeEstimator               growthEstimator
	preloader                   *storedEntryReader
	drainingTable               *Table       // table whose spilled entries are being reloaded for eviction into segments
	compactionCredit            int64        // number of bytes that segment compaction may still rewrite
	largeEntries                []largeEntry // entries to convert to value chunks
	hasOversizedEntry           bool         // an entry listed in largeEntries has reached the size limit and must not grow further
	// droppedWindows lists dropped windows that are still in the stored state. Range deletions are expensive, so they are
	// deferred to the next checkpoint.
	droppedWindows []droppedWindow
	isDropped      map[model.Window]bool

	// lastEvictedCount is the number of keys evicted by the most recently dropped table.
	lastEvictedCount int

	emptyListState listState // empty listState shared by tables without lists

	key, value   []byte // scratch
	scratchTable Table  // scratch table for the last compressed entry returned by Fetch
}

type droppedWindow struct {
	model.Window
	segmented bool
}

// spillState is a window table's bookkeeping for its entries in the spill store.
type spillState struct {
	owner             *spillableWindows // nil if the table is not spillable or was dropped
	hasStoredEntries  bool
	grewSinceEviction bool             // an entry was added since the last eviction
	beingMerged       bool             // a WindowMerger is reading the table, so it must not change
	segmented         bool             // the spill store may hold segments
	tableValueBytes   int64            // the table's share of spillableWindows.totalValueBytes
	valueChunkCounts  map[Entry]uint32 // value chunk count per entry; nil if no key is known to have chunks
	// spilledWithValueChunks holds the key hashes of entries that were spilled individually, rather than in a batch
	// (segment), because their values span several records. Only tables that spill in batches use the set. Their other
	// keys need no spill store read.
	spilledWithValueChunks map[uint64]bool
	evictedFilter          bloomFilter // filter of the evicted keys; valid while hasStoredEntries is true
	recordRef              *tableRef   // nil until the table compresses an entry
	*listState                         // nil unless the table is spillable
}

// windowEntryOverheadBytes is the per-entry overhead of a window table's hash index and metadata.
const windowEntryOverheadBytes = 32

// OpenSpillableWindows opens per-window state that can spill. Its entries cannot be removed individually. The operator
// must call [Windows.ShouldSampleSize] for each element, and [Store.EvictExcessWindows] after each sampled element.
func OpenSpillableWindows(d *Store, decl Declaration, make func() (Keys, Values), kind ValueKind) *Windows {
	ws := OpenWindows(d, decl, make)
	if ws.state == nil {
		return ws
	}
	keys, values := make()
	if kind.Len != nil {
		ws.state.codec = &inlineChunkListCodec{ws.state.codec, values.(AccumulatorSlab).Like()}
	}
	if d.spillConfig == nil {
		return ws
	}
	key := keyType(keys)
	size := int(key.Size()+kind.Type.Size()) + kind.Overhead + windowEntryOverheadBytes
	if !isPointerFree(key) {
		size += assumedKeyDataBytes
	}
	ws.spill = &spillableWindows{Windows: ws, kind: kind, entryBytes: gcOverheadFactor * int64(size), isDropped: map[model.Window]bool{}}
	ws.spill.sizeEstimator, ws.elementsUntilSample = growthEstimator{fixedSize: isPointerFree(kind.Type), elementsPerMeasurement: 1}, 0
	ws.spill.scratchTable = Table{Keys: keys, Values: values, state: ws.state}
	d.budget.windowedStates = append(d.budget.windowedStates, ws.spill)
	return ws
}

// assumedKeyDataBytes is the assumed size of the data that a key references.
const assumedKeyDataBytes = 24

// isPointerFree reports whether values of t contain no pointers.
func isPointerFree(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return isPointerFree(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !isPointerFree(f.Type) {
				return false
			}
		}
		return true
	}
	return t.Kind() <= reflect.Complex128
}

// HasSpilledKeys reports whether any keys may be compressed or spilled. [Table.PrepareForUpdate] and [Table.Fetch] load such keys.
func (t *Table) HasSpilledKeys() bool { return t.hasStoredEntries || t.hasCompressedEntries() }

// FullyInMemory reports whether the table is entirely in memory. If it is not, iterate over it with a [WindowMerger].
func (t *Table) FullyInMemory() bool {
	return !t.HasSpilledKeys() && t.valueChunkCounts == nil && !t.segmented
}

func (t *Table) setHasSpilledEntries(stored bool) {
	switch {
	case stored == t.hasStoredEntries:
	case stored:
		t.owner.spilledTables++
	default:
		t.owner.spilledTables--
		t.state.budget.bloomFilterBytes -= t.evictedFilter.bytes()
		t.evictedFilter = bloomFilter{}
	}
	t.hasStoredEntries, t.mayHaveSavedEntries = stored, t.mayHaveSavedEntries || stored
}

// recordEvicted records that a key now exists only in the spill store.
func (t *Table) recordEvicted(hash uint64) {
	d := t.state.Store
	t.setHasSpilledEntries(true)
	d.spillConfig.Evicted++
	r, oldBytes := &d.budget, t.evictedFilter.bytes()
	t.evictedFilter.add(hash, t.expectedEvictions(), d.spillConfig.Bytes/4-r.bloomFilterBytes)
	r.bloomFilterBytes += t.evictedFilter.bytes() - oldBytes
}

// expectedEvictions estimates how many keys t will evict, assuming that consecutive windows are similar.
func (t *Table) expectedEvictions() int {
	keys := t.Len()
	if t.recordRef != nil {
		keys += t.recordRef.count
	}
	return max(t.owner.lastEvictedCount+t.owner.lastEvictedCount/4, keys/2)
}

// PrefetchStored prefetches the data that [Table.Fetch] needs for the given hashes.
func (t *Table) PrefetchStored(hashes []uint64) (checksum int) {
	if t.hasCompressedEntries() {
		checksum = t.state.budget.records.Prefetch(t.recordHashes(hashes))
	}
	return checksum + t.evictedFilter.prefetch(hashes)
}

// bytes estimates the size of the in-memory entries.
func (p *spillableWindows) bytes() int64 { return p.estimateBytes(p.entryCount, p.totalValueBytes) }

func (t *Table) bytes() int64 {
	return t.owner.estimateBytes(int64(t.Len()), t.tableValueBytes+t.cacheBytes)
}

func (p *spillableWindows) estimateBytes(entries, values int64) int64 {
	return entries*p.entryBytes + gcOverheadFactor*decodedSizeFactor*values
}

// accountBytes accounts for n more bytes of encoded values in t.
func (t *Table) accountBytes(n int64) {
	if !t.owner.sizeEstimator.fixedSize {
		n = max(n, -t.tableValueBytes)
		t.tableValueBytes += n
		t.owner.totalValueBytes += n
	}
}

// accountAndLoadNewEntry accounts for a new entry that is about to be modified, and loads its stored value if there is one.
func (t *Table) accountAndLoadNewEntry(i Entry) (found bool) {
	t.owner.entryCount++
	t.grewSinceEviction = true
	if !t.HasSpilledKeys() && t.spilledWithValueChunks == nil {
		return false
	}
	if t.hasCompressedEntries() && t.decompress(i, true) {
		return true
	}
	hash := t.hash(i)
	if !t.evictedFilter.mayContain(hash) && !t.spilledWithValueChunks[hash] || !t.readStoredValue(hash, t.Keys.Key(i)) {
		return false
	}
	return t.decodeIntoEntry(i, t.owner.value, true)
}

// Fetch loads the value of a compressed or spilled key for reading. The key is passed as a pointer, and [Table.HasSpilledKeys] must
// be true. The result is valid until the next use of any table in the store.
func (t *Table) Fetch(hash uint64, key any) (in Values, i Entry, found bool) {
	if p := t.owner; t.hasCompressedRecord(hash, key) {
		if _, parts := cutChunkCount(p.value); parts > 0 { // an entry with value chunks must be loaded into the table, so that its chunks can be cached
			return t.fetchCompressedRecord(hash, key)
		}
		p.scratchTable.Values.New(0)
		if err := checkConsumed(t.state.codec.Decode(p.value, p.scratchTable.Values, 0)); err != nil {
			t.state.fail(fmt.Errorf("reading %s of key %s: %w", t.state.name, formatTruncated(key), err))
			return nil, 0, false
		}
		return p.scratchTable.Values, 0, true
	}
	if !t.evictedFilter.mayContain(hash) || !t.readStoredValue(hash, key) {
		return nil, 0, false
	}
	t.grewSinceEviction = true
	t.state.thrashing.elements++ // count the element here, because it may never be added to the state
	if _, err := t.state.decodeKey(t.owner.key[t.state.windowPrefixLen()+keyGroupBytes:], t.Keys); err != nil {
		t.state.fail(err)
		return nil, 0, false
	}
	i, found = t.insertScratch(hash, t.owner.value)
	return t.Values, i, found
}

// fetchCompressedRecord decompresses a key's record into a new entry.
func (t *Table) fetchCompressedRecord(hash uint64, key any) (in Values, i Entry, found bool) {
	setScratch(t.Keys, key)
	i = t.addEmptyEntry(hash)
	if found = t.decompress(i, false); found {
		t.saveEntry(i) // the checkpoint in progress may have skipped the entry while it was still compressed
	}
	t.grewSinceEviction = true
	return t.Values, i, found
}

// readStoredValue reads the stored value of a key into the scratch buffer.
func (t *Table) readStoredValue(hash uint64, key any) (found bool) {
	p, c := t.owner, t.state
	if c.spillErr != nil {
		return false
	}
	var err error
	if p.key, err = c.keyCoder.Append(c.appendGroupPrefix(p.key[:0], t.window, KeyGroup(hash, c.keyGroupCount)), key); err == nil {
		p.value, found, err = c.spillConfig.Store.Get(p.key, p.value[:0])
	}
	if err != nil {
		c.fail(fmt.Errorf("reading %s of key %s: %w", c.name, formatTruncated(key), err))
		return false
	}
	if found {
		c.spillConfig.Loaded++
		c.thrashing.loadedBytes += int64(len(p.value))
	}
	return found
}

// insertScratch creates an entry for the key that was decoded into t.Keys.scratch, and decodes the given stored value
// into it. The key must not be in the table yet.
func (t *Table) insertScratch(hash uint64, value []byte) (i Entry, ok bool) {
	i = t.addEmptyEntry(hash)
	return i, t.decodeIntoEntry(i, value, false)
}

// addEmptyEntry creates an empty entry for the key that was decoded into t.Keys.scratch. The key must not be in the
// table yet.
func (t *Table) addEmptyEntry(hash uint64) Entry {
	i, _ := t.Keys.findOrInsertScratch(hash)
	t.Values.New(i)
	t.setEntryEpoch(i, entrySavedBit)
	t.owner.entryCount++
	return i
}

// decodeIntoEntry decodes a loaded value into the new entry i. The appendOnly argument is true if the caller will only
// append to the value.
func (t *Table) decodeIntoEntry(i Entry, value []byte, appendOnly bool) bool {
	payload, parts := cutChunkCount(value)
	switch {
	case t.owner.hasListValues() && parts > 0 && len(payload) == 0:
		t.Values.(AccumulatorSlab).Start(i)
	case t.owner.hasListValues() && appendOnly && len(payload) >= t.state.minInlineChunkBytes():
		t.attachInlineChunks(i, payload)
	default:
		if err := t.decodeValue(i, payload); err != nil {
			t.state.fail(err)
			return false
		}
	}
	t.setValueChunkCount(i, parts)
	t.entryEpochs[i] = entrySavedBit
	t.accountBytes(int64(len(payload)))
	return true
}

// shrink evicts entries until t's size has dropped by the given number of bytes. Tables do not release the memory of
// removed entries, so it evicts everything if less than half would remain.
func (t *Table) shrink(bytes int64) {
	d, limit := t.state.Store, t.bytes()-bytes
	if t.segmented || t.owner.kind.Merges && t.Len() >= d.minSegmentedEntries() {
		t.shrinkToSegments(limit)
	} else {
		for n := t.Len(); n > 0 && (t.bytes() > limit || n < len(t.entryEpochs)/2) && d.spillErr == nil; n-- {
			if n%recordPrefetchLen == 0 && t.hasCompressedEntries() {
				t.prefetchSlotsForEviction()
			}
			t.evictLast(Entry(n - 1))
		}
	}
	if t.Len() == 0 {
		t.accountBytes(-t.tableValueBytes)
		t.Keys, t.Values = t.owner.newTable()
		t.entryEpochs, t.dirtyEntries, t.frozenEntries, t.saveCursor = nil, nil, nil, 0
		t.filledCaches, t.inlineChunks = nil, nil
	}
}

// evictLast compresses or spills entry i, which must be the table's last entry.
func (t *Table) evictLast(i Entry) {
	size, compressed := t.tryCompress(i)
	if !compressed {
		parts := t.valueChunkCounts[i]
		if size = t.writeIfChanged(i); t.valueChunkCounts[i] > parts { // values moved into a new chunk, so the rest of the entry may now be small enough to compress
			if _, compressed = t.tryCompress(i); !compressed {
				t.writeIfChanged(i)
			}
		}
	}
	if compressed {
		t.state.spillConfig.Compressed++
	} else {
		t.recordEvicted(t.hash(i))
	}
	t.releaseEntry(i, size)
}

// writeIfChanged writes entry i to the spill store if it is dirty, and returns the estimated size of the entry's value.
// The entry must be the last one in the table.
func (t *Table) writeIfChanged(i Entry) (size int64) {
	switch {
	case t.entryEpochs[i]&^entrySavedBit == 0:
		return t.tableValueBytes / int64(i+1)
	case t.owner.hasListValues():
		return t.spillEntry(i, t.listValueChunkThreshold(i))
	}
	return t.spillEntry(i, t.state.evictedValueChunkThreshold())
}

// releaseEntry removes a compressed or spilled entry from memory, and subtracts its value size from the memory use.
func (t *Table) releaseEntry(i Entry, size int64) {
	if t.accountBytes(-size); t.valueChunkCounts[i] > 0 {
		t.removeValueChunkCache(i)
		delete(t.valueChunkCounts, i)
	}
	t.clearInlineChunks(i)
	t.unload(i)
	if d := t.state.Store; len(d.pendingChanges.fullBatches) > 0 {
		d.writePendingChanges(t.state.name)
	}
}

// unload removes an entry from memory.
func (t *Table) unload(i Entry) {
	t.entryEpochs[i] = 0
	t.Values.Free(i)
	t.Keys.remove(i)
	t.owner.entryCount--
}

// untrack removes a dropped table from the memory accounting.
func (p *spillableWindows) untrack(t *Table) {
	t.accountBytes(-t.tableValueBytes)
	p.entryCount, p.totalValueBytes = p.entryCount-int64(t.Len()), p.totalValueBytes-t.cacheBytes
	if t.recordRef != nil {
		p.state.budget.untrack(t.recordRef)
	}
	p.lastEvictedCount = t.evictedFilter.keyCount
	t.setHasSpilledEntries(false)
	if p.preloader != nil && p.preloader.table == t {
		p.preloader = nil
	}
	if p.drainingTable == t {
		p.drainingTable = nil
	}
	if t.spillState = (spillState{}); cap(p.value) > batchBytes {
		p.value = nil
	}
}

// deferDeletion removes a window from the saved state with the next checkpoint.
func (p *spillableWindows) deferDeletion(t *Table) {
	p.droppedWindows, p.isDropped[t.window] = append(p.droppedWindows, droppedWindow{t.window, t.segmented}), true
}

// applyDeferredDeletions adds the deferred deletions of dropped windows to the given changes.
func (p *spillableWindows) applyDeferredDeletions(to *Changes) {
	for _, w := range p.droppedWindows {
		if p.state.deleteWindow(to, w.Window); w.segmented {
			p.state.dropSegments(to, w.Window)
		}
	}
	p.droppedWindows = p.droppedWindows[:0]
	clear(p.isDropped)
}

// neverSample is the value of Windows.elementsUntilSample for non-spillable state.
const neverSample = math.MaxInt64
