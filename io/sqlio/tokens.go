package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// The statements in this file inline their values, because placeholder syntax differs between databases. Tokens, sink
// names and times contain no characters that need escaping.

// createTokenTableSQL creates the token table, which records a unique ID (the token) for each committed batch.
const createTokenTableSQL = `CREATE TABLE millrace_commits (token VARCHAR(40) PRIMARY KEY, sink VARCHAR(100) NOT NULL, committed_at VARCHAR(20) NOT NULL)`

const (
	// tokenRetention is the minimum time for which a commit token is kept. Once a later batch is committed, a token is
	// needed only if a job is restored from an older checkpoint.
	tokenRetention = 7 * 24 * time.Hour
	// cleanupInterval is the interval between removals of old tokens.
	cleanupInterval = time.Hour
)

// commitInProgress is the value of the committed_at column while a batch is being written. Other sessions see this
// value only if the transaction was committed prematurely. The value sorts after all times, so the cleanup of old
// tokens does not remove such a row.
const commitInProgress = "begun"

// checkTokenTable returns an error if the token table cannot be read.
func checkTokenTable(ctx context.Context, in dbcatalog.Executor) error {
	var n int
	return in.QueryRowContext(ctx, "SELECT COUNT(*) FROM millrace_commits WHERE token = ''").Scan(&n)
}

// ensureTokenTable creates the token table if necessary and detects the database type.
func (d *database) ensureTokenTable(ctx context.Context) error {
	if err := d.db.PingContext(ctx); err != nil {
		return fmt.Errorf("connecting to the database: %w", err)
	}
	if checkTokenTable(ctx, d.db) != nil {
		_, created := d.db.ExecContext(ctx, createTokenTableSQL)
		if created != nil && isReadOnlyError(created) {
			return d.leaveIfReadOnly(ctx, fmt.Errorf("creating the table millrace_commits: %w; use the address of the primary", created))
		}
		if created != nil {
			if err := checkTokenTable(ctx, d.db); err != nil { // another process may have created it concurrently
				return fmt.Errorf("the table millrace_commits can neither be read (%w) nor created (%w); have an administrator create it and grant this user SELECT, INSERT and DELETE on it:\n%s", err, created, createTokenTableSQL)
			}
		}
	}
	server, err := detectServer(ctx, d.db)
	if err == nil {
		d.traits.Store(server)
	}
	return err
}

// lookUpCommitTime returns the committed_at value of a batch: its commit time, commitInProgress, or "" if it has no token.
func lookUpCommitTime(ctx context.Context, in dbcatalog.Executor, token string) (at string, err error) {
	err = in.QueryRowContext(ctx, "SELECT committed_at FROM millrace_commits WHERE token = '"+token+"'").Scan(&at)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("looking up a commit token in the table millrace_commits: %w", err)
	}
	return at, nil
}

// isCommitted reports whether a batch is committed. It returns a misuseError for a partially committed batch.
func isCommitted(ctx context.Context, db *sql.DB, token string) (bool, error) {
	at, err := lookUpCommitTime(ctx, db, token)
	if at == commitInProgress {
		err = misuseError{fmt.Errorf(`an earlier attempt committed an unknown subset of the rows of this checkpoint, because the function that writes rows ended the transaction prematurely. In MySQL, CREATE, ALTER, DROP and TRUNCATE do that: remove them from the function. A table without transactions, such as MyISAM, has the same effect: convert it with ALTER TABLE ... ENGINE=InnoDB. Then delete those rows, unless the function overwrites them, and run this statement to have all rows written again:
DELETE FROM millrace_commits WHERE token = '%s'`, token)}
	}
	return at != "", err
}

// insertCommitToken inserts a batch's commit token, with either a commit time or commitInProgress. It fails if another
// process commits the same batch, because the token is the primary key.
func insertCommitToken(ctx context.Context, tx *sql.Tx, name, token, at string) error {
	if _, err := tx.ExecContext(ctx, "INSERT INTO millrace_commits (token, sink, committed_at) VALUES ('"+token+"', '"+name+"', '"+at+"')"); err != nil {
		return fmt.Errorf("recording the commit in the table millrace_commits: %w", err)
	}
	return nil
}

// markCommitted changes a batch's token from begun to committed. It deletes and reinserts the row, because the sink
// may lack the UPDATE privilege.
func markCommitted(ctx context.Context, tx *sql.Tx, name, token string, now time.Time) error {
	if _, err := tx.ExecContext(ctx, "DELETE FROM millrace_commits WHERE token = '"+token+"'"); err != nil {
		return fmt.Errorf("recording the commit in the table millrace_commits: %w", err)
	}
	return insertCommitToken(ctx, tx, name, token, formatSortableTime(now))
}

// removeOldCommitTokens deletes the sink's commit tokens, and all takeovers, that were recorded before the given time.
func removeOldCommitTokens(ctx context.Context, tx *sql.Tx, name string, before time.Time) error {
	if _, err := tx.ExecContext(ctx, "DELETE FROM millrace_commits WHERE (sink = '"+name+"' OR sink LIKE '"+takeoverPrefix+"%') AND committed_at < '"+formatSortableTime(before)+"'"); err != nil {
		return fmt.Errorf("removing old commit tokens from the table millrace_commits: %w", err)
	}
	return nil
}

// formatSortableTime formats a time so that it is readable and sorts as text.
func formatSortableTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
