package sqlio

import (
	"context"
	"database/sql/driver"
	"regexp"

	"github.com/millrace/millrace/internal/util/outage"
)

// leaveIfReadOnly marks the error of a read-only server as an outage, and discards a connection. During a failover, the
// address leads to a replica for a while, and a pooled connection would stay with that replica afterwards.
func (d *database) leaveIfReadOnly(ctx context.Context, err error) error {
	if err == nil || !isReadOnlyError(err) {
		return err
	}

	// The pool returns the connection that was used last. If it returns another, the retries discard one after the other.
	if conn, connErr := d.db.Conn(ctx); connErr == nil {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	return outage.MarkReadOnly(err)
}

func isReadOnlyError(err error) bool {
	const readOnlyTransaction = "25006"
	return causeOf(err) == notARow && (sqlStateOf(err) == readOnlyTransaction || mysqlReadOnly.MatchString(err.Error()))
}

// mysqlReadOnly matches ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER_READ_ONLY_MODE, and ER_OPTION_PREVENTS_STATEMENT for
// the options that make a server read-only. The names of options are the same in every language.
var mysqlReadOnly = regexp.MustCompile(`\bError (1792|1836)\b|\bError 1290\b.*read[-_]only`)
