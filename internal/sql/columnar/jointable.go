package columnar

import (
	"encoding/binary"
	"math/bits"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/flat"
)

// A joinTable has one partition of the build side. After it is loaded, only matched changes.
//
// The value of a key is its latest row, and the value of each row is the row before it. The first row of a key directly
// follows it in the arena, so the lookup of a unique key reads two cache lines:
//
//	[-> row 2] key a  [0] row 1  [-> row 3] key b  [0] row 3  [-> row 1] row 2
//
// For a join with a range, the value of a key is an index of sorted instead.
type joinTable struct {
	entries flat.Table
	sorted  []sortedRows
	// filter is a Bloom filter of the keys. It is much smaller than the index, and testing it takes no branch.
	filter []uint64

	// If the output has rows of the build side alone, each row starts with its number. That is its index in rows, which has
	// its entry, and in matched, which tasks set concurrently.
	isNumbered bool
	rows       []flat.Ref
	matched    []atomic.Bool
	// links, which has the same index, is set if lookups skip matched rows; see [unmatchedRows].
	links []atomic.Uint32
}

const (
	numberBytes       = 4
	keysPerFilterWord = 4
	// maxReservedKeys limits the unused index of a table whose rows have few keys.
	maxReservedKeys = 1 << 16
)

// filterBits returns the word of the filter for a hash, and the two bits of it that a key with that hash sets.
func (t *joinTable) filterBits(hash uint64) (word *uint64, mask uint64) {
	return &t.filter[hash>>12&uint64(len(t.filter)-1)], 1<<(hash&63) | 1<<(hash>>6&63)
}

// tableBytes estimates the memory of the table for rows with the given total size.
func (j *Join) tableBytes(bytes, records int64) int64 {
	const indexBytes, sortedRowBytes = 24, 40
	perRow := int64(2*flat.EntryBytes + indexBytes)
	if j.Range != nil {
		perRow += sortedRowBytes
	}
	return bytes + records*perRow
}

// needsRows is false for a plain IN or EXISTS, which only tests for a key, however many rows have it.
func (j *Join) needsRows() bool { return j.EmitsPairs || j.Residual != nil || j.Build.Alone != NoRows }

func (j *Join) newTable(rows *spill.Partition) *joinTable {
	t := &joinTable{isNumbered: j.Build.Alone != NoRows}
	bytes, records := rows.Size()
	reserved := min(bytes+records*2*flat.EntryBytes, maxTableBytes)

	needsRows := j.needsRows()
	if !needsRows {
		reserved = min(reserved, j.memory.WorkingBytes())
	}
	t.entries.Reserve(int(min(records, maxReservedKeys)), int(reserved))
	t.filter = make([]uint64, 1<<bits.Len64(uint64(records/keysPerFilterWord)))

	var numbered []byte
	for r := range rows.Records {
		data := r.Row()
		if t.isNumbered {
			numbered = binary.LittleEndian.AppendUint32(numbered[:0], uint32(len(t.rows)))
			numbered = append(numbered, data...)
			data = value.View(numbered)
		}
		hash := flat.Hash(r.Key())
		word, mask := t.filterBits(hash)
		*word |= mask
		key, _ := t.entries.Insert(r.Key(), hash, 0)
		checkSize(&t.entries)
		if !needsRows {
			continue
		}
		row := t.entries.Append(data, t.entries.Value(key))
		t.entries.SetValue(key, uint32(row))
		if t.isNumbered {
			t.rows = append(t.rows, row)
		}
	}

	t.matched = make([]atomic.Bool, len(t.rows))
	if j.Range != nil {
		t.sortRows(j.Range)
	}
	if t.isNumbered && !j.EmitsPairs && j.Residual != nil {
		t.linkRows()
	}
	return t
}

// next returns the first row of a key, or the row after another. It returns 0 after the last row.
func (t *joinTable) next(keyOrRow flat.Ref) flat.Ref { return flat.Ref(t.entries.Value(keyOrRow)) }

func (t *joinTable) row(ref flat.Ref) value.Row {
	row := value.Row(t.entries.Key(ref))
	if t.isNumbered {
		return row[numberBytes:]
	}
	return row
}

// isMatched returns the flag of a numbered row.
func (t *joinTable) isMatched(ref flat.Ref) *atomic.Bool { return &t.matched[t.number(ref)] }

func (t *joinTable) number(ref flat.Ref) uint32 {
	return binary.LittleEndian.Uint32([]byte(t.entries.Key(ref)[:numberBytes]))
}
