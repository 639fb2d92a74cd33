package sqlio

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// A column describes a column of a sink's table, as the server's catalog has it.
type column struct {
	name string
	// category is a typcategory of PostgreSQL. Other databases have only textCategory.
	category string
	// sqlType is the type in PostgreSQL, without a domain, length or scale. The assignment to the column applies those.
	sqlType string
	// roundingType is the type that rounds a value as the column does, or "". A database does not round a value that it compares.
	roundingType string
	// isRequired is set for a NOT NULL column without a default in SQLite, whose errors have no field for the column.
	isGenerated, isRequired bool
}

const (
	textCategory = "S"
	timeCategory = "D"
)

// readColumns returns the current columns of a table. In a transaction, no migration can change them afterwards.
func (d dialect) readColumns(ctx context.Context, q executor, table string) ([]column, error) {
	// The query locks the table. It names no column, because PostgreSQL rejects a prepared statement whose result has changed.
	_, err := queryTexts(ctx, q, "SELECT 1 FROM "+d.quoteTable(table)+" WHERE 1 = 0")
	var rows [][]string
	switch {
	case err != nil:
	case d == postgres:
		rows, err = queryTexts(ctx, q, `WITH RECURSIVE types (number, name, generated, id, modifier) AS (
				SELECT attnum, attname, attgenerated, atttypid, atttypmod FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped
				UNION ALL SELECT number, name, generated, typbasetype, typtypmod FROM types JOIN pg_type t ON t.oid = id WHERE typtype = 'd')
			SELECT name, typcategory::text, format_type(id, -1), CASE WHEN typcategory IN ('N', 'D', 'T') THEN format_type(id, modifier) END, generated::text, ''
			FROM types JOIN pg_type t ON t.oid = id WHERE typtype <> 'd' ORDER BY number`, d.quoteTable(table))
	case d == mysql:
		rows, err = queryTexts(ctx, q, "SHOW COLUMNS FROM "+d.quoteTable(table))
	default:
		schema, name := splitTableName(table)
		rows, err = queryTexts(ctx, q, `SELECT name, CASE WHEN type = '' OR type LIKE '%char%' OR type LIKE '%text%' OR type LIKE '%clob%' THEN 'S' END, '', '',
			NULLIF(hidden, 0), NULLIF("notnull" AND dflt_value IS NULL AND hidden = 0 AND NOT (pk AND type LIKE 'integer'), 0) FROM pragma_table_xinfo(?, ?)`, name, schema)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the columns: %w", err)
	}

	return lists.Map(rows, func(r []string) column {
		if d == mysql {
			return mysqlColumn(r[0], r[1], r[5])
		}
		return column{name: r[0], category: r[1], sqlType: r[2], roundingType: r[3], isGenerated: r[4] != "", isRequired: r[5] != ""}
	}), nil
}

// mysqlType matches the name and the last number of a type such as decimal(10,2).
var mysqlType = regexp.MustCompile(`^(\w*)(?:\((?:\d+,)?(\d+)\))?`)

func mysqlColumn(name, sqlType, extra string) column {
	c := column{name: name, isGenerated: strings.Contains(extra, " GENERATED")} // not DEFAULT_GENERATED
	parts := mysqlType.FindStringSubmatch(sqlType)
	scale := cmp.Or(parts[2], "0")
	switch parts[1] {
	case "decimal":
		c.roundingType = "DECIMAL(65, " + scale + ")"
	case "datetime", "timestamp":
		c.roundingType = "DATETIME(" + scale + ")"
	case "time":
		c.roundingType = "TIME(" + scale + ")"
	case "date", "float":
		c.roundingType = parts[1]
	case "char", "varchar":
		c.category = textCategory
	}
	return c
}
