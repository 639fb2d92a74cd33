package checkpoint

import "sync/atomic"

var mappedBytes atomic.Int64

// MappedBytes returns the memory that [Allocate] currently holds outside the Go heap.
func MappedBytes() int64 { return mappedBytes.Load() }
