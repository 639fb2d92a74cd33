package backend

import (
	"reflect"

	"github.com/millrace/millrace/internal/util/peek"
)

// This file lets operators prefetch entries into the CPU caches. The returned sums are meaningless; they only keep
// the compiler from eliminating the loads.

// FindLikelyEntries sets entries[i] to the likely entry for hashes[i], or to 0. The caller must compare the keys and
// call FindOrInsert on a mismatch. The loop does not branch on keys, which avoids mispredictions and lets the CPU
// overlap the cache misses.
func FindLikelyEntries(keys Keys, hashes []uint64, entries []Entry) {
	table := keys.slots().table
	if len(table) == 0 {
		clear(entries)
		return
	}
	mask := uint64(len(table) - 1)
	for i, hash := range hashes[:len(entries)] {
		tag := uint32(hash &^ mask)
		e := min(table[hash&mask]^tag-1, table[(hash+1)&mask]^tag-1, table[(hash+2)&mask]^tag-1)
		if uint64(e) >= mask {
			e = 0
		}
		entries[i] = Entry(e)
	}
}

// PrefetchKeys prefetches the keys of the given entries of an [Index].
func PrefetchKeys(keys Keys, entries []Entry) (checksum int) {
	return peek.Prefetch(reflect.ValueOf(keys).Elem().Field(0), entries)
}

// PrefetchSlab prefetches the given values of a [Slab].
func PrefetchSlab(slab Values, entries []Entry) (checksum int) {
	return peek.Prefetch(reflect.ValueOf(slab).Elem().Field(0), entries)
}

// Prefetch prefetches the metadata needed to modify or remove the given entries.
func (t *Table) Prefetch(entries []Entry) (checksum int) {
	s := t.Keys.slots()
	if s.table == nil {
		return 0
	}
	mask := uint64(len(s.table) - 1)
	for _, i := range entries {
		checksum += int(s.table[s.hashes[i]&mask])
	}
	if p := t.spill; p != nil {
		for _, i := range entries {
			checksum += int(t.entryEpochs[i]) + int(p.indexedDueTimes[EventTime].at(i)) + int(p.valueSizes[i])
		}
	}
	return checksum
}
