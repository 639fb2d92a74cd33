package bytetable

import (
	"encoding/binary"
	"math/bits"
)

// An index is a hash table with linear probing. Its slots determine their own places, so resizing reads no record.
type index struct {
	allocation
	used int
}

// A slot has a tag from the hash of a record, followed by the low bits of its position. A free slot is 0.
type slot uint64

const (
	slotBytes    = 8
	minSlots     = 16
	positionBits = 36
	positionMask = 1<<positionBits - 1
)

func slotOf(hash uint64, at Position) slot {
	hash = ShortHash(hash)

	// The highest bits of a hash select its task, so they hardly vary within one table.
	hash = (hash ^ hash>>32) * 0x9E3779B97F4A7C15
	tag := max(hash>>positionBits, 1)
	return slot(tag<<positionBits | uint64(at)&positionMask)
}

func (s slot) tag() uint64 { return uint64(s) &^ positionMask }

// position restores the high bits from the start of the log.
func (s slot) position(start Position) Position { return start + (Position(s)-start)&positionMask }

func (x *index) slotCount() int    { return len(x.bytes) / slotBytes }
func (x *index) at(i int) slot     { return slot(binary.LittleEndian.Uint64(x.bytes[i*slotBytes:])) }
func (x *index) set(i int, s slot) { binary.LittleEndian.PutUint64(x.bytes[i*slotBytes:], uint64(s)) }

// home returns the place at which the search for s starts.
func (x *index) home(s slot) int {
	i, _ := bits.Mul64(s.tag(), uint64(x.slotCount()))
	return int(i)
}

func (x *index) next(i int) int {
	if i+1 == x.slotCount() {
		return 0
	}
	return i + 1
}

// probe returns the first place from i that has the wanted tag, or -1 if a free slot precedes it.
func (x *index) probe(wanted slot, i int) int {
	for ; x.at(i) != 0; i = x.next(i) {
		if x.at(i).tag() == wanted.tag() {
			return i
		}
	}
	return -1
}

func (x *index) insert(allocator Allocator, s slot) {
	x.used++
	if 5*x.used > 4*x.slotCount() {
		x.resize(allocator)
	}
	x.place(s)
}

func (x *index) place(s slot) {
	i := x.home(s)
	for x.at(i) != 0 {
		i = x.next(i)
	}
	x.set(i, s)
}

func (x *index) shrinkIfSparse(allocator Allocator) {
	if x.slotCount() > max(minSlots, 4*x.used) {
		x.resize(allocator)
	}
}

// resize leaves the index two thirds full. It is cheap enough for such small steps, because it moves the slots in order.
func (x *index) resize(allocator Allocator) {
	old := *x
	x.allocation = allocator.allocate(max(minSlots, x.used*3/2) * slotBytes)
	for i := range old.slotCount() {
		if s := old.at(i); s != 0 {
			x.place(s)
		}
	}
	old.release()
}

// placeOf returns the place of a slot that is in the index.
func (x *index) placeOf(s slot) int {
	i := x.home(s)
	for x.at(i) != s {
		i = x.next(i)
	}
	return i
}

// remove shifts later slots backward, so that no search ends early.
func (x *index) remove(s slot) {
	gap := x.placeOf(s)
	for i := x.next(gap); x.at(i) != 0; i = x.next(i) {
		if x.distance(x.home(x.at(i)), i) >= x.distance(gap, i) {
			x.set(gap, x.at(i))
			gap = i
		}
	}
	x.set(gap, 0)
	x.used--
}

func (x *index) distance(from, to int) int {
	if to < from {
		to += x.slotCount()
	}
	return to - from
}
