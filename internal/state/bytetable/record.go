package bytetable

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/model"
)

// A Record is a key with its value.
type Record struct {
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

// A record in a chunk has the following fields, then a varint for each due time, the key and the value.
const (
	flagsOffset    = 0
	contentsOffset = 1 // a bit for each kind of due time, and removedBit
	sizeOffset     = 2 // of the whole record
	hashOffset     = 4
	keySizeOffset  = 12 // a uvarint

	removedBit = 1 << 7
)

func isRemoved(b []byte) bool { return b[contentsOffset]&removedBit != 0 }
func sizeOf(b []byte) int     { return int(binary.LittleEndian.Uint16(b[sizeOffset:])) }
func hashOf(b []byte) uint64  { return binary.LittleEndian.Uint64(b[hashOffset:]) }

func (t *Table) appendHeader(dst []byte, r *Record) []byte {
	dst = append(dst, r.Flags, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint64(dst, r.Hash)
	dst = binary.AppendUvarint(dst, uint64(len(r.Key)))
	for kind, due := range r.Due {
		if due == Never {
			continue
		}
		if !t.hasBaseTime {
			t.baseTime = due
			t.hasBaseTime = true
		}
		dst[contentsOffset] |= 1 << kind
		dst = binary.AppendVarint(dst, int64(due-t.baseTime)) // an overflow is harmless, because decoding reverses it
	}
	binary.LittleEndian.PutUint16(dst[sizeOffset:], uint16(len(dst)+len(r.Key)+len(r.Value)))
	return dst
}

func parse(b []byte, baseTime model.Timestamp, r *Record) {
	keySize, n := binary.Uvarint(b[keySizeOffset:])
	rest := b[keySizeOffset+n : sizeOf(b)]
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
	r.Key = rest[:keySize:keySize]
	r.Value = rest[keySize:len(rest):len(rest)]
}

func keyOf(b []byte) []byte {
	var r Record
	parse(b, 0, &r)
	return r.Key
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
