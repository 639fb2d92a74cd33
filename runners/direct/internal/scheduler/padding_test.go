package scheduler

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"unsafe"
)

// For every element, tasks write to objects that may have any size, and may or may not contain pointers.
func TestTasksShareNoCacheLine(t *testing.T) {
	// The padding is for objects that are allocated at consecutive addresses. A collection frees gaps between older objects,
	// and each processor allocates from its own spans, so either would place the objects by chance.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	check := func(kind string, size int, allocate func() unsafe.Pointer) {
		t.Run(kind, func(t *testing.T) {
			fillGaps(size, allocate)
			one := allocate()
			s := newCacheLinePadding()
			other := allocate()
			between := max(uintptr(one), uintptr(other)) - min(uintptr(one), uintptr(other))
			if between < falseSharingDistance {
				t.Errorf("objects of two tasks are %d bytes apart, want at least %d", between, falseSharingDistance)
			}
			_ = s[0]
		})
	}
	for _, size := range allocatorSizeClasses[1:] { // Go packs smaller objects into shared 16-byte blocks
		check(fmt.Sprintf("%d bytes", size), size, func() unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(make([]byte, size))) })
	}
	check("a counter", 8, func() unsafe.Pointer { return unsafe.Pointer(new(int64)) })
	check("a pointer", 8, func() unsafe.Pointer { return unsafe.Pointer(new(*int)) })
	check("a variable of a closure", 16, func() unsafe.Pointer { return unsafe.Pointer(new(struct{ a, b *int })) })
}

// fillGaps allocates objects of one size until the spans in use can have no room for another.
func fillGaps(size int, allocate func() unsafe.Pointer) {
	runtime.GC() // also sweeps, so that the statistics count all gaps
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	for range int(heap.HeapInuse-heap.HeapAlloc) / size {
		allocate()
	}
}
