package scheduler

import "reflect"

// A cacheLinePadding prevents false sharing between tasks. Tasks, writers and readers are built sequentially, and Go
// allocates objects of the same size adjacently. Data that two tasks write for every element (counters, cursors,
// captured variables, fields of a user's reader) would then share cache lines, making two workers slower than one. A
// padding is allocated between two tasks and kept alive with them, so that their objects are more than a cache line
// apart.
type cacheLinePadding []any

// maxPaddedAssignments is the number of split assignments for which a source task allocates new cache-line padding. A
// task that gets more assignments is reading small, short-lived splits, which are not worth padding.
const maxPaddedAssignments = 8

// falseSharingDistance is the padding distance: a cache line plus the adjacent prefetched line.
const falseSharingDistance = 128

// allocatorSizeClasses are the allocator's size classes, up to the size at which objects no longer share cache lines.
var allocatorSizeClasses = []int{
	8, 16, 24, 32, 48, 64, 80, 96, 112, 128, 144, 160, 176, 192, 208, 224, 240, 256,
	288, 320, 352, 384, 416, 448, 480, 512,
}

// newCacheLinePadding allocates falseSharingDistance bytes in every small size class, both with and without pointers, because Go
// segregates those. It takes about 20 KB.
func newCacheLinePadding() (s cacheLinePadding) {
	for _, size := range allocatorSizeClasses {
		pointers := reflect.ArrayOf(size/8, reflect.TypeFor[*byte]())
		for n := 0; n < falseSharingDistance; n += size {
			s = append(s, make([]byte, size), reflect.New(pointers).Interface())
		}
	}
	return s
}
