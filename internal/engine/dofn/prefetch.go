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

	// Each loop branches only on memory that an earlier one has loaded. A mispredicted branch on a cache miss would
	// otherwise discard the loads that follow it.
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
		for _, s := range g.cellStates(w) {
			if s == nil { // compiled without a branch
				checksum++
			}
		}
		r := w.readTimersAndTTLs()
		checksum += len(r.timers[0].items) + int(r.processingWakeup)
	}
	for _, w := range windows {
		if timers := w.readTimersAndTTLs().timers[0].items; len(timers) > 0 {
			checksum += timers[0].declarationIndex
		}
		for _, s := range g.cellStates(w) {
			if s != nil && s.Empty() {
				checksum++
			}
		}
	}
	g.prefetcher.Checksum = checksum
}

// prefetchDueKeys loads the keys whose timers or expirations come next into the CPU caches. It returns the number of queue
// entries after which it should be called again.
func (g *keyedOp) prefetchDueKeys(q *timequeue.KeyQueue, now model.Timestamp) (covered int) {
	upcoming, isSorted := q.Upcoming()
	upcoming = upcoming[:min(len(upcoming), prefetch.BatchLen)]
	g.prefetchBuf = g.prefetchBuf[:0]
	for i := range upcoming {
		if upcoming[i].At <= now {
			g.prefetchBuf = append(g.prefetchBuf, upcoming[i].Payload)
		}
	}
	g.prefetch(g.prefetchBuf)
	g.prefetcher.Checksum += backend.PrefetchKeys(g.keys.Keys, g.prefetchBuf)

	if isSorted {
		return len(upcoming)
	}
	return prefetch.BatchLen / 2
}
