package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/engine/internal/timequeue"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file implements prefetching (package prefetch) for stateful DoFns: a key's windows, state cells and timers.

// PrefetchEarly makes the operator of a [KeyedSpec] prefetch with fewer keys than usual. It is for a transform whose state for a
// key spans many cache lines.
func PrefetchEarly(o *engine.Op) { o.Owner.(*keyedOp).prefetchesEarly = true }

// shouldPrefetch reports whether the state is large enough for prefetching to help.
func (g *keyedOp) shouldPrefetch() bool {
	fitting := prefetch.KeysFittingCPUCache
	if g.prefetchesEarly {
		fitting /= 4
	}
	return g.keys.Len() > fitting || g.keys.HasCompressedKeys()
}

// prefetch loads the windows, timers and state cells of the given keys into the CPU caches.
func (g *keyedOp) prefetch(keys []backend.Entry) {
	checksum := g.keys.Prefetch(keys)
	if g.packed != nil {
		for _, k := range keys {
			checksum += int(g.windows.SingleWindow(k))
		}
		g.prefetcher.Checksum = checksum + g.packed.Prefetch(keys)
		return
	}
	var buf [prefetch.BatchLen]*keyedWindow
	windows := buf[:0]
	for _, k := range keys {
		if n := g.windows.SingleWindow(k); n != 0 {
			windows = append(windows, g.windows.At(n))
		}
	}
	for _, w := range windows {
		checksum += int(w.window.Start) + int(w.number)
	}
	for _, w := range windows {
		if r := w.timerState; r != nil && len(r.timers[0].items) > 0 {
			checksum += r.timers[0].items[0].declarationIndex
		}
	}
	for _, w := range windows {
		for _, s := range g.cellStates(w) {
			if s != nil && s.Empty() {
				checksum++
			}
		}
	}
	g.prefetcher.Checksum = checksum
}

// prefetchDueKeys loads the keys whose timers or expirations come next into the CPU caches. It looks only near the top
// of the heap and among the most recently decompressed queue entries, where most such keys are.
func (g *keyedOp) prefetchDueKeys(q *timequeue.KeyQueue, now model.Timestamp) {
	g.prefetchBuf = g.prefetchBuf[:0]
	for _, next := range [][]timequeue.QueuedKey{q.DecodedEntries, q.Items} {
		for i := range next[:min(prefetch.BatchLen-len(g.prefetchBuf), len(next))] {
			if next[i].At <= now {
				g.prefetchBuf = append(g.prefetchBuf, next[i].Payload)
			}
		}
	}
	g.prefetch(g.prefetchBuf)
}
