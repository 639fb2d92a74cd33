package sketches

import (
	"math/bits"
	"slices"
)

// sparseCode returns the code that package hyperloglog stores for a hash with the given rank. That is the first sparseBits
// bits of the hash, followed by the rank and a set bit if those bits do not determine the rank.
func sparseCode(hash uint64, rank uint32) uint32 {
	const bitsAfterRegister = sparseBits - registerBits
	prefix := uint32(hash >> (64 - sparseBits))
	if rank <= bitsAfterRegister {
		return prefix << 1
	}
	return (prefix<<rankBits|(rank-bitsAfterRegister))<<1 | 1
}

// A sparseList tracks the size of a sketch's sorted codes, which the sketch stores as varints of their differences.
type sparseList struct {
	codes []uint32
	bytes int
}

func newSparseList(sorted []uint32) *sparseList {
	l := &sparseList{codes: sorted}
	for i := range sorted {
		l.bytes += l.bytesAt(i)
	}
	return l
}

// bytesAt returns the size of code i, or 0 beyond the end.
func (l *sparseList) bytesAt(i int) int {
	if i >= len(l.codes) {
		return 0
	}
	difference := l.codes[i]
	if i > 0 {
		difference -= l.codes[i-1]
	}
	return (bits.Len32(difference|1) + 6) / 7
}

// toggle removes a code if the list has it, and otherwise inserts it. Both also change the size of the next code.
func (l *sparseList) toggle(code uint32) {
	i, found := slices.BinarySearch(l.codes, code)
	if found {
		l.bytes -= l.bytesAt(i) + l.bytesAt(i+1)
		l.codes = slices.Delete(l.codes, i, i+1)
		l.bytes += l.bytesAt(i)
		return
	}
	l.bytes -= l.bytesAt(i)
	l.codes = slices.Insert(l.codes, i, code)
	l.bytes += l.bytesAt(i) + l.bytesAt(i+1)
}
