package sqlio

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file sends many rows to PostgreSQL as one array per column. Neither the driver nor the server then handles a parameter
// for each value, and the statement is short.
//
// Invariant: the table receives the same values as from parameters. Rows with any other type of value or column use those.

const (
	// minArrayRows is the number of rows that pays for the query of the column types.
	minArrayRows = 50
	maxArrayRows = 1000
	// maxArrayBytes keeps a statement far below the server's limit for a message.
	maxArrayBytes = 16 << 20
)

// arraySource returns a query with the buffered rows, or "" if they need parameters.
func (b *upsertBatch) arraySource(ctx context.Context) (query string, args []any, _ error) {
	if b.dialect != postgres || b.bufferedRows() < minArrayRows {
		return "", nil, nil
	}

	// The plan's types may predate a migration, and a cast to a former type could lose precision.
	rows, err := queryTexts(ctx, b.tx, "SELECT attname, format_type(atttypid, NULL) FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0", b.fromClause)
	if err != nil {
		return "", nil, err
	}
	types := map[string]string{}
	for _, r := range rows {
		types[postgres.quote(r[0])] = r[1]
	}

	var casts []string
	var array []byte
	for field, column := range b.quotedFieldColumns {
		sqlType := types[column]
		if !slices.Contains(arrayTypes, sqlType) {
			return "", nil, nil
		}
		array = append(array[:0], '{')
		for i := field; i < len(b.values); i += len(b.fields) {
			array = appendArrayElement(array, b.values[i], sqlType)
			if array == nil || len(array) > maxArrayBytes {
				return "", nil, nil
			}
			array = append(array, ',')
		}
		array[len(array)-1] = '}'
		args = append(args, string(array))

		// The cast has no length or scale, so the assignment to the column still rejects a long value.
		casts = append(casts, fmt.Sprintf("$%d::text::%s[]", len(args), sqlType))
	}
	return "SELECT * FROM unnest(" + strings.Join(casts, ", ") + ")", args, nil
}

var arrayTypes = []string{
	"smallint", "integer", "bigint", "numeric", "real", "double precision", "boolean", "text", "character varying", "uuid", "json", "jsonb",
	"date", "timestamp without time zone", "timestamp with time zone",
}

// appendArrayElement returns nil unless it is certain how a driver converts v to the type.
func appendArrayElement(dst []byte, v any, sqlType string) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "NULL"...)
	case string:
		return appendQuotedElement(dst, v)
	case int:
		return appendArrayElement(dst, int64(v), sqlType)
	case int64:
		if sqlType == "bigint" || sqlType == "integer" || sqlType == "smallint" || sqlType == "numeric" {
			return strconv.AppendInt(dst, v, 10)
		}
	case bool:
		if sqlType == "boolean" {
			return strconv.AppendBool(dst, v)
		}
	case float64:
		if sqlType == "double precision" {
			return strconv.AppendFloat(dst, v, 'g', -1, 64)
		}
	case time.Time: // drivers differ in how they round nanoseconds
		v = v.UTC()
		if year := v.Year(); sqlType == "timestamp with time zone" && v.Nanosecond()%1000 == 0 && year >= 1 && year <= 9999 {
			return v.AppendFormat(dst, time.RFC3339Nano)
		}
	}
	return nil
}

func appendQuotedElement(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(s) {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}
