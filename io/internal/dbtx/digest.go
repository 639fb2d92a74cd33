package dbtx

import (
	"database/sql"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"slices"
	"strconv"
	"time"
)

// A Digest is a checksum of a sequence of rows. It shows whether two snapshots agree on those rows. Checkpoints store it, so
// its computation must not change.
type Digest uint64

var crcTable = crc64.MakeTable(crc64.ECMA)

// A Digester extends a Digest with the rows of one query.
type Digester struct {
	Digest       Digest
	row          encodedRow
	destinations []any
}

// Add adds the current row.
func (d *Digester) Add(rows *sql.Rows) error {
	if d.destinations == nil {
		columns, err := rows.Columns()
		if err != nil {
			return err
		}
		d.destinations = slices.Repeat([]any{&d.row}, len(columns))
	}
	d.row = d.row[:0]
	err := rows.Scan(d.destinations...)
	d.Digest = Digest(crc64.Update(uint64(d.Digest), crcTable, d.row))
	return err
}

// DigestOf returns the digest of the result of a query, and closes it.
func DigestOf(rows *sql.Rows, err error) (Digest, error) {
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	var d Digester
	for rows.Next() {
		if err := d.Add(rows); err != nil {
			return 0, err
		}
	}
	return d.Digest, rows.Err()
}

// An encodedRow has the text and the length of each value. It uses texts because MySQL's driver returns other Go types for a
// query without parameters.
type encodedRow []byte

// Scan appends a value.
func (r *encodedRow) Scan(value any) error {
	b := *r
	switch v := value.(type) {
	case nil:
		*r = append(b, 0)
		return nil
	case string:
		b = append(b, v...)
	case []byte:
		b = append(b, v...)
	case int64:
		b = strconv.AppendInt(b, v, 10)
	case time.Time:
		b = v.UTC().AppendFormat(b, time.RFC3339Nano)
	default:
		b = fmt.Append(b, v)
	}
	*r = binary.AppendUvarint(b, uint64(len(b)-len(*r)+1))
	return nil
}
