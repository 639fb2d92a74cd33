package bytetable

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/model"
)

// A Record is a key with its value.
type Record struct {
	// Hash is stored only as its [ShortHash], which Read returns.
	Hash       uint64
	Key, Value []byte
	Due        DueTimes
	// Flags mean nothing to the table. Only they can change in place.
	Flags byte
}

// DueTimes has a time of each kind by which records can be found, or Never.
type DueTimes = [3]model.Timestamp

// Never is the time of a record that is not due.
const Never model.Timestamp = math.MaxInt64

// ShortHash returns the part of a hash that a table stores: its high 40 bits.
func ShortHash(hash uint64) uint64 { return hash &^ (1<<(8*hashOffset) - 1) }

// A record in a chunk has the following fields, then the key, a varint for each due time and the value.
const (
	flagsOffset    = 0
	contentsOffset = 1 // a bit for each kind of due time, removedBit, and the size of the key
	sizeOffset     = 2 // of the whole record
	hashOffset     = 3
	headerBytes    = 8

	// If either size is too large for its field, both fields are 0, and the sizes follow in two bytes each.
	longSizeOffset    = headerBytes
	longKeySizeOffset = headerBytes + 2
	longHeaderBytes   = headerBytes + 4

	removedBit       = 1 << 3
	keySizeShift     = 4
	maxShortKeyBytes = math.MaxUint8 >> keySizeShift
)

func isRemoved(b []byte) bool { return b[contentsOffset]&removedBit != 0 }
func hashOf(b []byte) uint64  { return ShortHash(binary.LittleEndian.Uint64(b)) }

func sizeOf(b []byte) int {
	if b[sizeOffset] != 0 {
		return int(b[sizeOffset])
	}
	return int(binary.LittleEndian.Uint16(b[longSizeOffset:]))
}

// keyBounds returns the offsets at which the key starts and ends.
func keyBounds(b []byte) (start, end int) {
	if b[sizeOffset] != 0 {
		return headerBytes, headerBytes + int(b[contentsOffset]>>keySizeShift)
	}
	return longHeaderBytes, longHeaderBytes + int(binary.LittleEndian.Uint16(b[longKeySizeOffset:]))
}

func keyOf(b []byte) []byte {
	start, end := keyBounds(b)
	return b[start:end:end]
}

// appendDueTimes appends the times that are not Never, and returns a bit for each of them.
func (t *Table) appendDueTimes(dst []byte, times DueTimes) (_ []byte, kinds byte) {
	for kind, due := range times {
		if due == Never {
			continue
		}
		if !t.hasBaseTime {
			t.baseTime = due
			t.hasBaseTime = true
		}
		kinds |= 1 << kind
		dst = binary.AppendVarint(dst, int64(due-t.baseTime)) // an overflow is harmless, because decoding reverses it
	}
	return dst, kinds
}

// appendHeader appends the header of a record whose key, due times and value take bodyBytes.
func appendHeader(dst []byte, r *Record, dueKinds byte, bodyBytes int) []byte {
	fields := ShortHash(r.Hash) | uint64(r.Flags)<<(8*flagsOffset) | uint64(dueKinds)<<(8*contentsOffset)
	if size := headerBytes + bodyBytes; size <= math.MaxUint8 && len(r.Key) <= maxShortKeyBytes {
		fields |= uint64(len(r.Key)) << (8*contentsOffset + keySizeShift)
		fields |= uint64(size) << (8 * sizeOffset)
		return binary.LittleEndian.AppendUint64(dst, fields)
	}
	dst = binary.LittleEndian.AppendUint64(dst, fields)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(longHeaderBytes+bodyBytes))
	return binary.LittleEndian.AppendUint16(dst, uint16(len(r.Key)))
}

func parse(b []byte, baseTime model.Timestamp, r *Record) {
	keyStart, keyEnd := keyBounds(b)
	rest := b[keyEnd:sizeOf(b)]
	for kind := range r.Due {
		r.Due[kind] = Never
		if b[contentsOffset]&(1<<kind) != 0 {
			difference, n := binary.Varint(rest)
			r.Due[kind] = baseTime + model.Timestamp(difference)
			rest = rest[n:]
		}
	}
	r.Flags = b[flagsOffset]
	r.Hash = hashOf(b)
	r.Key = b[keyStart:keyEnd:keyEnd]
	r.Value = rest[:len(rest):len(rest)]
}

func (t *Table) dueTimesOf(b []byte) DueTimes {
	var r Record
	parse(b, t.baseTime, &r)
	return r.Due
}

// Read returns a record. Its key and value refer to the table's memory, so the caller must copy whatever it needs after
// the next Shrink or Clear.
func (t *Table) Read(at Position) (r Record) {
	parse(t.bytesFrom(at), t.baseTime, &r)
	return r
}

// Flags returns the flags of a record.
func (t *Table) Flags(at Position) byte { return t.bytesFrom(at)[flagsOffset] }

// SetFlags replaces the flags of a record.
func (t *Table) SetFlags(at Position, flags byte) { t.bytesFrom(at)[flagsOffset] = flags }
