package backend

import (
	"cmp"
	"reflect"
	"time"
)

// EntrySize describes the memory of a table's entries.
type EntrySize struct {
	// Memory and Encoded are the typical sizes of the operator's own fields.
	Memory, Encoded int
	// DecodedFactor, if not 0, replaces decodedSizeFactor.
	DecodedFactor int64
	// IsUntimed is set if few entries are in a timer queue.
	IsUntimed bool
}

// SetEntrySize corrects the size with which an empty table was opened.
func (t *Table) SetEntrySize(size EntrySize) {
	if t.spill != nil {
		t.spill.entrySize = size
	}
}

// SetEncodedSize replaces the estimated size of an entry's value, for an operator that knows it without encoding.
func (t *Table) SetEncodedSize(i Entry, size int) {
	if t.spill != nil {
		t.spill.recordEncodedSize(i, size)
	}
}

// SizeOfPackedRow returns the memory of an entry that is one element of an array.
func SizeOfPackedRow(row reflect.Type) EntrySize {
	const keyContentsAndPadding = 32
	size := EntrySize{Memory: int(row.Size()) + keyContentsAndPadding, IsUntimed: true}
	if pointsOnlyToBytes(row) {
		size.DecodedFactor = 1
	}
	return size
}

// pointsOnlyToBytes reports whether the memory that a value refers to is no larger than its encoding.
func pointsOnlyToBytes(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Interface:
		return t == reflect.TypeFor[*time.Location]() // it is shared
	case reflect.Slice:
		return t.Elem().Kind() == reflect.Uint8
	case reflect.Array:
		return pointsOnlyToBytes(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if !pointsOnlyToBytes(t.Field(i).Type) {
				return false
			}
		}
	}
	return true
}

// entryBytes estimates the in-memory size of an entry, excluding user values.
func (p *spillableTable) entryBytes() int64 {
	size := p.keySize + p.entrySize.Memory + entryOverheadBytes
	if !p.entrySize.IsUntimed {
		size += timerQueueEntryBytes
	}
	return gcOverheadFactor * int64(size)
}

// valueBytes estimates the memory for user values with the given encoded size. A checkpoint may have to buffer all of them,
// which the default factor covers.
func (p *spillableTable) valueBytes(encoded int64) int64 {
	bytes := gcOverheadFactor * cmp.Or(p.entrySize.DecodedFactor, decodedSizeFactor) * encoded
	if p.entrySize.DecodedFactor != 0 {
		bytes += encoded
	}
	return bytes
}
