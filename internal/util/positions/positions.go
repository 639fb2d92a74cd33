// Package positions finds keys in a slice that the caller owns. Unlike a Go map, it does not store the keys again.
package positions

import "hash/maphash"

// The seed is random, like that of a Go map. A Table cannot be iterated, so no result depends on it.
var seed = maphash.MakeSeed()

// Hash returns the hash of a key, which is valid within this process.
func Hash[K comparable](key K) uint32 { return uint32(maphash.Comparable(seed, key)) }

// A Table maps hashes to positions, by linear probing. The zero value is empty. Concurrent searches are safe.
type Table struct {
	slots []slot // the length is zero or a power of two
	count int
}

type slot struct {
	hash   uint32
	number uint32 // the position plus one; 0 in an empty slot
}

// Find returns the position with the given hash for which matches is true, or -1.
func (t *Table) Find(hash uint32, matches func(position int) bool) int {
	if t.count == 0 {
		return -1
	}
	mask := t.mask()
	for at := hash & mask; t.slots[at].number != 0; at = (at + 1) & mask {
		if s := t.slots[at]; s.hash == hash && matches(int(s.number-1)) {
			return int(s.number - 1)
		}
	}
	return -1
}

// Add adds a position.
func (t *Table) Add(hash uint32, position int) {
	t.count++
	if 4*t.count > 3*len(t.slots) {
		t.grow()
	}
	t.insert(slot{hash, uint32(position + 1)})
}

// Move replaces a position that has been added.
func (t *Table) Move(hash uint32, from, to int) {
	t.slots[t.slotOf(hash, from)].number = uint32(to + 1)
}

// Remove removes a position that has been added.
func (t *Table) Remove(hash uint32, position int) {
	mask := t.mask()
	hole := t.slotOf(hash, position)

	// A search stops at an empty slot, so each later slot whose search passes the hole moves into it.
	for at := (hole + 1) & mask; t.slots[at].number != 0; at = (at + 1) & mask {
		if (at-t.slots[at].hash)&mask >= (at-hole)&mask {
			t.slots[hole] = t.slots[at]
			hole = at
		}
	}
	t.slots[hole] = slot{}
	t.count--
}

func (t *Table) mask() uint32 { return uint32(len(t.slots) - 1) }

func (t *Table) slotOf(hash uint32, position int) uint32 {
	at := hash & t.mask()
	for t.slots[at].number != uint32(position+1) {
		at = (at + 1) & t.mask()
	}
	return at
}

func (t *Table) insert(s slot) {
	at := s.hash & t.mask()
	for t.slots[at].number != 0 {
		at = (at + 1) & t.mask()
	}
	t.slots[at] = s
}

func (t *Table) grow() {
	old := t.slots
	t.slots = make([]slot, max(4, 2*len(old)))
	for _, s := range old {
		if s.number != 0 {
			t.insert(s)
		}
	}
}
