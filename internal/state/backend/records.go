package backend

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/state/bytetable"
	"github.com/millrace/millrace/model"
)

// A recordTable holds compressed entries: keys and values in their stored encoding, with abbreviated timestamps. They
// take a fraction of the memory of decoded entries, and are reloaded without a system call.
type recordTable struct {
	bytetable.Table
	value []byte // scratch
}

// The flags of a record are the entry's entryEpoch, and the following. With neither of the first two, the dueTimeIndex lacks
// the entry.
const (
	entryEpochMask = byte(entrySavedBit) | 3
	// flagIndexedAsDue is set if the dueTimeIndex has the record's own due times.
	flagIndexedAsDue = 1 << 2
	// flagHasIndexedTimes is set if other times precede the value. They are those in the index, unless flagIndexedAsDue is set too.
	flagHasIndexedTimes = 1 << 3
	flagAbbreviated     = 1 << 4
)

const (
	// smallEntryBytes is the encoded size below which an entry is cheap to decode for each element.
	smallEntryBytes = 255
	// smallBudgetBytes is the memory budget below which few entries are compressed, so that small simulations also spill to disk.
	smallBudgetBytes = 32 << 10
	// recordPrefetchLen is the number of entries whose slots are prefetched together.
	recordPrefetchLen = 32
)

// compressedBudget returns the part of a memory budget that compressed entries may use.
func compressedBudget(budget int64) int64 {
	switch {
	case budget < 2*bytetable.MinBytes:
		return 0
	case budget < smallBudgetBytes:
		return max(bytetable.MinBytes, budget/4)
	}
	return min(budget-budget/8, bytetable.MaxBytes)
}

// add reports false if the entry is too large.
func (t *recordTable) add(hash uint64, key, value []byte, epoch entryEpoch, due, indexed DueTimes) bool {
	flags := byte(epoch)
	t.value = t.value[:0]
	switch indexed {
	case due:
		flags |= flagIndexedAsDue
	case NotDue:
	default:
		flags |= flagHasIndexedTimes
		for kind := range indexed {
			t.value = binary.AppendVarint(t.value, int64(indexed[kind]-due[kind]))
		}
	}
	if len(value) > t.MaxRecordBytes() {
		return false
	}
	if isWorthAbbreviating(value) {
		flags |= flagAbbreviated
		t.value = appendAbbreviated(t.value, value, due)
	} else {
		t.value = append(t.value, value...)
	}
	return t.Add(&bytetable.Record{Hash: hash, Key: key, Value: t.value, Due: due, Flags: flags})
}

// shortHashKeepsGroup reports whether the hash of a record would still determine its key group. If not, the entry must not
// be compressed. That affects a few keys in ten billion, and none if the number of groups is a power of two.
func (d *Store) shortHashKeepsGroup(hash uint64) bool {
	return KeyGroup(bytetable.ShortHash(hash), d.keyGroupCount) == KeyGroup(hash, d.keyGroupCount)
}

// A compressedRecord is valid until its table shrinks.
type compressedRecord struct {
	bytetable.Record
	at      bytetable.Position
	indexed DueTimes // the entry's times in the dueTimeIndex
}

func (t *recordTable) read(at bytetable.Position) compressedRecord {
	r := compressedRecord{Record: t.Read(at), at: at, indexed: NotDue}
	if r.Flags&flagHasIndexedTimes != 0 {
		for kind := range r.indexed {
			difference, n := binary.Varint(r.Value)
			r.indexed[kind] = r.Due[kind] + model.Timestamp(difference)
			r.Value = r.Value[n:]
		}
	}
	if r.Flags&flagIndexedAsDue != 0 {
		r.indexed = r.Due
	}
	return r
}

func (r *compressedRecord) epoch() entryEpoch { return entryEpoch(r.Flags & entryEpochMask) }

// appendValue appends the stored encoding of the value.
func (r *compressedRecord) appendValue(dst []byte) []byte {
	if r.Flags&flagAbbreviated == 0 {
		return append(dst, r.Value...)
	}
	return appendExpanded(dst, r.Value, r.Due)
}

// markWritten marks a record as clean and indexed.
func (t *recordTable) markWritten(r *compressedRecord) {
	r.Flags = r.Flags&^entryEpochMask | byte(entrySavedBit) | flagIndexedAsDue
	r.indexed = r.Due
	t.SetFlags(r.at, r.Flags)
}
