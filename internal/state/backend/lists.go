package backend

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// A long list that is read by key is saved in value chunks, which are parts of the list stored under separate keys
// (valuechunks.go). Appending to the list therefore does not load the existing elements. Reading the list loads the
// chunks into a cache, which can be evicted without a write.
//
// An entry with no elements outside its value chunks is stored as just the chunk count.

// listState is a table's bookkeeping for list values. It is allocated separately, because there may be a million
// tables without lists.
type listState struct {
	// valueChunkCaches holds the cached value chunks of lists that were read. filledCaches lists the caches that hold elements.
	valueChunkCaches map[Entry]*valueChunkCache
	filledCaches     []*valueChunkCache
	cacheBytes       int64    // size of the caches; included in spillableWindows.totalValueBytes
	inlineChunks     [][]byte // undecoded inline chunks per entry, grown on demand (inlinechunks.go)
}

// newSpillState returns the spill state for a new table. It returns the zero value if p is nil.
func (p *spillableWindows) newSpillState() spillState {
	switch {
	case p == nil:
		return spillState{}
	case p.hasListValues():
		return spillState{owner: p, listState: new(listState)}
	}
	return spillState{owner: p, listState: &p.emptyListState}
}

// A valueChunkCache caches the elements of an entry's leading value chunks.
type valueChunkCache struct {
	valueMerger        // holds the cached elements in a one-entry table; the table is nil after an eviction
	chunkCount  uint32 // number of value chunks cached
	bytes       int64  // encoded size of the cached chunks
	// idlePasses counts the eviction passes since the list was last read. The cache is dropped when the count reaches maxIdlePasses.
	// Each drop doubles maxIdlePasses, so that a frequently read list is reloaded only a few times while its table entry stays
	// in memory.
	idlePasses, maxIdlePasses int
}

// hasListValues reports whether the values are lists that are read by key.
func (p *spillableWindows) hasListValues() bool { return p.kind.Len != nil }

// elementBytes estimates the size of an encoded element.
func (p *spillableWindows) elementBytes() int {
	return max(4, int(p.sizeEstimator.assumedBytesPerElement))
}

// listBytes estimates the encoded size of an entry's list, excluding its value chunks.
func (t *Table) listBytes(i Entry) int {
	return len(t.inlineChunksOf(i)) + t.owner.kind.Len(t.Values, i)*t.owner.elementBytes()
}

// LoadValueChunks returns the elements of a key's list that are stored in separate value chunks, or nil if there are
// none. The result holds those elements as a single list at index 0. It is read-only and valid until the next eviction.
// Before reading a list, call LoadValueChunks with the results of Find or [Table.Fetch].
func (t *Table) LoadValueChunks(in Values, i Entry) Values {
	if !t.hasValueOrInlineChunks() {
		return nil
	}
	return t.loadValueChunks(in, i)
}

func (t *Table) loadValueChunks(in Values, i Entry) Values {
	if in != t.Values || t.state.spillErr != nil {
		return nil
	}
	if t.inlineChunksOf(i) != nil {
		t.state.fail(t.decodeInlineChunks(i))
	}
	parts := t.valueChunkCounts[i]
	if parts == 0 {
		return nil
	}
	c := t.valueChunkCaches[i]
	if c == nil {
		if c = new(valueChunkCache); t.valueChunkCaches == nil {
			t.valueChunkCaches = map[Entry]*valueChunkCache{}
		}
		t.valueChunkCaches[i] = c
	}
	if c.idlePasses = 0; c.chunkCount < parts {
		if err := t.readValueChunksIntoCache(i, c, parts); err != nil {
			t.state.fail(err)
			return nil
		}
	}
	return c.targetTable.Values
}

