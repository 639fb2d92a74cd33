// Package changelog defines the format of a key group's changelog in a partition. It is independent of the
// changelog's contents and of Kafka clients.
//
// A key group's state is a set of named values. Each committed transaction writes a changelog entry that sets or
// appends to values. Transactions are numbered from 1. An occasional snapshot holds all values as of one transaction. A
// snapshot is written as several records, interleaved with later entries. Once the whole snapshot is committed, all
// records that precede it may be deleted. A snapshot may instead be kept in an object store ([SnapshotRef]). The
// changelog then has two records for it: an empty one, and one with the location.
//
// A record holds at most [MaxRecordBytes] of an entry or snapshot. Its key contains the format, kind, transaction number,
// record index and record count.
//
// Invariant: a [Reader] yields the values as of the last transaction, or an error. It detects missing and duplicated
// transactions.
package changelog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
)

// The format is the first byte of each record key. Format 2 added the references to snapshots in an object store.
const oldestFormat, newestFormat = 1, 2

// MaxRecordBytes is the maximum record size, well below the brokers' default limit of one megabyte.
const MaxRecordBytes = 512 << 10

// Values are a key group's saved values, by name. An empty value is equivalent to none. Each value stays in the chunks in
// which it was appended, because concatenating a gigabyte would take seconds.
type Values map[string][][]byte

// An Entry is an encoded list of changes to values.
type Entry []byte

const (
	opSet byte = iota
	opAppend
)

// Set replaces a value, which may be given in chunks.
func (e *Entry) Set(name string, value ...[]byte) { e.add(opSet, name, value) }

// Append records that the given chunks were appended to the named state value.
func (e *Entry) Append(name string, chunks ...[]byte) {
	if totalBytes(chunks) > 0 {
		e.add(opAppend, name, chunks)
	}
}

func (e *Entry) add(op byte, name string, value [][]byte) {
	*e = AppendLengthPrefixed(AppendLengthPrefixed(append(*e, op), []byte(name)), value...)
}

func totalBytes(chunks [][]byte) (n int) {
	for _, p := range chunks {
		n += len(p)
	}
	return n
}

// AppendLengthPrefixed appends v with a length prefix. The value may be given in chunks.
func AppendLengthPrefixed(b []byte, v ...[]byte) []byte {
	n := totalBytes(v)
	if b = binary.AppendUvarint(b, uint64(n)); n <= MaxRecordBytes {
		b = slices.Grow(b, n+n/16) // with room for the small values that usually follow
		for _, chunk := range v {
			b = append(b, chunk...)
		}
		return b
	}
	// Copy in chunks. A single copy cannot be preempted, so a long copy would stall all goroutines when the garbage
	// collector stops the world.
	large := make([]byte, 0, len(b)+n+MaxRecordBytes)
	for _, from := range append([][]byte{b}, v...) {
		for chunk := range slices.Chunk(from, MaxRecordBytes) {
			large = append(large, chunk...)
			runtime.Gosched()
		}
	}
	return large
}

// DecodeLengthPrefixed decodes a value written by AppendLengthPrefixed. It reports false if b is truncated.
func DecodeLengthPrefixed(b []byte) (v, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return slices.Clip(b[n : n+int(size)]), b[n+int(size):], true
}

// IsTaskStateLog reports whether the named value is the state log of a task, which a local store keeps as a key-value table.
func IsTaskStateLog(name string) bool { return strings.HasPrefix(name, "state ") }

// VisitChanges calls visit for each change in e. If complete is false, e may end with an incomplete change, which
// VisitChanges returns.
func (e Entry) VisitChanges(complete bool, visit func(name string, value []byte, appends bool) error) (rest Entry, err error) {
	for len(e) > 0 {
		name, rest, ok := DecodeLengthPrefixed(e[1:])
		value, rest, valueOK := DecodeLengthPrefixed(rest)
		if e[0] > opAppend || complete && !(ok && valueOK) {
			return e, fmt.Errorf("%w: a changelog entry cannot be decoded", ErrCorrupt)
		} else if !ok || !valueOK {
			break
		}
		if err := visit(string(name), value, e[0] == opAppend); err != nil {
			return e, err
		}
		e = rest
	}
	return e, nil
}

// apply applies the changes in e. The values may alias e.
func (v Values) apply(e Entry) error {
	_, err := e.VisitChanges(true, func(name string, value []byte, appends bool) error {
		switch {
		case appends:
			v[name] = append(v[name], value)
		case len(value) == 0:
			delete(v, name)
		default:
			v[name] = [][]byte{value}
		}
		return nil
	})
	return err
}

// Errors of a Reader.
var (
	ErrCorrupt     = errors.New("the changelog is corrupt")
	ErrNewerFormat = errors.New("a newer version of Millrace has written the changelog")
)

// MissingTransactionError returns the error for a changelog that lacks a transaction.
func MissingTransactionError(step uint64) error {
	return fmt.Errorf("%w: transaction %d is missing, so records were deleted", ErrCorrupt, step)
}

// DuplicateTransactionError returns the error for a changelog that repeats a transaction.
func DuplicateTransactionError(step uint64) error {
	return fmt.Errorf("%w: the log contains transaction %d twice, so two workers have processed the key group at once", ErrCorrupt, step)
}

// A Record is the key and value of a Kafka record.
type Record struct{ Key, Value []byte }

// Kinds of records.
const (
	kindTransaction byte = iota
	kindSnapshot
	kindSnapshotRef
)

// TransactionRecords returns the Kafka records for the changelog entry of a transaction.
func TransactionRecords(step uint64, e Entry) []Record {
	return splitIntoRecords(kindTransaction, step, e)
}

// SnapshotRecords returns the records of a snapshot. Applying e to an empty state must yield all values. The snapshot's
// first record must directly follow the records of the given transaction.
func SnapshotRecords(step uint64, e Entry) []Record { return splitIntoRecords(kindSnapshot, step, e) }

// SnapshotRecord returns one record of a snapshot that is written incrementally. Any record may be short or empty.
func SnapshotRecord(step uint64, part, numParts int, value []byte) Record {
	return Record{recordKey{kindSnapshot, step, uint64(part), uint64(numParts)}.encode(), value}
}

func splitIntoRecords(kind byte, step uint64, e Entry) []Record {
	list := make([]Record, max(1, (len(e)+MaxRecordBytes-1)/MaxRecordBytes))
	for i := range list {
		list[i] = Record{recordKey{kind, step, uint64(i), uint64(len(list))}.encode(), e[i*MaxRecordBytes : min(len(e), (i+1)*MaxRecordBytes)]}
	}
	return list
}
