package engine

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// Prefetching. With many keys, throughput is limited by three dependent cache misses per record: the record itself
// (written by another core), the key's hash slot and the key's state. The CPU can overlap the misses of independent
// records, so operators touch the data of several records just before processing them, with one loop per level of
// indirection.
//
// Invariant: prefetching has no side effects, and nothing depends on the values that it reads.

const (
	// prefetchKeys is the number of keys prefetched together.
	prefetchKeys = 32
	// keysFittingCPUCache is the number of keys that probably fit in the CPU caches without prefetching.
	keysFittingCPUCache = 1 << 14
)

// A prefetcher holds an operator's scratch buffers for prefetching.
type prefetcher struct {
	hashFields  []*peek.Field // accessor for the Hash field of each record type
	hashes      [prefetchKeys]uint64
	hashCount   int // number of valid hashes
	entries     [prefetchKeys]backend.Entry
	nonResident []uint64 // a subset of hashes; see collectNonResidentKeys
	// checksum receives the sum of the values read, so that the compiler cannot eliminate the loads.
	checksum int
}

// loadKeyHashes loads the key hashes of a batch's records, starting at index i. This helps even if there are few keys,
// because the records were written by another core and are not yet in this core's cache.
func (l *prefetcher) loadKeyHashes(batch any, i int) {
	rows := reflect.ValueOf(batch).Elem().Field(0)
	at := slices.IndexFunc(l.hashFields, func(f *peek.Field) bool { return f.BelongsTo(rows.Type()) })
	if at < 0 {
		at, l.hashFields = len(l.hashFields), append(l.hashFields, peek.FieldOf(rows.Type(), "Hash"))
	}
	l.hashCount = len(l.hashFields[at].Copy(l.hashes[:], rows, i))
}

// prefetchKeys prefetches the hash slots of table t for the hashes that loadKeyHashes loaded, and returns the likely
// table index of each key. It returns nil if t has too few uncompressed keys for prefetching to help.
func (l *prefetcher) prefetchKeys(t *backend.Table) []backend.Entry {
	if l.checksum = t.PrefetchCompressed(l.hashes[:l.hashCount]); t.Len() <= keysFittingCPUCache/8 {
		return nil
	}
	entries := l.entries[:l.hashCount]
	backend.FindLikelyEntries(t.Keys, l.hashes[:], entries)
	l.checksum = backend.PrefetchKeys(t.Keys, entries)
	return entries
}

// prefetch loads the keys and accumulators of upcoming records, assuming that they fall in the previous record's window
// slice.
func (g *alignedWindowOp) prefetch(batch any, i int) {
	if t := g.lastTable; t != nil && t.Len() > keysFittingCPUCache {
		g.prefetcher.loadKeyHashes(batch, i)
		entries := g.prefetcher.prefetchKeys(t)
		g.prefetcher.checksum = t.Prefetch(entries) + backend.PrefetchSlab(t.Values, entries)
	}
}

// prefetch loads the keys, windows and accumulators of upcoming records.
func (g *triggerOp) prefetch(batch any, i int) {
	l := &g.prefetcher
	if l.loadKeyHashes(batch, i); g.keys.Len() <= keysFittingCPUCache && !g.keys.HasCompressedKeys() {
		return
	}
	entries := l.prefetchKeys(g.keys)
	checksum := g.keys.Prefetch(entries)
	for i, k := range entries {
		entries[i] = g.windows.singleWindow(k)
	}
	for _, n := range entries {
		if n != 0 {
			o := g.windows.at(n)
			checksum += int(o.window.Start) + int(o.acc)
		}
	}
	l.checksum = checksum + backend.PrefetchSlab(g.accs, entries)
}

// prefetch loads the keys and rows of upcoming records. A table starts earlier, because its keys also hold their results.
func (t *tableOp) prefetch(batch any, i int) {
	if t.keys.Len() <= keysFittingCPUCache/8 && !t.keys.HasCompressedKeys() {
		return
	}
	l := &t.prefetcher
	l.loadKeyHashes(batch, i)
	entries := l.prefetchKeys(t.keys)
	l.checksum += t.keys.Prefetch(entries) + t.rows.Prefetch(entries)
}

// collectNonResidentKeys collects the hashes of the upcoming keys that are compressed, spilled or absent from table t,
// which may be nil. The other keys need no prefetching: they were used recently, so the data needed to look them up is
// already in the CPU caches.
func (l *prefetcher) collectNonResidentKeys(t *backend.Table) {
	if l.nonResident = append(l.nonResident[:0], l.hashes[:l.hashCount]...); t == nil || !t.HasSpilledKeys() {
		return
	}
	backend.FindLikelyEntries(t.Keys, l.nonResident, l.entries[:l.hashCount])
	n := 0
	for i, hash := range l.nonResident {
		if l.nonResident[n] = hash; l.entries[i] == 0 {
			n++
		}
	}
	l.nonResident = l.nonResident[:n]
}

// prefetch loads upcoming keys and their element lists into the CPU caches, for the time slices that overlap [from,
// to]. The prefetcher l holds the hashes of the keys.
func (s *intervalJoinSide) prefetch(l *prefetcher, from, to model.Timestamp) {
	for i := range s.slicesByLength {
		for _, t := range s.slicesByLength[i].slicesFrom(from) {
			if t.Window().Start > to {
				break
			}
			if t.HasSpilledKeys() {
				l.checksum = t.PrefetchStored(l.nonResident)
			}
			if t.Len() > keysFittingCPUCache/8 { // a lower threshold, because several time slices share the CPU caches and their lists are large
				entries := l.prefetchKeys(t)
				l.checksum = backend.PrefetchSlab(t.Values, entries) + s.prefetchChunks(t.Values, entries)
			}
		}
	}
}
