package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/model"
)

// This file has the stored form of a ledger: the rows that a sink has received. See [Tap.Ledger].
//
// A ledger has a sorted part and a log. The number of copies of a row is the sum over both:
//
//	entry    key                                     value
//	sorted   the ledger's ID, a record               the copies and their timestamp, as two varints
//	log      the ledger's ID, logMark, a sequence    any number of: a record's length as a uvarint, the record, those varints

// A LedgerRow is a row of a ledger.
type LedgerRow struct {
	// Record has the key and the encoded row, which may be abridged; see [Tap.IsAbridged]. It is valid until the next entry is read.
	Record []byte
	Copies int64
	// At is the latest timestamp of the copies.
	At model.Timestamp
}

const ledgerIDBytes = 4

// logMark sorts after all records, because a record begins with the length of its key.
var logMark = []byte{0xff, 0xff, 0xff, 0xff}

// LedgerLogPrefix returns the prefix of the keys of a ledger's log, which is also the end of its sorted part.
func LedgerLogPrefix(id uint32) []byte {
	return append(binary.BigEndian.AppendUint32(nil, id), logMark...)
}

// AppendCount appends the value of the row's entry in the sorted part.
func (r LedgerRow) AppendCount(dst []byte) []byte {
	dst = binary.AppendVarint(dst, r.Copies)
	return binary.AppendVarint(dst, int64(r.At))
}

// AppendToLog appends the row to the value of an entry of the log.
func (r LedgerRow) AppendToLog(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Record)))
	dst = append(dst, r.Record...)
	return r.AppendCount(dst)
}

var errCorruptLedger = errors.New("the record of the rows that a sink has received is corrupt; restore an earlier checkpoint")

// ParseLedgerRow decodes an entry of the sorted part.
func ParseLedgerRow(key, value []byte) (LedgerRow, error) {
	row, _, err := parseCountedRecord(key[min(len(key), ledgerIDBytes):], value)
	return row, err
}

func parseCountedRecord(record, count []byte) (row LedgerRow, rest []byte, err error) {
	const keyLengthBytes = 4
	copies, size := binary.Varint(count)
	at, atSize := binary.Varint(count[max(size, 0):])
	if size <= 0 || atSize <= 0 || len(record) < keyLengthBytes {
		return LedgerRow{}, nil, errCorruptLedger
	}
	return LedgerRow{Record: record, Copies: copies, At: model.Timestamp(at)}, count[size+atSize:], nil
}

// VisitLedgerEntry calls visit for each row of an entry of either part, until it returns an error.
func VisitLedgerEntry(key, value []byte, visit func(LedgerRow) error) error {
	if !bytes.HasPrefix(key[min(len(key), ledgerIDBytes):], logMark) {
		row, err := ParseLedgerRow(key, value)
		if err != nil {
			return err
		}
		return visit(row)
	}

	for len(value) > 0 {
		length, size := binary.Uvarint(value)
		if size <= 0 || length > uint64(len(value)-size) {
			return errCorruptLedger
		}
		end := size + int(length)
		row, rest, err := parseCountedRecord(value[size:end:end], value[end:])
		if err != nil {
			return err
		}
		if err := visit(row); err != nil {
			return err
		}
		value = rest
	}
	return nil
}

// ReadLedger calls visit for each row of a ledger, until it returns an error. In the sorted part, which comes first, rows
// with the same key are adjacent.
func (s *Store) ReadLedger(id uint32, visit func(LedgerRow) error) (err error) {
	entries := s.Entries(binary.BigEndian.AppendUint32(nil, id), binary.BigEndian.AppendUint32(nil, id+1))
	defer func() { err = errors.Join(err, entries.Close()) }()
	for entries.Next() {
		if err := VisitLedgerEntry(entries.Key(), entries.Value(), visit); err != nil {
			return err
		}
	}
	return nil
}
