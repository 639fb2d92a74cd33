package aggregation

import (
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
)

// prefetch loads the keys and accumulators of upcoming records, assuming that they fall in the previous record's window
// slice.
func (g *alignedWindowOp) prefetch(batch any, i int) {
	if t := g.lastTable; t != nil && t.Len() > prefetch.KeysFittingCPUCache {
		g.prefetcher.LoadKeyHashes(batch, i)
		entries := g.prefetcher.PrefetchKeys(t)
		g.prefetcher.Checksum = t.Prefetch(entries) + backend.PrefetchSlab(t.Values, entries)
	}
}

// prefetch loads the keys, windows and accumulators of upcoming records.
func (g *triggerOp) prefetch(batch any, i int) {
	l := &g.prefetcher
	if l.LoadKeyHashes(batch, i); g.keys.Len() <= prefetch.KeysFittingCPUCache && !g.keys.HasCompressedKeys() {
		return
	}
	entries := l.PrefetchKeys(g.keys)
	checksum := g.keys.Prefetch(entries)
	for i, k := range entries {
		entries[i] = g.windows.SingleWindow(k)
	}
	for _, n := range entries {
		if n != 0 {
			o := g.windows.At(n)
			checksum += int(o.window.Start) + int(o.acc)
		}
	}
	l.Checksum = checksum + backend.PrefetchSlab(g.accs, entries)
}

// prefetch loads the keys and rows of upcoming records. A table starts earlier, because its keys also hold their results.
func (t *tableOp) prefetch(batch any, i int) {
	if t.keys.Len() <= prefetch.KeysFittingCPUCache/8 && !t.keys.HasCompressedKeys() {
		return
	}
	l := &t.prefetcher
	l.LoadKeyHashes(batch, i)
	entries := l.PrefetchKeys(t.keys)
	l.Checksum += t.keys.Prefetch(entries) + t.rows.Prefetch(entries)
}
