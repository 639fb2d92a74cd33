package backend

import "reflect"

// An Entry is the number of a key in an [Index]. It may be reused after the key is removed.
type Entry uint32

// Keys is the type-erased interface of an [Index].
type Keys interface {
	// Like returns an empty index for keys of the same type.
	Like() Keys
	// Key returns a pointer to the key of an entry. The key must not be changed.
	Key(i Entry) any

	// scratch returns a pointer to the scratch key, a reusable variable of the key type. Non-generic code decodes a key
	// into it, and then looks the key up with findScratch or inserts it with findOrInsertScratch.
	scratch() any
	findScratch(hash uint64) (i Entry, found bool)
	findOrInsertScratch(hash uint64) (i Entry, fresh bool)
	remove(i Entry)
	// Clear removes all keys, and reports whether it kept the allocated memory for reuse. It releases the memory if most
	// of it was unused.
	Clear() (kept bool)
	slots() *hashSlots
}

// An Index is a hash table that maps keys to dense entry numbers, reusing the numbers of removed keys. The zero
// value is empty. The caller supplies the hashes, which it already needs for partitioning.
//
// Up to maxKeysWithoutTable keys are searched linearly, so that a million windows with a few keys each need no hash tables.
type Index[K comparable] struct {
	keys       []K // must be the first field; see PrefetchKeys
	hashTable  hashSlots
	scratchKey *K // scratch key, into which stored keys are decoded for lookups
}

const maxKeysWithoutTable = 8

// Find returns the entry of a key.
func (x *Index[K]) Find(hash uint64, k *K) (i Entry, found bool) {
	hash = nonzeroHash(hash)
	if x.hashTable.table == nil {
		return findByLinearScan(x, hash, k)
	}
	table, keys := x.hashTable.table, x.keys
	mask := uint64(len(table) - 1)
	tag := uint32(hash &^ mask)
	for at := hash & mask; table[at] != 0; at = (at + 1) & mask {
		if e := uint64(table[at]^tag) - 1; e < mask && keys[e] == *k {
			return Entry(e), true
		}
	}
	return 0, false
}

// FindOrInsert returns the entry of a key, creating it if necessary.
func (x *Index[K]) FindOrInsert(hash uint64, k *K) (i Entry, isNew bool) {
	hash = nonzeroHash(hash)
	table, keys := x.hashTable.table, x.keys
	if table == nil {
		if i, found := findByLinearScan(x, hash, k); found {
			return i, false
		}
		return addKey(x, hash, 0, k), true
	}
	mask := uint64(len(table) - 1)
	at, tag := hash&mask, uint32(hash&^mask)
	for ; table[at] != 0; at = (at + 1) & mask {
		if e := uint64(table[at]^tag) - 1; e < mask && keys[e] == *k {
			return Entry(e), false
		}
	}
	return addKey(x, hash, at, k), true
}

// findByLinearScan is Find for an index without a table. Like addKey, it is a function, because a generic method would be
// compiled twice.
func findByLinearScan[K comparable](x *Index[K], hash uint64, k *K) (i Entry, found bool) {
	for i, h := range x.hashTable.hashes {
		if h == hash && x.keys[i] == *k {
			return Entry(i), true
		}
	}
	return 0, false
}

// addKey creates an entry for a key, and stores the entry in the given slot of the hash table.
func addKey[K comparable](x *Index[K], hash, at uint64, k *K) Entry {
	i := x.hashTable.allocateEntry(hash, at)
	if int(i) == len(x.keys) {
		x.keys = append(x.keys, *k)
	} else {
		x.keys[i] = *k
	}
	return i
}

// At returns a pointer to the key of an entry. It is valid until the next FindOrInsert.
func (x *Index[K]) At(i Entry) *K { return &x.keys[i] }

// Hash returns the hash passed to FindOrInsert for an entry's key, with 0 mapped to 1.
func (x *Index[K]) Hash(i Entry) uint64 { return x.hashTable.hashes[i] }

// Like returns an empty index for the same key type. It implements [Keys].
func (x *Index[K]) Like() Keys { return new(Index[K]) }

// Key implements [Keys].
func (x *Index[K]) Key(i Entry) any { return &x.keys[i] }

func (x *Index[K]) scratch() any {
	if x.scratchKey == nil {
		x.scratchKey = new(K)
	}
	return x.scratchKey
}

func (x *Index[K]) findScratch(hash uint64) (Entry, bool) { return x.Find(hash, x.scratchKey) }
func (x *Index[K]) findOrInsertScratch(hash uint64) (Entry, bool) {
	return x.FindOrInsert(hash, x.scratchKey)
}
func (x *Index[K]) slots() *hashSlots { return &x.hashTable }

func (x *Index[K]) remove(i Entry) {
	var zero K
	x.keys[i] = zero
	x.hashTable.release(i)
}

