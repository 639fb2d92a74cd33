package kafkatable

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file handles the keys of records that are not an object of exactly the primary key.

const (
	intBytes  = 4
	longBytes = 8
)

// binaryInteger decodes a key of Java's IntegerSerializer or LongSerializer, unless it is text.
func binaryInteger(key []byte) (n int64, ok bool) {
	if len(key) != intBytes && len(key) != longBytes {
		return 0, false
	}
	isControl := func(c byte) bool { return c < ' ' || c == 0x7f }
	if key[0] != 0 && utf8.Valid(key) && (!slices.ContainsFunc(key, isControl) || json.Valid(key)) {
		return 0, false
	}
	if len(key) == intBytes {
		return int64(int32(binary.BigEndian.Uint32(key))), true
	}
	return int64(binary.BigEndian.Uint64(key)), true
}

// hasIntegerKey reports whether a table reads the key of a record as one integer.
func (d *decoder) hasIntegerKey() bool {
	isInteger := func(column int) bool { return d.table.Columns[column].Type.Kind.IsInteger() }
	if len(d.keyColumns) > 0 {
		return len(d.keyColumns) == 1 && isInteger(d.keyColumns[0])
	}
	return slices.ContainsFunc(d.table.Metadata, func(m script.MetadataColumn) bool { return m.Name == "key" && isInteger(m.Column) })
}

func hasPlainKeys(t *script.Table) bool { return strings.EqualFold(t.Text("key_format", ""), "plain") }

// plainKeyEncoder returns the function that writes a key of one column as text. It writes an object instead if a reader
// would take the text for JSON, or for a missing key.
func plainKeyEncoder(column value.Field) func(value.Row) script.Record {
	asObject := script.Encoder([]value.Field{column}, time.UTC)
	return func(key value.Row) script.Record {
		text := logical.Text(value.View(value.AppendJSON(nil, column.Type, key.Get(0), time.UTC)))
		if text == "" || text[0] == '{' || text[0] == '"' || text[0] == 0 {
			return asObject(key)
		}
		return script.Record(text)
	}
}

// describeUpsert completes the element of a record that is not a Debezium event. If the record's key has more columns than
// the declared one, the records of several keys may hold one row.
func (d *decoder) describeUpsert(keyObject string, e *service.Element) error {
	if !d.keepsHolders {
		return d.checkKeyWidth(keyObject)
	}

	e.Event.Kind = keyholders.Update
	if e.Deleted {
		e.Event.Kind = keyholders.Tombstone
	}
	if countMembers(keyObject) <= len(d.keyColumns) {
		e.Event.IsUnique = true
		return nil
	}
	e.Event.HasKey = true
	e.Event.IsPartial = true
	for name, member := range value.Members(keyObject) {
		// A sum does not depend on the order of the members.
		e.Event.RecordKey += keyholders.Digest(keyholders.Digest(keyholders.Digest(0, name), member), name)
	}
	return nil
}

// checkKeyWidth returns an error if several record keys may share a row, and the table does not say whether they do. The
// first tombstone would be too late for that, because the remedy needs the holders of the earlier records.
func (d *decoder) checkKeyWidth(keyObject string) error {
	if !d.infersUniqueKeys || countMembers(keyObject) <= len(d.keyColumns) {
		return nil
	}
	isWholeKey := func(m script.MetadataColumn) bool { return m.Name == "key" && slices.Contains(d.table.Key, m.Column) }
	if slices.ContainsFunc(d.table.Metadata, isWholeKey) {
		return nil
	}
	return service.Unsettled("the record's key %.80s has more columns than the PRIMARY KEY, so a record could replace or delete the row of another key; "+
		"add those columns to the PRIMARY KEY, or set unique_record_keys = true if two record keys never share a PRIMARY KEY; "+
		"otherwise set unique_record_keys = false, and read the topic from its start", keyObject)
}
