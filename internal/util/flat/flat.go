// Package flat has a hash table without pointers, which the garbage collector need not scan.
//
// Invariant: a Ref stays valid until the table is reset, even if the table grows.
package flat

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"unsafe"
)

// A Table maps byte strings to 32-bit values. The zero Table is empty.
//
// Each entry is a value, a length and the bytes of a key, and all entries are in one arena. The index uses linear probing,
// and is at most half full. Each of its slots has 32 bits of the hash above the Ref of an entry, so a lookup reads the
// arena only for a likely match, and growing does not read it at all:
//
//	index: [0] [hash("ab") | 8] [0] [hash("c") | 18]
//	arena: ........ [value] [2] a b [value] [1] c
//	       0        8               18
type Table struct {
	index []uint64
	arena []byte
	len   int
}

// A Ref is the offset of an entry in its table. The zero Ref is no entry.
type Ref uint32

// MaxBytes is the size of the arena that a Ref can address. The caller must not let [Table.Bytes] exceed it.
const MaxBytes = math.MaxUint32

// EntryBytes is the size of an entry without its key.
const EntryBytes = 8

const minSlots = 8

// Len returns the number of keys.
func (t *Table) Len() int { return t.len }

// Bytes returns the memory that is in use.
func (t *Table) Bytes() int64 { return int64(len(t.arena)) + 8*int64(len(t.index)) }

// Reset removes all entries, and keeps the memory. It invalidates the results of [Table.Key].
func (t *Table) Reset() {
	clear(t.index)
	t.arena = t.arena[:0]
	t.len = 0
}

// Reserve makes room in an empty table for a number of keys, and for entries with the given total size.
func (t *Table) Reserve(keys, bytes int) {
	t.index = make([]uint64, max(minSlots, 1<<bits.Len(uint(2*keys))))
	t.arena = slices.Grow(t.arena, EntryBytes+bytes)
}

// Prefetch reads the slot of a hash, so that a later lookup finds it in the cache. A loop of these calls has no branches
// that depend on the table, so the processor overlaps their cache misses. The caller must use the result, as in a sum.
func (t *Table) Prefetch(hash uint64) uint64 {
	if len(t.index) == 0 {
		return 0
	}
	return t.index[uint32(hash)&uint32(len(t.index)-1)]
}

// PrefetchEntry is like [Table.Prefetch], for the entry of the result of that.
func (t *Table) PrefetchEntry(slot uint64) uint64 {
	if len(t.arena) == 0 {
		return 0
	}
	return uint64(t.arena[Ref(slot)])
}

// Find returns the entry of a key with the given [Hash], or 0.
func (t *Table) Find(key string, hash uint64) Ref {
	if t.len == 0 {
		return 0
	}
	return Ref(t.index[t.slotOf(key, uint32(hash))])
}

// slotOf returns the slot that has the key, or the empty one where it belongs.
func (t *Table) slotOf(key string, hash uint32) uint32 {
	mask := uint32(len(t.index) - 1)
	for i := hash & mask; ; i = (i + 1) & mask {
		slot := t.index[i]
		if slot == 0 || uint32(slot>>32) == hash && t.Key(Ref(slot)) == key {
			return i
		}
	}
}

// Insert is like [Table.Find], but adds a missing key with the given value, and then reports that it has.
func (t *Table) Insert(key string, hash uint64, value uint32) (ref Ref, isNew bool) {
	if 2*t.len >= len(t.index) {
		t.grow()
	}
	slot := &t.index[t.slotOf(key, uint32(hash))]
	if *slot != 0 {
		return Ref(*slot), false
	}
	ref = t.Append(key, value)
	*slot = hash<<32 | uint64(ref)
	t.len++
	return ref, true
}

// Append adds an entry that no lookup finds. It stores data that belongs to a key, next to that key if it is new.
func (t *Table) Append(data string, value uint32) Ref {
	if len(t.arena) == 0 { // no entry has the offset 0
		t.arena = append(t.arena, make([]byte, EntryBytes)...)
	}
	ref := Ref(len(t.arena))
	t.arena = binary.LittleEndian.AppendUint64(t.arena, uint64(len(data))<<32|uint64(value))
	t.arena = append(t.arena, data...)
	return ref
}

func (t *Table) grow() {
	old := t.index
	t.index = make([]uint64, max(minSlots, 2*len(old)))
	mask := uint32(len(t.index) - 1)
	for _, slot := range old {
		if slot == 0 {
			continue
		}
		i := uint32(slot>>32) & mask
		for t.index[i] != 0 {
			i = (i + 1) & mask
		}
		t.index[i] = slot
	}
}

// Key returns the key or the data of an entry, without copying it.
func (t *Table) Key(ref Ref) string {
	entry := t.arena[ref:]
	key := entry[EntryBytes:][:binary.LittleEndian.Uint32(entry[4:])]
	return unsafe.String(unsafe.SliceData(key), len(key))
}

// Value returns the value of an entry.
func (t *Table) Value(ref Ref) uint32 { return binary.LittleEndian.Uint32(t.arena[ref:]) }

// SetValue changes the value of an entry.
func (t *Table) SetValue(ref Ref, value uint32) { binary.LittleEndian.PutUint32(t.arena[ref:], value) }

// All calls f with each entry that a lookup can find, in no particular order.
func (t *Table) All(f func(Ref) bool) {
	for _, slot := range t.index {
		if slot != 0 && !f(Ref(slot)) {
			return
		}
	}
}
