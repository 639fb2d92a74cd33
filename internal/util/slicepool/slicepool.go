// Package slicepool reuses the memory of the short slices in which joins and ordered lists buffer elements. Those slices
// grow and are discarded as fast as elements arrive, and would otherwise keep the garbage collector busy.
//
// Unlike a [sync.Pool], a Pool belongs to one task, so it needs no synchronization and behaves deterministically.
package slicepool

import (
	"math/bits"
	"reflect"
)

const (
	// MaxCap is the largest capacity that a Pool keeps.
	MaxCap = 128
	// maxBytesPerCapacity limits the memory of a Pool, which is not counted in the budget for state.
	maxBytesPerCapacity = 256 << 10
)

// A Pool holds unused slices whose capacities are powers of two. The zero value is empty. A nil Pool keeps nothing.
type Pool[E any] struct {
	free        [8][][]E // free[i] holds slices of capacity 1<<i
	elementSize int      // at least 1 after the first Put
}

// Get returns an empty slice. Its capacity is n, which must be between 1 and MaxCap, rounded up to a power of two.
func (p *Pool[E]) Get(n int) []E {
	class := bits.Len(uint(n - 1))
	if p == nil || len(p.free[class]) == 0 {
		return make([]E, 0, 1<<class)
	}
	free := p.free[class]
	s := free[len(free)-1]
	free[len(free)-1], p.free[class] = nil, free[:len(free)-1]
	return s
}

// Put adds s to the pool, unless the pool is full or does not keep slices of that capacity. Nothing may refer to the
// memory of s afterward, and the elements beyond its length must be zero.
func (p *Pool[E]) Put(s []E) {
	n := cap(s)
	if p == nil || n < 2 || n > MaxCap || bits.OnesCount(uint(n)) != 1 {
		return
	}
	if p.elementSize == 0 {
		p.elementSize = max(1, int(reflect.TypeFor[E]().Size()))
	}
	if free := &p.free[bits.Len(uint(n-1))]; (len(*free)+1)*n*p.elementSize <= maxBytesPerCapacity {
		clear(s)
		*free = append(*free, s[:0])
	}
}

// Grow returns a copy of s with a capacity of at least n, and adds s to the pool.
func (p *Pool[E]) Grow(s []E, n int) []E {
	grown := append(p.Get(n), s...)
	p.Put(s)
	return grown
}
