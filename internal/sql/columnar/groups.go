package columnar

import (
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/flat"
)

// A groupTable has the accumulators of some groups. The value of each key is the number of its group.
type groupTable struct {
	combiner *aggregate.BatchCombiner
	keys     flat.Table
	refs     []flat.Ref // by number
	slots    []aggregate.Slot
	encoder  vector.Encoder // of the arguments
	// prefetched only keeps the compiler from removing the loads of prefetch.
	prefetched uint64
}

func newGroupTable(c *aggregate.BatchCombiner) *groupTable {
	return &groupTable{combiner: c, encoder: vector.Encoder{Types: TypesOf(c.Inputs)}}
}

func (t *groupTable) bytes() int64 {
	return t.keys.Bytes() + int64(len(t.slots))*int64(unsafe.Sizeof(aggregate.Slot{}))
}

// bytesFor estimates the size of the table for rows with the given total size, if each is a group of its own.
func (t *groupTable) bytesFor(bytes, records int64) int64 {
	const indexBytes = 24
	slotBytes := int64(t.combiner.Width()) * int64(unsafe.Sizeof(aggregate.Slot{}))
	return bytes + records*(flat.EntryBytes+indexBytes+slotBytes)
}

func (t *groupTable) reset() {
	t.keys.Reset()
	t.refs = t.refs[:0]
	t.slots = t.slots[:0]
}

// cachedKeys is the number of keys up to which a table needs no prefetching.
const cachedKeys = 1 << 10

// prefetch loads the entries of the given hashes in one loop, so that their cache misses overlap.
func (t *groupTable) prefetch(hashes []uint64) {
	if t.keys.Len() <= cachedKeys {
		return
	}
	var sum uint64
	for _, hash := range hashes {
		slot := t.keys.Prefetch(hash)
		if uint32(slot>>32) != uint32(hash) { // the entry has another key
			slot = 0
		}
		sum += t.keys.PrefetchEntry(slot)
	}
	t.prefetched = sum
}

// numberOf returns the number of a key's group, which it adds if necessary.
func (t *groupTable) numberOf(key string, hash uint64) int32 {
	ref, isNew := t.keys.Insert(key, hash, uint32(len(t.refs)))
	if isNew {
		checkSize(&t.keys)
		t.refs = append(t.refs, ref)
		width := t.combiner.Width()
		t.slots = slices.Grow(t.slots, width)[:len(t.slots)+width]
		clear(t.slots[len(t.slots)-width:])
	}
	return int32(t.keys.Value(ref))
}

// maxTableBytes leaves room for one more key or row.
const maxTableBytes = flat.MaxBytes / 2

// checkSize fails before the entries of a table can no longer be addressed.
func checkSize(t *flat.Table) {
	if t.Bytes() > maxTableBytes {
		value.Fail("the keys or rows of one hash table exceed 2 GiB; select fewer or shorter values")
	}
}

func (t *groupTable) slotsOf(number int32) []aggregate.Slot {
	width := t.combiner.Width()
	return t.slots[int(number)*width:][:width]
}

// add adds each row of the arguments to the group with the given number.
func (t *groupTable) add(numbers []int32, args []vector.Vector) {
	if len(numbers) == 0 {
		return
	}
	if !t.combiner.NeedsRows() {
		t.combiner.AddVectors(t.slots, numbers, args)
		return
	}
	for i, row := range t.encoder.Encode(args, len(numbers)) {
		t.combiner.AddRow(t.slotsOf(numbers[i]), value.Row([]byte(row)))
	}
}
