package checkpoint

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"sort"
	"sync"
)

// A writeBuffer holds changes until they are written as tables. Later changes override earlier ones. Changes are only
// appended; they are sorted and indexed when a reader needs that.
//
// All methods except get require [Store.mu].
type writeBuffer struct {
	arena          []byte // the block that receives the next changes
	changes        []change
	rangeDeletions []rangeDeletion
	size           int // approximate memory use

	// order has the latest change of each key among changes[:sortedLen], by key. It is never modified, because scans share it.
	order     []uint32
	sortedLen int

	readMu     sync.Mutex // guards the following fields
	readable   []change
	slots      []uint64 // a hash table of readable[:indexedLen]: half of a hash, and the number of a change plus 1
	indexedLen int
}

// A change has four bytes with the size of the key and deletionBit, then the key and the value.
type change []byte

const deletionBit = 1 << 31

func (c change) keyEnd() int      { return 4 + int(binary.LittleEndian.Uint32(c)&^deletionBit) }
func (c change) key() []byte      { return c[4:c.keyEnd():c.keyEnd()] }
func (c change) value() []byte    { return c[c.keyEnd():] }
func (c change) isDeletion() bool { return binary.LittleEndian.Uint32(c)&deletionBit != 0 }

type rangeDeletion struct {
	start, end     []byte
	earlierChanges int
}

const (
	changeOverheadBytes = 48
	arenaBlockBytes     = 1 << 20
	// maxPendingBytes is the size at which the buffer is written.
	maxPendingBytes = 64 << 20
)

// pendingBytesFor lowers maxPendingBytes for a small memory budget.
func pendingBytesFor(cacheBytes int64) int {
	return int(min(max(cacheBytes/8, maxPendingBytes/4), maxPendingBytes))
}

func (b *writeBuffer) isEmpty() bool { return b.size == 0 }

func (b *writeBuffer) add(key, value []byte, isDeletion bool) {
	size := 4 + len(key) + len(value)
	if cap(b.arena)-len(b.arena) < size {
		b.arena = make([]byte, 0, max(size, min(b.size, arenaBlockBytes)))
	}
	header := uint32(len(key))
	if isDeletion {
		header |= deletionBit
	}
	start := len(b.arena)
	b.arena = binary.LittleEndian.AppendUint32(b.arena, header)
	b.arena = append(append(b.arena, key...), value...)

	if len(b.changes) == cap(b.changes) { // append would grow a large slice by a quarter, and copy each element five times
		b.changes = slices.Grow(b.changes, len(b.changes))
	}
	b.changes = append(b.changes, slices.Clip(b.arena[start:]))
	b.size += size + changeOverheadBytes
}

func (b *writeBuffer) deleteRange(start, end []byte) {
	if bytes.Compare(start, end) < 0 {
		b.rangeDeletions = append(b.rangeDeletions, rangeDeletion{bytes.Clone(start), bytes.Clone(end), len(b.changes)})
		b.size += len(start) + len(end) + changeOverheadBytes
	}
}

// reset reuses no memory, because scans may still refer to it.
func (b *writeBuffer) reset() {
	b.arena, b.changes, b.rangeDeletions, b.order = nil, nil, nil, nil
	b.size, b.sortedLen = 0, 0

	b.readMu.Lock()
	defer b.readMu.Unlock()
	b.readable, b.slots, b.indexedLen = nil, nil, 0
}

// publish makes all changes visible to get. The buffer must have no range deletions.
func (b *writeBuffer) publish() {
	b.readMu.Lock()
	defer b.readMu.Unlock()
	b.readable = b.changes
}

// get returns the latest published change of a key, or nil.
func (b *writeBuffer) get(key []byte) change {
	b.readMu.Lock()
	defer b.readMu.Unlock()
	if len(b.readable) == 0 {
		return nil
	}
	if len(b.slots) < len(b.readable)*3/2+1 {
		b.slots = make([]uint64, 2<<bits.Len(uint(len(b.readable))))
		b.indexedLen = 0
	}
	for ; b.indexedLen < len(b.readable); b.indexedLen++ {
		slot, tag := b.findSlot(b.readable[b.indexedLen].key())
		*slot = tag<<32 | uint64(b.indexedLen+1)
	}
	if slot, _ := b.findSlot(key); *slot != 0 {
		return b.readable[uint32(*slot)-1]
	}
	return nil
}

