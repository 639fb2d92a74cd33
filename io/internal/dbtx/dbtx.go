// Package dbtx has the server-specific part of reading a database consistently: it holds a snapshot, and waits for the
// transactions of other sessions. Package sqlio builds its sources on it.
//
// Invariant: a [Snapshot] is not among the transactions that a [Barrier] waits for, so that one source of a job cannot
// block another.
package dbtx

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// A Snapshot is a connection in a read-only transaction, in which all queries see the same committed rows. Unlike a
// [sql.Tx], it outlives the context in which it has begun.
type Snapshot struct{ *sql.Conn }

// snapshotName is the application_name of a snapshot in PostgreSQL, which does not show whether a session is read-only.
const snapshotName = "millrace snapshot"

var beginStatements = map[dbcatalog.Dialect][]string{
	dbcatalog.Postgres: {
		"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
		"SET LOCAL application_name = '" + snapshotName + "'",
		"SET LOCAL idle_in_transaction_session_timeout = 0", // backpressure leaves the transaction idle
	},
	dbcatalog.MySQL:  {"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION READ ONLY"},
	dbcatalog.SQLite: {"BEGIN DEFERRED"},
}

// Begin starts a snapshot for reading a table, or a query if table is empty. It returns nil if the table has no snapshots,
// or if holding one could block the job itself.
func Begin(ctx context.Context, db *sql.DB, kind dbcatalog.Dialect, schema sql.NullString, table string) (*Snapshot, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	isPossible, err := hasSnapshots(ctx, conn, kind, schema, table)
	pool := db.Stats()
	isLastConnection := pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections
	if err != nil || !isPossible || isLastConnection {
		conn.Close()
		return nil, err
	}

	s := &Snapshot{conn}
	for _, statement := range beginStatements[kind] {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			s.End()
			return nil, err
		}
	}
	return s, nil
}

func hasSnapshots(ctx context.Context, conn *sql.Conn, kind dbcatalog.Dialect, schema sql.NullString, table string) (has bool, err error) {
	switch kind {
	case dbcatalog.SQLite: // in the other modes, a reader blocks all writers
		err = conn.QueryRowContext(ctx, "SELECT journal_mode = 'wal' FROM pragma_journal_mode").Scan(&has)
	case dbcatalog.MySQL: // a view or a query has no engine, and may read any table
		const tables = "FROM information_schema.tables WHERE table_schema = COALESCE(?, DATABASE())"
		const query = "SELECT COALESCE((SELECT MIN(engine = 'InnoDB') " + tables + " AND table_name = ?), NOT EXISTS (SELECT 1 " + tables + " AND engine <> 'InnoDB'))"
		err = conn.QueryRowContext(ctx, query, schema, table, schema).Scan(&has)
	default:
		has = true
	}
	return has, err
}

// End ends the snapshot, if s is not nil. It discards the connection, because a ROLLBACK would wait for a frozen server.
func (s *Snapshot) End() {
	if s != nil {
		_ = s.Raw(func(any) error { return driver.ErrBadConn })
	}
}
