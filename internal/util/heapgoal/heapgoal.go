// Package heapgoal keeps garbage from taking a process beyond its memory budget. Go lets the heap grow to twice its live size.
// A fixed memory limit would prevent that, but makes a program collect constantly if its live data is larger.
//
// Invariant: the heap may always grow by a quarter between two collections.
package heapgoal

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const minPercent, defaultPercent = 25, 100

// IsConfigured reports whether the environment has settings for the collector, which take precedence.
func IsConfigured() bool { return os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" }

// Keep adjusts the collector after each collection, so that the heap stays within the given bytes if it can.
func Keep(limit func() int64) (stop func()) {
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(percent)
	if IsConfigured() || percent[0].Value.Uint64() != defaultPercent {
		return func() {}
	}
	k := &keeper{limit: limit}
	k.adjust()
	return k.stop
}

type keeper struct {
	limit     func() int64
	mu        sync.Mutex
	isStopped bool
}

func (k *keeper) adjust() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isStopped {
		return
	}
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(samples)
	h := heap{live: int64(samples[0].Value.Uint64()), scanned: int64(samples[1].Value.Uint64())}
	debug.SetGCPercent(h.percentFor(k.limit()))

	// The next collection frees this object. It has a pointer, so that it shares no allocation with others.
	runtime.AddCleanup(new(*byte), (*keeper).adjust, k)
}

func (k *keeper) stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isStopped = true
	debug.SetGCPercent(defaultPercent)
}

// A heap has the sizes after a collection, in bytes. The scanned part of the live objects is the one with pointers.
type heap struct{ live, scanned int64 }

// minGarbageBytes spreads the fixed cost of a collection.
const minGarbageBytes = 48 << 20

func (h heap) percentFor(limit int64) int {
	if h.live == 0 {
		return defaultPercent
	}

	// Buffers without pointers add almost nothing to the cost of a collection, so they are no reason to postpone it.
	garbage := min(limit-h.live, minGarbageBytes+2*h.scanned)
	return int(min(max(garbage*100/h.live, minPercent), defaultPercent))
}
