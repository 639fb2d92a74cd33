package kafkatable

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// metadataKinds has the kinds that a column may have for each property of a record. Errors recommend the first.
var metadataKinds = map[string][]value.Kind{
	"topic":     {value.Text},
	"partition": {value.Int, value.BigInt},
	"offset":    {value.BigInt},
	"timestamp": {value.TimestampTZ},
	"headers":   {value.JSON, value.Struct},
	"key":       {value.Text, value.JSON, value.Struct, value.Int, value.BigInt},
}

func hasMetadata(t *script.Table, name string) bool {
	return slices.ContainsFunc(t.Metadata, func(m script.MetadataColumn) bool { return m.Name == name })
}

var instant = logical.Time{Kind: value.TimestampTZ, Unit: time.Microsecond}

// setMetadata sets the members of the METADATA columns. They are valid until the next record.
func (d *decoder) setMetadata(members []string, r *record) (err error) {
	b := r.scratch[:0]
	for _, m := range d.table.Metadata {
		start := len(b)
		column := d.table.Columns[m.Column]
		switch {
		case m.Name == "topic":
			b = value.AppendQuoted(b, r.Topic)
		case m.Name == "partition":
			b = strconv.AppendInt(b, int64(r.Partition), 10)
		case m.Name == "offset":
			b = strconv.AppendInt(b, r.Offset, 10)
		case m.Name == "headers":
			b = appendHeaders(b, r.Headers)
		case m.Name == "timestamp" && r.timestamp != model.NoTimestamp:
			b = instant.Append(b, int64(r.timestamp))
		case m.Name == "timestamp", r.Key == nil:
			b = append(b, "null"...)
		case column.Type.Subtype == value.Bytea && !r.keyHasSchema:
			b = logical.AppendBytes(b, r.Key)
		case column.Type.Kind.IsInteger() && !r.keyHasSchema && r.resolvedKey != nil:
			b = append(b, r.resolvedKey...)
		case r.keyHasSchema || column.Type.Kind.IsJSON():
			if !json.Valid(r.Key) || !utf8.Valid(r.Key) {
				return fmt.Errorf("the record's key %.80q is not JSON; declare column %s as text", r.Key, column.Name)
			}
			b = append(b, strings.TrimSpace(value.View(r.Key))...)
		default:
			b = appendText(b, r.Key)
		}
		members[m.Column], err = service.MatchFields(column.Type, value.View(b[start:]))
		if err != nil {
			return fmt.Errorf("column %s: %w", column.Name, err)
		}
	}
	r.scratch = b
	return nil
}

func isBinary(data []byte) bool { return !utf8.Valid(data) || slices.Contains(data, 0) }

// appendText appends bytes as a JSON string. Binary data has the text of a bytea.
func appendText(b, data []byte) []byte {
	if isBinary(data) {
		return logical.AppendBytes(b, data)
	}
	return value.AppendQuoted(b, value.View(data))
}

// bytesOf is the inverse of appendText, so that a copied key or header keeps its bytes. The result is not nil.
func bytesOf(text string) []byte {
	if digits, ok := strings.CutPrefix(text, `\x`); ok {
		if data, err := hex.DecodeString(digits); err == nil && isBinary(data) {
			return data
		}
	}
	return append([]byte{}, text...)
}

func appendHeaders(b []byte, headers []kafkaio.Header) []byte {
	b = append(b, '{')
	for _, h := range headers {
		b = append(value.AppendQuoted(logical.Separate(b), h.Key), ':')
		if h.Value == nil {
			b = append(b, "null"...)
		} else {
			b = appendText(b, h.Value)
		}
	}
	return append(b, '}')
}

// writtenMetadata returns the METADATA columns that INSERT INTO writes.
func writtenMetadata(t *script.Table) (written []script.MetadataColumn, err error) {
	for _, m := range t.Metadata {
		name := t.Columns[m.Column].Name
		switch {
		case slices.Contains(t.Key, m.Column):
			return nil, fmt.Errorf("INSERT INTO cannot write the METADATA column %s as part of the PRIMARY KEY; remove METADATA", name)
		case m.Virtual:
		case m.Name == "topic" || m.Name == "partition" || m.Name == "offset":
			return nil, fmt.Errorf("metadata %s can only be read; add VIRTUAL to column %s", m.Name, name)
		case m.Name == "key" && t.Key != nil:
			return nil, fmt.Errorf("the PRIMARY KEY of %s is written as the record's key; add VIRTUAL to column %s", t.Name, name)
		case slices.ContainsFunc(written, func(o script.MetadataColumn) bool { return o.Name == m.Name }):
			return nil, fmt.Errorf("two columns write the metadata %s; add VIRTUAL to column %s", m.Name, name)
		default:
			written = append(written, m)
		}
	}
	return written, nil
}

// setProperties copies the METADATA columns of a row to its record. NULL keeps the default.
func (w *writer) setProperties(r *kafkaio.Record, row value.Row) {
	for _, m := range w.metadata {
		column := w.table.Columns[m.Column]
		v := row.Get(m.Column)
		switch {
		case v.Null:
		case m.Name == "key" && column.Type.Subtype == value.Bytea:
			r.Key = append([]byte{}, v.Bytes()...)
		case m.Name == "key":
			r.Key = bytesOf(value.Format(column.Type, v, time.UTC))
		case m.Name == "headers":
			r.Headers = headersOf(column.Name, string(value.AppendJSON(nil, column.Type, v, w.table.Zone)))
		case v.N < 0:
			value.Fail("column %s is before 1970, which is not a valid Kafka timestamp; use greatest, or write NULL", column.Name)
		default:
			r.Offset = v.N/1000 + 1
		}
	}
}

// timestampOf returns the timestamp that setProperties has stored. A record has no field for one, so its offset, which a
// sink ignores, holds the milliseconds plus one.
func timestampOf(r *kafkaio.Record) time.Time {
	if r.Offset == 0 {
		return time.Time{}
	}
	return time.UnixMilli(r.Offset - 1)
}

func headersOf(column, object string) (headers []kafkaio.Header) {
	if object[0] != '{' {
		value.Fail("column %s has %.40s, but headers must be a JSON object; use jsonb_build_object", column, object)
	}
	for key, member := range value.Members(object) {
		h := kafkaio.Header{Key: key}
		if member != "null" {
			h.Value = bytesOf(logical.Text(member))
		}
		headers = append(headers, h)
	}
	return headers
}
