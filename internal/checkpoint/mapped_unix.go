//go:build unix

package checkpoint

import "syscall"

// allocate returns n bytes of zeros, and the function that frees them. Many bytes lie outside Go's heap:
// there, the collector would let as much garbage gather again.
func allocate(n int) (b []byte, free func()) {
	if n >= 1<<20 {
		if b, err := syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE); err == nil {
			askForHugePages(b)
			return b, func() { _ = syscall.Munmap(b) } // which fails only for what is not mapped
		}
	}
	return make([]byte, n), func() {}
}
