package dbtx

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// ErrHidden is wrapped by the error of a [Barrier] that cannot see the open transactions.
var ErrHidden = errors.New("the open transactions are not visible")

// A Barrier waits for the transactions that are open at its first check. Those include transactions that have written
// nothing yet, because they may already have taken a time or a sequence number. The zero value is ready for use.
//
// It waits twice: for those transactions, and then for the ones that are open when the last of them has ended. A
// transaction can change its name once, when it is prepared, or when a MySQL statement first reaches InnoDB.
type Barrier struct {
	// Awaited names the transactions that were still open at the last check.
	Awaited []string
	rounds  int // how many lists of transactions have been taken
}

// Passed checks the open transactions, and reports whether the wait is over.
func (b *Barrier) Passed(ctx context.Context, db *sql.DB, kind dbcatalog.Dialect) (bool, error) {
	var open []string
	var err error
	switch kind { // SQLite has one writer at a time, so its transactions commit in order
	case dbcatalog.Postgres:
		open, err = openInPostgres(ctx, db)
	case dbcatalog.MySQL:
		open, err = openInMySQL(ctx, db)
	}
	if errors.Is(err, errStale) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	b.Awaited = slices.DeleteFunc(b.Awaited, func(name string) bool { return !slices.Contains(open, name) })
	if len(b.Awaited) == 0 && b.rounds < 2 {
		b.Awaited = open
		b.rounds++
	}
	return len(b.Awaited) == 0, nil
}

// openInPostgres uses pg_locks, because pg_stat_activity hides the transactions of other users. Each transaction locks its
// virtual ID from its start. A prepared transaction has no process, and autovacuum has no user.
func openInPostgres(ctx context.Context, db *sql.DB) ([]string, error) {
	if err := checkPrimary(ctx, db, "SELECT pg_is_in_recovery()"); err != nil {
		return nil, err
	}
	return listNames(ctx, db, `
		SELECT format('%s of process %s', virtualxid, pid) FROM pg_locks LEFT JOIN pg_stat_activity a USING (pid)
		WHERE locktype = 'virtualxid' AND mode = 'ExclusiveLock' AND pid <> pg_backend_pid()
			AND (a.pid IS NULL OR datname = current_database() AND usesysid IS NOT NULL AND application_name NOT IN ('pg_dump', '`+snapshotName+`'))
		UNION ALL SELECT format('prepared transaction %s', transaction) FROM pg_prepared_xacts WHERE database = current_database()`)
}

func checkPrimary(ctx context.Context, db *sql.DB, isReplicaQuery string) error {
	var isReplica bool
	err := db.QueryRowContext(ctx, isReplicaQuery).Scan(&isReplica)
	if isReplica {
		return fmt.Errorf("%w on a replica; connect to the primary", ErrHidden)
	}
	return err
}

// InnoDB refreshes its list of transactions only if no session has read the list for 100 ms. The readers of one process
// therefore take turns.
var innodbList struct {
	sync.Mutex
	nextTurn time.Time
}

const innodbListPause = 120 * time.Millisecond

// errStale means that a reader in another process has kept InnoDB from refreshing its list.
var errStale = errors.New("the list of transactions is stale")

// reserveInnodbTurn returns the time until the caller's turn, which lasts for the given time.
func reserveInnodbTurn(length time.Duration) time.Duration {
	innodbList.Lock()
	defer innodbList.Unlock()
	wait := max(time.Until(innodbList.nextTurn), 0)
	innodbList.nextTurn = time.Now().Add(wait + length)
	return wait
}

func openInMySQL(ctx context.Context, db *sql.DB) ([]string, error) {
	if err := checkPrimary(ctx, db, "SELECT @@read_only NOT IN ('0', 'OFF')"); err != nil {
		return nil, err
	}
	select {
	case <-time.After(reserveInnodbTurn(innodbListPause)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer tx.Rollback()

	// A statement has its NOW() before InnoDB lists it, for example while it waits for a table lock.
	statements, err := listNames(ctx, tx, `SELECT CONCAT('a statement of connection ', id) FROM information_schema.processlist
		WHERE command IN ('Query', 'Execute') AND time > 0 AND id <> CONNECTION_ID() AND info NOT LIKE 'SELECT %'`)
	if err != nil {
		return nil, err
	}

	// The list is fresh if it shows this very query, which needs a transaction that InnoDB has started.
	if _, err := tx.ExecContext(ctx, "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT"); err != nil {
		return nil, err
	}
	marker := rand.Text()
	open, err := listNames(ctx, tx, `SELECT IF(trx_query LIKE '%`+marker+`%', '', CONCAT('connection ', trx_mysql_thread_id, ' since ', trx_started))
		FROM information_schema.innodb_trx WHERE trx_is_read_only = 0 OR trx_mysql_thread_id = CONNECTION_ID()`)
	if dberror.MySQLNumber(err) == 1227 { // ER_SPECIFIC_ACCESS_DENIED_ERROR
		return nil, fmt.Errorf("%w to this user; run GRANT PROCESS ON *.* for it", ErrHidden)
	}
	if err != nil {
		return nil, err
	}
	own := slices.Index(open, "")
	if own < 0 {
		reserveInnodbTurn(mathrand.N(10 * innodbListPause)) // leave a gap in the reads of all processes
		return nil, errStale
	}
	return append(statements, slices.Delete(open, own, own+1)...), nil
}

// listNames returns the results of a query with one column.
func listNames(ctx context.Context, q dbcatalog.Executor, query string) ([]string, error) {
	rows, err := dbcatalog.QueryTexts(ctx, q, query)
	return slices.Concat(rows...), err
}
