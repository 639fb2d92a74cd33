package scheduler

import (
	"fmt"
	"testing"
	"unsafe"
)

// For every element, tasks write to objects that may have any size, and may or may not contain pointers.
func TestTasksShareNoCacheLine(t *testing.T) {
	check := func(kind string, allocate func() unsafe.Pointer) {
		t.Run(kind, func(t *testing.T) {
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
		check(fmt.Sprintf("%d bytes", size), func() unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(make([]byte, size))) })
	}
	check("a counter", func() unsafe.Pointer { return unsafe.Pointer(new(int64)) })
	check("a pointer", func() unsafe.Pointer { return unsafe.Pointer(new(*int)) })
	check("a variable of a closure", func() unsafe.Pointer { return unsafe.Pointer(new(struct{ a, b *int })) })
}
