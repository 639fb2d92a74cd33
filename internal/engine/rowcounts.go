package engine

import (
	"iter"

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
	text    string // a field, so that hashing a record does not allocate
}

type rowSlot struct {
	RowCount
	offset     int
	size, hash uint32
}

// Len returns the number of records.
func (r *RowCounts) Len() int { return r.len }

// Bytes returns the approximate memory that the records need.
func (r *RowCounts) Bytes() int {
	const entryBytes = 96 // three slots
	return len(r.records) + r.len*entryBytes
}

// All returns the records and their counts. A record is valid until r changes.
func (r *RowCounts) All() iter.Seq2[[]byte, RowCount] {
	return func(yield func([]byte, RowCount) bool) {
		for i := range r.slots {
			if s := &r.slots[i]; s.N != 0 && !yield(r.record(s), s.RowCount) {
				return
			}
		}
	}
}

func (r *RowCounts) record(s *rowSlot) []byte { return r.records[s.offset:][:s.size:s.size] }

// Add adds c to the count of a record, and returns the record's hash.
func (r *RowCounts) Add(record []byte, c RowCount) (hash uint64) {
	if 2*r.len >= len(r.slots) || 2*r.garbage > len(r.records)+len(r.slots) {
		r.rebuild()
	}
	r.text = peek.String(record)
	hash = hashRecord(&r.text)
	mask := uint32(len(r.slots) - 1)
	for i := uint32(hash) & mask; c.N != 0; i = (i + 1) & mask {
		switch s := &r.slots[i]; {
		case s.N == 0:
			*s = rowSlot{c, len(r.records), uint32(len(record)), uint32(hash)}
			r.records, r.len = append(r.records, record...), r.len+1
			return hash
		case s.hash == uint32(hash) && string(r.record(s)) == r.text:
			if s.N, s.At = s.N+c.N, max(s.At, c.At); s.N == 0 {
				r.remove(i)
			}
			return hash
		}
	}
	return hash
}

// remove frees slot i by backward-shift deletion, which keeps probe sequences intact.
func (r *RowCounts) remove(i uint32) {
	r.len, r.garbage = r.len-1, r.garbage+int(r.slots[i].size)
	mask := uint32(len(r.slots) - 1)
	for next := (i + 1) & mask; r.slots[next].N != 0; next = (next + 1) & mask {
		if (next-r.slots[next].hash)&mask >= (next-i)&mask {
			r.slots[i], i = r.slots[next], next
		}
	}
	r.slots[i].N = 0
}

// rebuild discards the removed records, and doubles the slots if half of them are in use.
func (r *RowCounts) rebuild() {
	if 2*r.len >= len(r.slots) {
		old := r.slots
		r.slots = make([]rowSlot, max(4, 2*len(old)))
		mask := uint32(len(r.slots) - 1)
		for _, s := range old {
			i := s.hash & mask
			for s.N != 0 && r.slots[i].N != 0 {
				i = (i + 1) & mask
			}
			if s.N != 0 {
				r.slots[i] = s
			}
		}
	}
	kept := make([]byte, 0, 2*(len(r.records)-r.garbage)+len(r.slots))
	for i := range r.slots {
		if s := &r.slots[i]; s.N != 0 {
			s.offset, kept = len(kept), append(kept, r.record(s)...)
		}
	}
	r.records, r.garbage = kept, 0
}
