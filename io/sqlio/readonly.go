package sqlio

import (
	"context"
	"database/sql/driver"
	"strings"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/dberror"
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
	switch dberror.MySQLNumber(err) {
	case 1792, 1836: // ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER_READ_ONLY_MODE
		return true
	case 1290: // ER_OPTION_PREVENTS_STATEMENT names the option, which is the same in every language
		return strings.Contains(err.Error(), "read-only") || strings.Contains(err.Error(), "read_only")
	}
	return dberror.SQLState(err) == "25006" // read_only_sql_transaction
}
