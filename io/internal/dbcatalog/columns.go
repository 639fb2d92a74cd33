package dbcatalog

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// A Column describes a column of a table.
type Column struct {
	Name string
	// Category is a typcategory of PostgreSQL. Other databases have only TextCategory.
	Category string
	// SQLType is the type in PostgreSQL, without a domain, length or scale. The assignment to the column applies those.
	SQLType string
	// RoundingType is the type that rounds a value as the column does, or "". A database does not round a value that it compares.
	RoundingType string
	IsGenerated  bool
	// IsRequired is set for a NOT NULL column without a default in SQLite, whose errors have no field for the column.
	IsRequired bool
	// parser is set if the user may not name the type, whose schema is private. It has the SQL before and after a text.
	parser [2]string
}

// Cast returns an expression of PostgreSQL that converts a value to sqlType, which is one of the column's types.
func (c Column) Cast(value, sqlType string) string {
	if c.parser[0] != "" {
		return c.parser[0] + value + c.parser[1]
	}
	return "CAST(" + value + " AS " + sqlType + ")"
}

// Some categories of columns.
const (
	TextCategory = "S"
	TimeCategory = "D"
)

// Columns returns the current columns of a table. In a transaction, no migration can change them afterwards.
func (d Dialect) Columns(ctx context.Context, q Executor, table string) ([]Column, error) {
	// The query locks the table. It names no column, because PostgreSQL rejects a prepared statement whose result has changed.
	_, err := QueryTexts(ctx, q, "SELECT 1 FROM "+d.QuoteTable(table)+" WHERE 1 = 0")
	var rows [][]string
	switch {
	case err != nil:
	case d == Postgres:
		rows, err = QueryTexts(ctx, q, `WITH RECURSIVE types (number, name, generated, id, modifier) AS (
				SELECT attnum, attname, attgenerated, atttypid, atttypmod FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped
				UNION ALL SELECT number, name, generated, typbasetype, typtypmod FROM types JOIN pg_type t ON t.oid = id WHERE typtype = 'd')
			SELECT name, typcategory::text, format_type(id, -1), CASE WHEN typcategory IN ('N', 'D', 'T') THEN format_type(id, modifier) END, generated::text, '',
				CASE WHEN NOT has_schema_privilege(typnamespace, 'USAGE') THEN (SELECT format('(jsonb_populate_record(NULL::%s, jsonb_build_object(%L, ', reltype::regtype, name)
					FROM pg_class WHERE oid = $1::text::regclass) END
			FROM types JOIN pg_type t ON t.oid = id WHERE typtype <> 'd' ORDER BY number`, d.QuoteTable(table))
	case d == MySQL:
		rows, err = QueryTexts(ctx, q, "SHOW COLUMNS FROM "+d.QuoteTable(table))
	default:
		schema, name := SplitTableName(table)
		rows, err = QueryTexts(ctx, q, `SELECT name, CASE WHEN type = '' OR type LIKE '%char%' OR type LIKE '%text%' OR type LIKE '%clob%' THEN 'S' END, '', '',
			NULLIF(hidden, 0), NULLIF("notnull" AND dflt_value IS NULL AND hidden = 0 AND NOT (pk AND type LIKE 'integer'), 0) FROM pragma_table_xinfo(?, ?)`, name, schema)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the columns: %w", err)
	}

	return lists.Map(rows, func(r []string) Column {
		if d == MySQL {
			return mysqlColumn(r[0], r[1], r[5])
		}
		c := Column{Name: r[0], Category: r[1], SQLType: r[2], RoundingType: r[3], IsGenerated: r[4] != "", IsRequired: r[5] != ""}
		if d == Postgres {
			c.parser = [2]string{r[6], "::text)))." + d.Quote(c.Name)}
		}
		return c
	}), nil
}

// mysqlType matches the name and the last number of a type such as decimal(10,2).
var mysqlType = regexp.MustCompile(`^(\w*)(?:\((?:\d+,)?(\d+)\))?`)

func mysqlColumn(name, sqlType, extra string) Column {
	c := Column{Name: name, IsGenerated: strings.Contains(extra, " GENERATED")} // not DEFAULT_GENERATED
	parts := mysqlType.FindStringSubmatch(sqlType)
	scale := cmp.Or(parts[2], "0")
	switch parts[1] {
	case "decimal":
		c.RoundingType = "DECIMAL(65, " + scale + ")"
	case "datetime", "timestamp":
		c.RoundingType = "DATETIME(" + scale + ")"
	case "time":
		c.RoundingType = "TIME(" + scale + ")"
	case "date", "float":
		c.RoundingType = parts[1]
	case "char", "varchar":
		c.Category = TextCategory
	}
	return c
}