// readValueChunksIntoCache loads the value chunks that are missing from a cache.
func (t *Table) readValueChunksIntoCache(i Entry, c *valueChunkCache, parts uint32) (err error) {
	p, cell := t.owner, t.state
	if c.targetTable == nil {
		c.valueMerger = valueMerger{state: cell, keyTable: t, keyEntry: i}
		c.begin(&Table{Values: t.Values.(AccumulatorSlab).Like()}, 0)
		t.filledCaches = append(t.filledCaches, c)
	}
	p.key, err = cell.keyCoder.Append(cell.appendGroupPrefix(p.key[:0], t.window, KeyGroup(t.hash(i), cell.keyGroupCount)), t.Keys.Key(i))
	for size, found := len(p.key), false; c.chunkCount < parts && err == nil; c.chunkCount++ {
		p.key = binary.BigEndian.AppendUint32(p.key[:size], c.chunkCount)
		if p.value, found, err = cell.spillConfig.Store.Get(p.key, p.value[:0]); err != nil {
			break
		}
		if !found {
			return c.missingChunkError(c.chunkCount, parts)
		}
		if err := c.mergeStoredValue(p.value); err != nil {
			return err
		}
		n := int64(len(p.value))
		t.accountCacheBytes(c, n)
		cell.thrashing.loadedBytes += n
		cell.spillConfig.Loaded++
	}
	if err != nil {
		return fmt.Errorf("reading %s of key %s: %w", cell.name, t.keyText(i), err)
	}
	cell.thrashing.elements++ // count the element here, because it may never be added to the state
	c.scratch = nil
	return nil
}

// accountCacheBytes adds n bytes to the recorded size of a list's chunk cache and to the table's memory use.
func (t *Table) accountCacheBytes(c *valueChunkCache, n int64) {
	c.bytes += n
	t.cacheBytes += n
	t.owner.totalValueBytes += n
}

// evictValueChunkCache drops the elements of a cache.
func (t *Table) evictValueChunkCache(c *valueChunkCache) {
	t.accountCacheBytes(c, -c.bytes)
	*c = valueChunkCache{maxIdlePasses: min(2*c.maxIdlePasses+1, math.MaxInt32)}
}

// removeValueChunkCache removes the cache of an entry that is leaving memory.
func (t *Table) removeValueChunkCache(i Entry) {
	if c := t.valueChunkCaches[i]; c != nil {
		t.evictValueChunkCache(c)
		delete(t.valueChunkCaches, i)
	}
}

// listValueChunkThreshold returns the minimum size at which the list of entry i is evicted as a value chunk, because it
// is too long to be compressed. A list with a single element is never saved as a chunk, because most keys with one
// element receive no more.
func (t *Table) listValueChunkThreshold(i Entry) int {
	if t.valueChunkCounts[i] == 0 && t.inlineChunksOf(i) == nil && t.owner.kind.Len(t.Values, i) == 1 {
		return math.MaxInt
	}
	return min(t.state.evictedValueChunkThreshold(), smallEntryBytes/4*3)
}

// convertLongListsToValueChunks drops idle caches and converts long lists to value chunks, which frees memory far more cheaply than
// evicting keys.
func (t *Table) convertLongListsToValueChunks() {
	t.filledCaches = slices.DeleteFunc(t.filledCaches, func(c *valueChunkCache) bool {
		if c.idlePasses++; c.targetTable != nil && c.idlePasses > c.maxIdlePasses {
			t.evictValueChunkCache(c)
		}
		t.state.budget.retainedCacheBytes += c.bytes
		return c.targetTable == nil
	})
	p, d := t.owner, t.state.Store
	long := max(d.evictedValueChunkThreshold(), 2*p.elementBytes())
	for i := range Entry(t.Len()) {
		if t.entryEpochs[i]&^entrySavedBit == 0 || t.listBytes(i) < long || d.spillErr != nil {
			continue
		}
		if c := t.valueChunkCaches[i]; c == nil || c.targetTable == nil { // do not spill a cached list, because the next read would reload the newly written chunk
			if t.accountBytes(-t.spillEntry(i, 1)); len(d.pendingChanges.fullBatches) > 0 {
				d.writePendingChanges(t.state.name)
			}
		}
	}
}
