// Package dbcatalog asks a server of PostgreSQL, MySQL or SQLite about its tables: their columns, unique indexes and
// foreign keys. Package sqlio builds its statements from the answers.
//
// Invariant: it only reads, and imports no driver.
package dbcatalog

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// A Dialect is a family of databases.
type Dialect uint8

// The supported databases. MySQL includes MariaDB.
const (
	Postgres Dialect = iota
	MySQL
	SQLite
)

// An Executor is a database, a connection or a transaction.
type Executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Detect queries the database's version to determine its dialect. It is safe to call in a transaction: only
// SQLite rejects SELECT VERSION(), and a failed query does not abort a SQLite transaction.
func Detect(ctx context.Context, q Executor) (Dialect, error) {
	var version string
	err := q.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version)
	switch {
	case err != nil && q.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version) == nil:
		return SQLite, nil
	case err != nil:
		return 0, fmt.Errorf("detecting the database type (PostgreSQL, MySQL or SQLite): %w", err)
	case strings.HasPrefix(version, "PostgreSQL"):
		return Postgres, nil
	case version != "" && '0' <= version[0] && version[0] <= '9':
		return MySQL, nil
	}
	return 0, fmt.Errorf("the database %.60q is not supported; use PostgreSQL, MySQL, MariaDB or SQLite", version)
}

// Quote quotes an identifier. SQLite gets backticks, because it treats an unknown name in double quotes as a string.
func (d Dialect) Quote(name string) string {
	q := "`"
	if d == Postgres {
		q = `"`
	}
	return q + strings.ReplaceAll(name, q, q+q) + q
}

// QuoteTable quotes a table name that may be qualified with a schema.
func (d Dialect) QuoteTable(name string) string {
	parts := strings.Split(name, ".")
	for i := range parts {
		parts[i] = d.Quote(parts[i])
	}
	return strings.Join(parts, ".")
}

// SplitTableName returns the schema of a table name, which is NULL if it has none, and the rest.
func SplitTableName(name string) (schema sql.NullString, table string) {
	if before, after, isQualified := strings.Cut(name, "."); isQualified {
		return sql.NullString{String: before, Valid: true}, after
	}
	return schema, name
}
