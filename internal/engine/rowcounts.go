package engine

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// A RowCount is the number of copies of a row, or a change in that number. At is the latest timestamp of the copies.
type RowCount struct {
	N  int64
	At model.Timestamp
}

// RowCounts maps records (see [Tap.AppendRecord]) to counts other than zero. The zero value is empty.
//
// Every change to a table adds one record and removes another. A Go map would allocate each key, and hash it twice more.
type RowCounts struct {
	slots   []rowSlot // open addressing with linear probing; a free slot has the count 0
	len     int
	records []byte // the records of the slots, and removed ones
	garbage int    // the bytes of removed records
	// The last removed record usually leaves enough room for its replacement.
	freedOffset, freedSize int

	// unindexed has new records that are in no slot yet, and may repeat others; see observe.
	unindexed []rowSlot
	// hasCombined is set once a change has found an equal record, or was a retraction.
	hasCombined bool
}

type rowSlot struct {
	RowCount
	offset     int
	size, hash uint32
}

// Len returns the number of records.
func (r *RowCounts) Len() int { return r.len + len(r.unindexed) }

// Bytes returns the approximate memory that the records need.
func (r *RowCounts) Bytes() int {
	const entryBytes = 96 // three slots
	return len(r.records) + r.Len()*entryBytes
}

// All returns the records and their counts. A record is valid until r changes. In the rows of a tap, it may occur several times.
func (r *RowCounts) All() iter.Seq2[[]byte, RowCount] {
	return func(yield func([]byte, RowCount) bool) {
		for i := range r.slots {
			if s := &r.slots[i]; s.N != 0 && !yield(r.record(s), s.RowCount) {
				return
			}
		}
		for i := range r.unindexed {
			if s := &r.unindexed[i]; !yield(r.record(s), s.RowCount) {
				return
			}
		}
	}
}

func (r *RowCounts) record(s *rowSlot) []byte { return r.records[s.offset:][:s.size:s.size] }

// Add adds c to the count of a record.
func (r *RowCounts) Add(record []byte, c RowCount) {
	text := peek.String(record)
	r.add(record, uint32(hashRecord(&text)), c)
}

// minUnindexedLen is the number of distinct new rows from which further ones are presumed to be new too.
const minUnindexedLen = 4096

// observe is like add, but only appends the record while the table seems to have nothing but inserts. A large hash table
// would cost a cache miss for each.
func (r *RowCounts) observe(record []byte, hash uint32, c RowCount) {
	r.hasCombined = r.hasCombined || c.N < 0
	if r.hasCombined || r.len < minUnindexedLen {
		r.add(record, hash, c)
		return
	}
	if len(r.unindexed) == cap(r.unindexed) { // append would grow a large slice by a quarter at a time
		r.unindexed = slices.Grow(r.unindexed, r.Len())
		r.records = slices.Grow(r.records, len(r.records))
	}
	r.unindexed = append(r.unindexed, rowSlot{c, r.store(record), uint32(len(record)), hash})
}

// indexAll moves the unindexed records to slots.
func (r *RowCounts) indexAll() {
	appended := *r
	r.unindexed = nil
	r.discardRemovedRecords() // keeps only the records of the slots
	for i := range appended.unindexed {
		s := &appended.unindexed[i]
		r.add(appended.record(s), s.hash, s.RowCount)
	}
}

func (r *RowCounts) add(record []byte, hash uint32, c RowCount) {
	if len(r.unindexed) > 0 {
		r.indexAll()
	}
	if 2*r.len >= len(r.slots) {
		r.doubleSlots()
	}
	if 2*r.garbage > len(r.records)+len(r.slots) {
		r.discardRemovedRecords()
	}
	mask := uint32(len(r.slots) - 1)
	for i := hash & mask; c.N != 0; i = (i + 1) & mask {
		switch s := &r.slots[i]; {
		case s.N == 0:
			*s, r.len = rowSlot{c, r.store(record), uint32(len(record)), hash}, r.len+1
			return
		case s.hash == hash && string(r.record(s)) == string(record):
			r.hasCombined = true
			if s.N, s.At = s.N+c.N, max(s.At, c.At); s.N == 0 {
				r.remove(i)
			}
			return
		}
	}
}