// Clear implements [Keys].
func (x *Index[K]) Clear() (kept bool) {
	clear(x.keys)
	x.keys = x.keys[:0]
	if kept = x.hashTable.clear(); !kept {
		x.keys = nil
	}
	return kept
}

// KeyOf returns the key of an entry for error messages, or the zero key if the entry was removed.
func KeyOf(keys Keys, i Entry) any {
	if int(i) >= len(keys.slots().hashes) { // the table has released its memory
		return reflect.Zero(keyType(keys)).Interface()
	}
	return reflect.ValueOf(keys.Key(i)).Elem().Interface()
}

// setScratch copies *key into the scratch key of keys.
func setScratch(keys Keys, key any) {
	reflect.ValueOf(keys.scratch()).Elem().Set(reflect.ValueOf(key).Elem())
}

// HashOf returns the hash of the key of an entry. It is 0 if there is no such entry.
func HashOf(keys Keys, i Entry) uint64 {
	if hashes := keys.slots().hashes; int(i) < len(hashes) {
		return hashes[i]
	}
	return 0
}

// hashSlots is the part of an Index that does not depend on the type of keys.
type hashSlots struct {
	hashes []uint64 // per entry; 0 marks a free entry, so hash 0 is stored as 1
	// table is an open-addressing hash table, which is nil or has a power-of-two length. Each slot holds an entry number
	// plus 1, or 0 if it is empty. The slot's unused high bits hold some bits of the key's hash, so that a lookup rarely
	// has to compare a different key.
	table       []uint32
	freeEntries []Entry
}

// denseTableMinLen is the table length from which the maximum load factor is 3/4 instead of 1/2. Such tables do not fit in
// the CPU caches anyway.
const denseTableMinLen = 1 << 20

// slotValue returns the tagged hash table value for an entry.
func (s *hashSlots) slotValue(i Entry) uint32 {
	return uint32(s.hashes[i])&^uint32(len(s.table)-1) | (uint32(i) + 1)
}

// nonzeroHash maps hash 0 to 1, as hashSlots.hashes requires. The key group is unaffected.
func nonzeroHash(hash uint64) uint64 { return max(hash, 1) }

func (s *hashSlots) len() int { return len(s.hashes) - len(s.freeEntries) }

// has reports whether entry i is in use.
func (s *hashSlots) has(i Entry) bool { return s.hashes[i] != 0 }

// allocateEntry allocates an entry for a hash, and stores the entry in the given slot of the hash table.
func (s *hashSlots) allocateEntry(hash, at uint64) Entry {
	var i Entry
	if n := len(s.freeEntries); n > 0 {
		i, s.freeEntries = s.freeEntries[n-1], s.freeEntries[:n-1]
		s.hashes[i] = hash
	} else {
		i = Entry(len(s.hashes))
		s.hashes = append(s.hashes, hash)
	}
	switch n := s.len(); {
	case 2*n > len(s.table) && n > maxKeysWithoutTable && (len(s.table) < denseTableMinLen || 4*n > 3*len(s.table)):
		s.rebuild(max(4*maxKeysWithoutTable, 2*len(s.table)))
	case s.table != nil:
		s.table[at] = s.slotValue(i)
	}
	return i
}

func (s *hashSlots) rebuild(size int) {
	s.table = make([]uint32, size)
	mask := uint64(size - 1)
	for i, hash := range s.hashes {
		if hash == 0 {
			continue
		}
		at := hash & mask
		for s.table[at] != 0 {
			at = (at + 1) & mask
		}
		s.table[at] = s.slotValue(Entry(i))
	}
}

// release frees an entry.
func (s *hashSlots) release(i Entry) {
	if s.table != nil {
		mask := uint64(len(s.table) - 1)
		at := s.hashes[i] & mask
		for slot := s.slotValue(i); s.table[at] != slot; {
			at = (at + 1) & mask
		}
		s.clearSlot(at)
	}
	s.hashes[i] = 0
	s.freeEntries = append(s.freeEntries, i)
}

// clearSlot empties a slot by backward-shift deletion, which keeps probe sequences intact.
func (s *hashSlots) clearSlot(at uint64) {
	mask := uint64(len(s.table) - 1)
	for next := (at + 1) & mask; s.table[next] != 0; next = (next + 1) & mask {
		home := s.hashes[uint64(s.table[next])&mask-1] & mask
		if (next-home)&mask >= (next-at)&mask {
			s.table[at] = s.table[next]
			at = next
		}
	}
	s.table[at] = 0
}

// clear removes all entries, and reports whether it kept the allocated memory for reuse. It releases the memory if most
// of it was unused.
func (s *hashSlots) clear() (kept bool) {
	if cap(s.hashes) > 64 && len(s.hashes) < cap(s.hashes)/16 {
		*s = hashSlots{}
		return false
	}
	s.hashes, s.freeEntries = s.hashes[:0], s.freeEntries[:0]
	clear(s.table)
	return true
}