var keySeed = maphash.MakeSeed()

// findSlot returns the slot of a key, or the free slot in which it belongs.
func (b *writeBuffer) findSlot(key []byte) (slot *uint64, tag uint64) {
	hash := maphash.Bytes(keySeed, key)
	tag = hash >> 32
	for i := hash; ; i++ {
		slot = &b.slots[i&uint64(len(b.slots)-1)]
		if *slot == 0 || *slot>>32 == tag && bytes.Equal(b.readable[uint32(*slot)-1].key(), key) {
			return slot, tag
		}
	}
}

// sortedChanges is an immutable list of changes with ascending keys.
type sortedChanges struct {
	changes []change
	order   []uint32
}

func (s sortedChanges) at(i int) change { return s.changes[s.order[i]] }

// search returns the number of changes before a key. It is fastest if they are few.
func (s sortedChanges) search(key []byte) int {
	isReached := func(i int) bool { return bytes.Compare(s.at(i).key(), key) >= 0 }
	step := 1
	for step <= len(s.order) && !isReached(step-1) {
		step *= 2
	}
	first := step / 2
	return first + sort.Search(min(step-1, len(s.order))-first, func(i int) bool { return isReached(first + i) })
}

// within returns the changes in [start, end). A nil end means no limit.
func (s sortedChanges) within(start, end []byte) sortedChanges {
	s.order = s.order[s.search(start):]
	if end != nil {
		s.order = s.order[:s.search(end)]
	}
	return s
}

// sorted returns the latest change of each key, regardless of range deletions.
func (b *writeBuffer) sorted() sortedChanges {
	older := sortedChanges{b.changes, b.order}
	if b.sortedLen == len(b.changes) {
		return older
	}

	newer := b.changes[b.sortedLen:]
	keys, hasEqual := sortKeys(len(newer), func(i uint32) []byte { return newer[i].key() })
	if hasEqual {
		keys = slices.CompactFunc(keys, func(x, y sortKey) bool {
			return x.keyWord == y.keyWord && bytes.Equal(newer[x.entryIndex].key(), newer[y.entryIndex].key())
		})
	}

	merged := make([]uint32, 0, len(b.order)+len(keys))
	for _, k := range keys {
		if len(older.order) > 0 {
			key := newer[k.entryIndex].key()
			n := older.search(key)
			merged = append(merged, older.order[:n]...)
			if n < len(older.order) && bytes.Equal(older.at(n).key(), key) {
				n++
			}
			older.order = older.order[n:]
		}
		merged = append(merged, uint32(b.sortedLen)+k.entryIndex)
	}
	b.order = append(merged, older.order...)
	b.sortedLen = len(b.changes)
	return sortedChanges{b.changes, b.order}
}

// hasChangesIn reports whether a key in [start, end) is put or deleted, regardless of range deletions.
func (b *writeBuffer) hasChangesIn(start, end []byte) bool {
	return len(b.sorted().within(start, end).order) > 0
}

// net returns disjoint range deletions, and the changes that apply after them.
func (b *writeBuffer) net() (union []rangeDeletion, s sortedChanges) {
	s = b.sorted()
	if len(b.rangeDeletions) == 0 {
		return nil, s
	}

	isDeleted := make([]bool, len(b.changes))
	slices.SortFunc(b.rangeDeletions, func(x, y rangeDeletion) int { return bytes.Compare(x.start, y.start) })
	for _, d := range b.rangeDeletions {
		for _, i := range s.within(d.start, d.end).order {
			isDeleted[i] = isDeleted[i] || int(i) < d.earlierChanges
		}
		switch last := len(union) - 1; {
		case last < 0 || bytes.Compare(d.start, union[last].end) > 0:
			union = append(union, d)
		case bytes.Compare(d.end, union[last].end) > 0:
			union[last].end = d.end
		}
	}
	s.order = slices.DeleteFunc(slices.Clone(s.order), func(i uint32) bool { return isDeleted[i] })
	return union, s
}

// deletesMuch reports whether a compaction would free more space than the size of the changes suggests.
func (b *writeBuffer) deletesMuch() bool {
	deletions := 0
	for _, c := range b.changes {
		if c.isDeletion() {
			deletions++
		}
	}
	return len(b.rangeDeletions) > 0 || 4*deletions > 3*len(b.changes)
}
