package sqlio

import (
	"context"
	"database/sql"

	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// queryAfterMigrations runs a query, also if a column has changed its type. PostgreSQL then rejects the statement that each
// connection has prepared, and the driver discards that statement.
func queryAfterMigrations(ctx context.Context, q dbcatalog.Executor, query string, args ...any) (rows *sql.Rows, err error) {
	attempts := 1
	if db, isPool := q.(*sql.DB); isPool { // the error aborts a transaction
		attempts += db.Stats().OpenConnections
	}
	for range attempts {
		rows, err = q.QueryContext(ctx, query, args...)
		if err == nil || !isStaleStatement(err) {
			break
		}
	}
	return rows, err
}

// isStaleStatement also recognizes the error of a driver that caches only the description of a statement, and has sent
// formats for the former number of columns.
func isStaleStatement(err error) bool {
	return dberror.SQLState(err) == "0A000" || dberror.SQLState(err) == "08P01"
}