// count returns the count of a record, or 0.
func (r *RowCounts) count(record []byte, hash uint32) int64 {
	if r.len == 0 {
		return 0
	}
	mask := uint32(len(r.slots) - 1)
	for i := hash & mask; r.slots[i].N != 0; i = (i + 1) & mask {
		if s := &r.slots[i]; s.hash == hash && string(r.record(s)) == string(record) {
			return s.N
		}
	}
	return 0
}

// store copies a record into r.records, and returns its offset.
func (r *RowCounts) store(record []byte) (offset int) {
	if len(record) > r.freedSize {
		r.records = append(r.records, record...)
		return len(r.records) - len(record)
	}
	r.garbage, r.freedSize = r.garbage-copy(r.records[r.freedOffset:], record), 0
	return r.freedOffset
}

// rowBatchLen is the number of changes whose cache misses can overlap.
const rowBatchLen = 32

// A rowBatch holds changes to RowCounts. Applying them together lets the CPU overlap their cache misses.
type rowBatch struct {
	changes  []rowSlot // the offsets refer to records
	records  []byte
	checksum int // see prefetcher
}

// add appends a change, and applies the batch to r if it is full.
func (b *rowBatch) add(r *RowCounts, record []byte, hash uint64, c RowCount) {
	b.changes = append(b.changes, rowSlot{c, len(b.records), uint32(len(record)), uint32(hash)})
	if b.records = append(b.records, record...); len(b.changes) == rowBatchLen {
		b.applyTo(r)
	}
}

func (b *rowBatch) applyTo(r *RowCounts) {
	if mask := uint32(len(r.slots) - 1); r.len > 0 && len(r.unindexed) == 0 {
		for _, c := range b.changes {
			b.checksum += r.slots[c.hash&mask].offset
		}
		for _, c := range b.changes {
			if s := &r.slots[c.hash&mask]; s.N != 0 && s.size > 0 {
				b.checksum += int(r.records[s.offset])
			}
		}
	}
	for _, c := range b.changes {
		r.observe(b.records[c.offset:][:c.size], c.hash, c.RowCount)
	}
	b.changes, b.records = b.changes[:0], b.records[:0]
}

// remove frees slot i by backward-shift deletion, which keeps probe sequences intact.
func (r *RowCounts) remove(i uint32) {
	r.freedOffset, r.freedSize = r.slots[i].offset, int(r.slots[i].size)
	r.len, r.garbage = r.len-1, r.garbage+r.freedSize
	mask := uint32(len(r.slots) - 1)
	for next := (i + 1) & mask; r.slots[next].N != 0; next = (next + 1) & mask {
		if (next-r.slots[next].hash)&mask >= (next-i)&mask {
			r.slots[i], i = r.slots[next], next
		}
	}
	r.slots[i].N = 0
}

func (r *RowCounts) doubleSlots() {
	old := r.slots
	r.slots = make([]rowSlot, max(4, 2*len(old)))
	mask := uint32(len(r.slots) - 1)
	for _, s := range old {
		if s.N == 0 {
			continue
		}
		i := s.hash & mask
		for r.slots[i].N != 0 {
			i = (i + 1) & mask
		}
		r.slots[i] = s
	}

	// Append would grow a large slice by a quarter at a time.
	r.records = slices.Grow(r.records, len(r.records)-r.garbage)
}

func (r *RowCounts) discardRemovedRecords() {
	kept := make([]byte, 0, 2*(len(r.records)-r.garbage)+len(r.slots))
	for i := range r.slots {
		if s := &r.slots[i]; s.N != 0 {
			s.offset, kept = len(kept), append(kept, r.record(s)...)
		}
	}
	r.records, r.garbage, r.freedOffset, r.freedSize = kept, 0, 0, 0
}
