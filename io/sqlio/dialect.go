package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
)

// A dialect is the SQL syntax in which the sources and the upsert helpers generate statements.
type dialect uint8

const (
	postgres dialect = iota
	mysql
	sqlite
)

// An executor is a database or a transaction.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// detectDialect queries the database's version to determine its dialect. It is safe to call in a transaction: only
// SQLite rejects SELECT VERSION(), and a failed query does not abort a SQLite transaction.
func detectDialect(ctx context.Context, q executor) (dialect, error) {
	var version string
	err := q.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version)
	switch {
	case err != nil && q.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version) == nil:
		return sqlite, nil
	case err != nil:
		return 0, fmt.Errorf("detecting the database type (PostgreSQL, MySQL or SQLite): %w", err)
	case strings.HasPrefix(version, "PostgreSQL"):
		return postgres, nil
	case version != "" && '0' <= version[0] && version[0] <= '9':
		return mysql, nil
	}
	return 0, fmt.Errorf("the database %.60q is not supported; use PostgreSQL, MySQL, MariaDB or SQLite", version)
}

// quote quotes an identifier. SQLite gets backticks, because it treats an unknown name in double quotes as a string.
func (d dialect) quote(name string) string {
	q := "`"
	if d == postgres {
		q = `"`
	}
	return q + strings.ReplaceAll(name, q, q+q) + q
}

// quoteTable quotes a table name that may be qualified with a schema.
func (d dialect) quoteTable(name string) string {
	parts := strings.Split(name, ".")
	for i := range parts {
		parts[i] = d.quote(parts[i])
	}
	return strings.Join(parts, ".")
}

// splitTableName returns the schema of a table name, which is NULL if it has none, and the rest.
func splitTableName(name string) (schema sql.NullString, table string) {
	if before, after, isQualified := strings.Cut(name, "."); isQualified {
		return sql.NullString{String: before, Valid: true}, after
	}
	return schema, name
}

// statementArgs collects the arguments of one statement.
type statementArgs struct {
	dialect dialect
	args    []any
}

// bind adds an argument and returns its placeholder.
func (p *statementArgs) bind(v any) string {
	p.args = append(p.args, v)
	if p.dialect == postgres {
		return "$" + strconv.Itoa(len(p.args))
	}
	return "?"
}
