//go:build unix

package checkpoint

import (
	"runtime"
	"syscall"
)

// Allocate returns n zeroed bytes and a function that frees them. Large allocations are made outside the Go heap,
// because inside it they would count twice toward the garbage collector's heap target. The bytes are also freed if the
// free function becomes unreachable.
func Allocate(n int) (b []byte, free func()) {
	if n >= 64<<10 {
		if b, err := syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE); err == nil {
			adviseHugePages(b)
			mappedBytes.Add(int64(n))
			m := &memoryMapping{bytes: b}
			m.cleanup = runtime.AddCleanup(m, unmap, b)
			return b, m.free
		}
	}
	return make([]byte, n), func() {}
}

type memoryMapping struct {
	bytes   []byte
	cleanup runtime.Cleanup
}

func (m *memoryMapping) free() {
	m.cleanup.Stop()
	unmap(m.bytes)
	runtime.KeepAlive(m) // keep m reachable, or the GC could queue the cleanup before Stop cancels it
}

func unmap(b []byte) {
	mappedBytes.Add(-int64(len(b)))
	_ = syscall.Munmap(b) // fails only for unmapped memory
}
