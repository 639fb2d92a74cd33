package checkpoint

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/model"
)

// A LedgerRow is an entry of a ledger, which has the rows that a sink has received. See [Tap.Ledger].
type LedgerRow struct {
	// Record has the key and the encoded row. It is valid until the next entry is read.
	Record []byte
	Copies int64
	// At is the latest timestamp of the copies.
	At model.Timestamp
}

const ledgerIDBytes = 4

// ParseLedgerRow decodes a stored entry. Its key is the ledger's ID followed by a record, and its value has two varints.
func ParseLedgerRow(key, value []byte) (LedgerRow, error) {
	copies, size := binary.Varint(value)
	at, atSize := binary.Varint(value[max(size, 0):])
	if size <= 0 || atSize <= 0 || len(key) < 2*ledgerIDBytes {
		return LedgerRow{}, errors.New("the record of the rows that a sink has received is corrupt; restore an earlier checkpoint")
	}
	return LedgerRow{Record: key[ledgerIDBytes:], Copies: copies, At: model.Timestamp(at)}, nil
}

// ReadLedger calls visit for each row of a ledger, until it returns an error. Rows with the same key are adjacent.
func (s *Store) ReadLedger(id uint32, visit func(LedgerRow) error) (err error) {
	entries := s.Entries(binary.BigEndian.AppendUint32(nil, id), binary.BigEndian.AppendUint32(nil, id+1))
	defer func() { err = errors.Join(err, entries.Close()) }()
	for entries.Next() {
		row, err := ParseLedgerRow(entries.Key(), entries.Value())
		if err != nil {
			return err
		}
		if err := visit(row); err != nil {
			return err
		}
	}
	return nil
}
