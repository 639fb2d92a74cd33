package dbtable

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// These queries have the columns of [service.PostgresColumnsQuery]. Their parameters are a schema, or "", and a table.
const (
	mysqlColumnsQuery = `SELECT column_name, column_type, column_key = 'PRI', false FROM information_schema.columns
		WHERE table_schema = coalesce(nullif(?, ''), database()) AND table_name = ? ORDER BY ordinal_position`
	sqliteColumnsQuery = `SELECT name, type, pk > 0, false FROM pragma_table_xinfo(?2, coalesce(nullif(?1, ''), 'main')) WHERE hidden <> 1 ORDER BY cid`
)

func infer(t *script.Table) ([]value.Field, error) {
	db := open(t)
	defer db.Close()
	c := catalogOf(t, db)
	columns, err := c.columns(context.Background())
	if err != nil {
		return nil, fmt.Errorf("listing the columns of %s: %w; to plan the script without the database, declare them", t.Name, err)
	}
	return service.InferColumns(t, columns, c.typeOf)
}

// A catalog lists the columns of one table.
type catalog struct {
	db     *sql.DB
	query  string
	args   []any
	typeOf func(string) value.Type
}

func catalogOf(t *script.Table, db *sql.DB) catalog {
	table := t.Text("table", t.Name)
	schema, name, hasSchema := strings.Cut(table, ".")
	if !hasSchema {
		schema, name = "", table
	}
	switch driver := t.Required("driver"); {
	case strings.Contains(driver, "mysql"):
		return catalog{db, mysqlColumnsQuery, []any{schema, name}, mysqlType}
	case strings.Contains(driver, "sqlite"):
		return catalog{db, sqliteColumnsQuery, []any{schema, name}, sqliteType}
	}

	// The names are quoted, as they are for reading and writing.
	quoted := `"` + strings.NewReplacer(`"`, `""`, ".", `"."`).Replace(table) + `"`
	return catalog{db, service.PostgresColumnsQuery, []any{quoted}, service.PostgresType}
}

func (c catalog) columns(ctx context.Context) (columns []service.ServerColumn, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	rows, err := c.db.QueryContext(ctx, c.query, c.args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var c service.ServerColumn
		if err := rows.Scan(&c.Name, &c.Type, &c.InKey, &c.Generated); err != nil {
			return nil, err
		}
		columns = append(columns, c)
	}
	return columns, rows.Err()
}

func mysqlType(name string) value.Type {
	bare, precision, scale := service.SplitModifiers(strings.ToLower(name))
	base, attributes, _ := strings.Cut(bare, " ")
	switch {
	case base == "bigint" && strings.Contains(attributes, "unsigned"):
		return value.Numeric.Type()
	case strings.HasSuffix(base, "int") && base != "point" && base != "multipoint", base == "year":
		return value.BigInt.Type()
	case base == "decimal":
		return value.Type{Kind: value.Numeric, Precision: precision, Scale: scale}
	case base == "float" || base == "double":
		return value.Double.Type()
	case base == "datetime" || base == "timestamp":
		return value.Timestamp.Type()
	case base == "time": // it can be negative, or exceed a day
		return value.Interval.Type()
	case base == "char" || base == "varchar" || strings.HasSuffix(base, "text"):
		return value.Text.Type()
	case base == "bit" || strings.HasSuffix(base, "binary") || strings.HasSuffix(base, "blob"):
		return value.Bytea.Type()
	}
	return service.PostgresType(base)
}

// sqliteType follows SQLite's rules of affinity, except for the names that programs use for dates and booleans.
func sqliteType(name string) value.Type {
	bare, _, _ := service.SplitModifiers(strings.ToLower(name))
	has := func(part string) bool { return strings.Contains(bare, part) }
	switch {
	case bare == "timestamptz":
		return value.TimestampTZ.Type()
	case bare == "datetime" || bare == "timestamp":
		return value.Timestamp.Type()
	case bare == "interval":
		return value.Interval.Type()
	case has("int"):
		return value.BigInt.Type()
	case has("char") || has("clob") || has("text"):
		return value.Text.Type()
	case has("blob"):
		return value.Bytea.Type()
	case has("real") || has("floa") || has("doub"):
		return value.Double.Type()
	case bare == "decimal" || bare == "numeric":
		return value.Numeric.Type()
	}
	return service.PostgresType(bare)
}
