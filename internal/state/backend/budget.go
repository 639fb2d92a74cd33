package backend

import (
	"fmt"
	"math"
	"slices"
)

// A memoryBudget enforces a task's memory limit across all its spillable windows.
type memoryBudget struct {
	windowedStates []*spillableWindows
	windowRecords
	bloomFilterBytes int64 // total size of all tables' Bloom filters
	// retainedCacheBytes is the total size of the cached list chunks (see valueChunkCache) that remain in memory after
	// the current eviction.
	retainedCacheBytes int64
	// recordBudget is the memory limit for compressed entries. The limit is not raised until the total
	// number of entries compressed or evicted so far reaches nextRaiseEvictionCount.
	recordBudget, nextRaiseEvictionCount int64
	mergeInProgress                      bool
	hasEvicted                           bool // an eviction has occurred
	// raisedEvictionThreshold is the eviction threshold in bytes, if it was raised above the budget.
	raisedEvictionThreshold int64
}

func (r *memoryBudget) bytes() (n int64) {
	for _, p := range r.windowedStates {
		n += p.bytes()
	}
	return n + r.records.Bytes() + r.bloomFilterBytes
}

// shrinkBloomFilters drops Bloom filters until they use at most a third of the task's memory budget. They can exceed
// that share if the budget has been reduced since they were created.
func (d *Store) shrinkBloomFilters() {
	r := &d.budget
	for _, p := range r.windowedStates {
		for t := p.oldest; t != nil && r.bloomFilterBytes > d.spillConfig.Bytes/3; t = t.newer {
			r.bloomFilterBytes -= t.evictedFilter.bytes()
			t.evictedFilter = bloomFilter{disabled: t.hasStoredEntries}
		}
	}
}

// shrinkRecords limits the compressed entries to the memory not used by Bloom filters and cached list
// chunks. The chunks take priority, because they are much more expensive to reload than small entries. The limit is
// raised only occasionally, because it would displace the chunks again.
func (d *Store) shrinkRecords() {
	r, config := &d.budget, d.spillConfig
	limit := compressedBudget(max(0, config.Bytes-r.bloomFilterBytes))
	if evicted := config.Compressed + config.Evicted; evicted >= r.nextRaiseEvictionCount {
		r.recordBudget, r.nextRaiseEvictionCount = limit, evicted+config.Bytes/4 // raise the limit again only after enough evictions to fill the byte table several times
	}
	left := limit - gcOverheadFactor*decodedSizeFactor*r.retainedCacheBytes*3/2
	r.recordBudget, r.retainedCacheBytes = min(r.recordBudget, limit, max(left, r.recordBudget/2)), 0 // lower the limit by at most half, so that one burst of cache use has a bounded effect
	r.records.Shrink(r.recordBudget, r.spillRecord)
}

// hasSpilledEntries reports whether any entries may be spilled.
func (r *memoryBudget) hasSpilledEntries() bool {
	return slices.ContainsFunc(r.windowedStates, func(p *spillableWindows) bool { return p.spilledTables > 0 })
}

// HasOversizedValue reports whether a value has become so large that it must be split into separately stored chunks
// before it grows further. [Store.EvictExcessWindows] splits the value once the checkpoint in progress has been
// committed.
func (d *Store) HasOversizedValue() bool {
	return slices.ContainsFunc(d.budget.windowedStates, func(p *spillableWindows) bool { return p.hasOversizedEntry })
}

// forEachEvictableTable visits the tables that are eligible for eviction, in the order they were opened.
func (r *memoryBudget) forEachEvictableTable(visit func(t *Table)) {
	for _, p := range r.windowedStates {
		for t := p.oldest; t != nil; t = t.newer {
			if !t.beingMerged && t.Len() > 0 {
				visit(t)
			}
		}
	}
}

// EvictExcessWindows evicts entries of spillable windows if they exceed the memory budget. It must not be called while
// an entry is in use. It reports whether anything was evicted, in which case tables may have new Keys and Values.
func (d *Store) EvictExcessWindows() (lost bool) {
	r := &d.budget
	if !d.commitPending && !r.mergeInProgress {
		for _, p := range r.windowedStates {
			lost = p.flushLargeEntries() || lost
		}
		if r.purgeDroppedTables(); r.records.IsSparse() {
			r.records.Shrink(math.MaxInt64, nil)
		}
	}
	n, budget := r.bytes(), d.spillConfig.Bytes
	r.raisedEvictionThreshold = min(r.raisedEvictionThreshold, n+max(n/4, budget/8)) // lower the threshold if memory use fell, as when windows are dropped
	if n > max(budget, r.raisedEvictionThreshold) && !d.commitPending && d.shouldEvict(n, math.MaxInt64) {
		limit := budget - budget/8
		if r.windowedStates[0].kind.Merges { // a few large segments are cheaper than many small ones
			limit = budget / 8 * 5
		} else if r.records.Bytes() > 0 {
			limit = budget - max((budget-r.records.Bytes()-r.bloomFilterBytes)/8, budget/32)
		}
		filters := r.bloomFilterBytes
		d.evictWindows(limit)
		n, lost = r.bytes(), true
		r.raisedEvictionThreshold = 0
		if n-(r.bloomFilterBytes-filters) > budget-budget/8 && r.records.Bytes() == 0 { // too little was freed, because tables that a WindowMerger is reading cannot be evicted
			r.raisedEvictionThreshold = n + budget/8
		}
	}
	d.spillConfig.Resident = n
	return lost
}

// evictWindows evicts entries until memory use is at most the given number of bytes. It starts with the tables that
// gained no entries since the last eviction. If that is not enough, the remaining tables shrink in proportion to their
// size.
func (d *Store) evictWindows(limit int64) {
	r := &d.budget
	d.shrinkBloomFilters()
	if r.windowedStates[0].hasListValues() {
		r.forEachEvictableTable((*Table).convertLongListsToValueChunks)
	}
	d.shrinkRecords()
	busy := int64(0)
	r.forEachEvictableTable(func(t *Table) {
		if t.grewSinceEviction {
			busy += t.bytes()
		} else if excess := r.bytes() - limit; excess > 0 {
			t.shrink(excess)
		}
	})
	fraction := float64(r.bytes()-limit) / float64(max(1, busy))
	r.forEachEvictableTable(func(t *Table) {
		if t.grewSinceEviction && fraction > 0 {
			t.shrink(1 + int64(min(fraction, 1)*float64(t.bytes())))
		}
		t.grewSinceEviction = false
	})
	for _, p := range r.windowedStates {
		if p.preloader != nil && p.preloader.table.segmented {
			p.preloader.discardReadAhead() // the keys that were read ahead may now be in a segment
		} else {
			p.preloader = nil // the preloader may already be past an evicted key
		}
	}
	r.hasEvicted = true
	d.writePendingChanges(r.windowedStates[0].state.name)
}

// writePendingChanges writes the changes buffered since the last checkpoint began to the spill store.
func (d *Store) writePendingChanges(cell string) {
	switch {
	case d.saveErr != nil:
		d.fail(d.saveErr)
	case d.spillErr == nil && d.pendingChanges.Len() > 0:
		if err := d.spillConfig.Store.Write(&d.pendingChanges); err != nil {
			d.fail(fmt.Errorf("evicting %s: %w", cell, err))
		}
	}
	d.pendingChanges.clear()
}
