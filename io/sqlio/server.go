package sqlio

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

// A serverTraits holds the database-specific behavior that the sink depends on.
type serverTraits struct {
	// defaultMaxRows is the default for WriteOptions.MaxRows.
	defaultMaxRows int
	// endsTransactionsImplicitly is set if the database can end a transaction silently and keep executing statements. In MySQL,
	// a deadlock rolls the transaction back, and statements such as CREATE TABLE commit it.
	endsTransactionsImplicitly bool
	// isSQLite is set if the database runs in this process, so there is no server to probe.
	isSQLite bool
}

const (
	genericDefaultMaxRows = 1000
	// sqlServerMaxRows is the default for WriteOptions.MaxRows on SQL Server, which allows only 2,100 parameters per
	// statement.
	sqlServerMaxRows = 100
)

// detectServer detects the database type. The table of commit tokens must exist.
func detectServer(ctx context.Context, db *sql.DB) (*serverTraits, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s := &serverTraits{defaultMaxRows: genericDefaultMaxRows}
	version := ""
	if conn.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version) == nil {
		// MySQL and its derivatives report a bare version number. The sink uses a savepoint to detect that they ended a
		// transaction implicitly, so the check is disabled for derivatives without savepoints.
		s.endsTransactionsImplicitly = version != "" && '0' <= version[0] && version[0] <= '9' && hasSavepoints(ctx, conn)
	} else if conn.QueryRowContext(ctx, "SELECT @@VERSION").Scan(&version) == nil && strings.HasPrefix(version, "Microsoft") {
		s.defaultMaxRows = sqlServerMaxRows
	} else {
		s.isSQLite = conn.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version) == nil
	}
	// The errors above mean either an unsupported statement or a broken connection. A successful query rules out the
	// latter.
	if err := checkTokenTable(ctx, conn); err != nil {
		return nil, fmt.Errorf("detecting the database type: %w", err)
	}
	return s, nil
}

// setSavepointSQL sets a savepoint by which the sink later recognizes its transaction. The savepoint disappears if the
// transaction ends, even if another transaction starts.
const setSavepointSQL = "SAVEPOINT millrace_sink"

func hasSavepoints(ctx context.Context, conn *sql.Conn) bool {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return false
	}
	defer tx.Rollback()
	_, err = tx.ExecContext(ctx, setSavepointSQL)
	return err == nil && checkSameTransaction(ctx, tx) == nil
}

// checkSameTransaction returns an error if the transaction that set the savepoint has ended.
func checkSameTransaction(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "RELEASE "+setSavepointSQL)
	if err == nil {
		_, err = tx.ExecContext(ctx, setSavepointSQL)
	}
	return err
}

// checkReversible returns an error if the transaction has written to a MySQL table without transactions. It then commits
// the unfinished commit token, which stops the next attempt. A failure of these statements also fails the sink's next one.
func (s *serverTraits) checkReversible(ctx context.Context, tx *sql.Tx) error {
	if !s.endsTransactionsImplicitly {
		return nil
	}
	const incompleteRollback = 1196
	var code int
	_, _ = tx.ExecContext(ctx, "SAVEPOINT millrace_probe")
	_, _ = tx.ExecContext(ctx, "ROLLBACK TO millrace_probe")
	if tx.QueryRowContext(ctx, "SHOW WARNINGS").Scan(new(string), &code, new(string)) != nil || code != incompleteRollback {
		return nil
	}
	_, _ = tx.ExecContext(ctx, "COMMIT")
	return misuseError{errors.New("the sink has written to a table without transactions, such as MyISAM, so a failure could repeat or lose rows; " +
		"run ALTER TABLE ... ENGINE=InnoDB on its tables and on millrace_commits; the next start says how to complete this commit")}
}

// beginTransaction starts a transaction. The caller must call end after committing or rolling back.
func (s *serverTraits) beginTransaction(ctx context.Context, db *sql.DB) (tx *sql.Tx, end func(), err error) {
	if !s.endsTransactionsImplicitly {
		tx, err = db.BeginTx(ctx, nil)
		return tx, func() {}, err
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	// Discard the connection, because other users of the pool expect autocommit.
	end = func() { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }
	// Disable autocommit. If the transaction ends implicitly, later statements then run in a new transaction, which can
	// be rolled back.
	if _, err = conn.ExecContext(ctx, "SET autocommit = 0"); err == nil {
		tx, err = conn.BeginTx(ctx, nil)
	}
	if err == nil {
		_, err = tx.ExecContext(ctx, setSavepointSQL)
	}
	if err != nil {
		end()
		return nil, nil, err
	}
	return tx, end, nil
}
