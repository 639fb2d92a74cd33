package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
)

// This file abridges the records of a sink that deletes by key. Such a record need not restore its row. It only has to show
// whether the row has changed, and to delete it:
//
//	record     key length, key, row
//	abridged   key length, key, key row, the hash of the record
//	wanted     the abridged record, row, row length
//
// A key row has the row's type, and lacks the parts that a deletion ignores. An upgrade collects wanted records, whose
// rows it may have to send. Encodings delimit themselves, so wanted records have the same order as abridged ones.

const (
	hashBytes      = 8
	rowLengthBytes = 4
)

// Abridge makes the tap keep abridged records. The function sets *to to the key row of *row, and may reuse the memory of *to.
func (t *Tap) Abridge(copyKeyRow func(to, row any)) { t.copyKeyRow = copyKeyRow }

// IsAbridged reports whether the tap keeps abridged records.
func (t *Tap) IsAbridged() bool { return t.copyKeyRow != nil }

// An Abridger abridges the records of a tap. One goroutine uses it at a time.
type Abridger struct {
	tap      *Tap
	keyRow   any
	abridged []byte
	checked  int // the number of key rows whose keys have been checked
}

// checkedKeyRows is the number of key rows whose keys an Abridger checks. A mistake in a sink affects nearly every row.
const checkedKeyRows = 64

var errOtherKey = errors.New("a key row of the sink has another key than its row, so an upgrade would delete the wrong rows; " +
	"copy the key from the second argument to the first in mirrorsink.WithKeyRows, or set IsKey for its fields in mirrorsink.WithFields")

// NewAbridger returns nil unless the tap keeps abridged records.
func (t *Tap) NewAbridger() *Abridger {
	if !t.KeepsRows || !t.IsAbridged() {
		return nil
	}
	return &Abridger{tap: t, keyRow: reflect.New(t.Coder.Type()).Interface()}
}

// Abridge takes the record of *row and its hash. The result is valid until the next call.
func (a *Abridger) Abridge(record []byte, row any, hash uint64) ([]byte, error) {
	key, encoded := SplitRecord(record)
	a.tap.copyKeyRow(a.keyRow, row)
	if a.checked < checkedKeyRows && a.tap.HasKey() {
		a.checked++
		if !bytes.Equal(a.tap.appendKey(nil, a.keyRow), key) {
			return nil, errOtherKey
		}
	}
	a.abridged = append(a.abridged[:0], record[:len(record)-len(encoded)]...)

	// This cannot fail, because the whole row has been encoded.
	a.abridged, _ = a.tap.Coder.Append(a.abridged, a.keyRow)

	a.abridged = binary.BigEndian.AppendUint64(a.abridged, hash)
	return a.abridged, nil
}

// wanted is like Abridge, and returns a wanted record.
func (a *Abridger) wanted(record []byte, row any, hash uint64) ([]byte, error) {
	abridged, err := a.Abridge(record, row, hash)
	if err != nil {
		return nil, err
	}
	_, encoded := SplitRecord(record)
	a.abridged = append(abridged, encoded...)
	a.abridged = binary.BigEndian.AppendUint32(a.abridged, uint32(len(encoded)))
	return a.abridged, nil
}

// HashOfAbridged returns the hash of the record from which an abridged one was made.
func HashOfAbridged(abridged []byte) uint64 {
	if len(abridged) < hashBytes {
		return 0
	}
	return binary.BigEndian.Uint64(abridged[len(abridged)-hashBytes:])
}

// SplitWanted returns the abridged record and the encoded row of a wanted record.
func SplitWanted(wanted []byte) (abridged, row []byte) {
	end := len(wanted) - rowLengthBytes
	start := end - int(binary.BigEndian.Uint32(wanted[end:]))
	return wanted[:start], wanted[start:end]
}
