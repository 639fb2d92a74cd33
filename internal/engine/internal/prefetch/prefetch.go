package prefetch

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
)

const (
	// BatchLen is the number of keys prefetched together.
	BatchLen = 32
	// KeysFittingCPUCache is the number of keys that probably fit in the CPU caches without prefetching.
	KeysFittingCPUCache = 1 << 14
)

// A Prefetcher holds an operator's scratch buffers for prefetching.
type Prefetcher struct {
	hashFields  []*peek.Field // accessor for the Hash field of each record type
	hashes      [BatchLen]uint64
	hashCount   int // number of valid hashes
	entries     [BatchLen]backend.Entry
	NonResident []uint64 // a subset of hashes; see CollectNonResidentKeys
	// Checksum receives the sum of the values read, so that the compiler cannot eliminate the loads.
	Checksum int
}

// LoadKeyHashes loads the key hashes of a batch's records, starting at index i. This helps even if there are few keys,
// because the records were written by another core and are not yet in this core's cache.
func (l *Prefetcher) LoadKeyHashes(batch any, i int) {
	rows := reflect.ValueOf(batch).Elem().Field(0)
	at := slices.IndexFunc(l.hashFields, func(f *peek.Field) bool { return f.BelongsTo(rows.Type()) })
	if at < 0 {
		at, l.hashFields = len(l.hashFields), append(l.hashFields, peek.FieldOf(rows.Type(), "Hash"))
	}
	l.hashCount = len(l.hashFields[at].Copy(l.hashes[:], rows, i))
}

// PrefetchKeys prefetches the hash slots of table t for the hashes that LoadKeyHashes loaded, and returns the likely
// table index of each key. It returns nil if t has too few uncompressed keys for prefetching to help.
func (l *Prefetcher) PrefetchKeys(t *backend.Table) []backend.Entry {
	if l.Checksum = t.PrefetchCompressed(l.hashes[:l.hashCount]); t.Len() <= KeysFittingCPUCache/8 {
		return nil
	}
	entries := l.entries[:l.hashCount]
	backend.FindLikelyEntries(t.Keys, l.hashes[:], entries)
	l.Checksum = backend.PrefetchKeys(t.Keys, entries)
	return entries
}

// CollectNonResidentKeys collects the hashes of the upcoming keys that are compressed, spilled or absent from table t,
// which may be nil. The other keys need no prefetching: they were used recently, so the data needed to look them up is
// already in the CPU caches.
func (l *Prefetcher) CollectNonResidentKeys(t *backend.Table) {
	if l.NonResident = append(l.NonResident[:0], l.hashes[:l.hashCount]...); t == nil || !t.HasSpilledKeys() {
		return
	}
	backend.FindLikelyEntries(t.Keys, l.NonResident, l.entries[:l.hashCount])
	n := 0
	for i, hash := range l.NonResident {
		if l.NonResident[n] = hash; l.entries[i] == 0 {
			n++
		}
	}
	l.NonResident = l.NonResident[:n]
}
