// Package outage recognizes the errors of an unavailable server, and records a job's current outages for its status.
// Connectors and runners share it, and it depends on neither.
//
// Invariant: an unknown error is not an outage, because a job waits for the end of an outage without limit.
package outage

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
)

// Is reports whether err means that a server is unreachable, starting, stopping or overloaded. An error can decide that
// itself, with the method Unavailable() bool.
func Is(err error) bool {
	var permanent interface{ Permanent() bool }
	if err == nil || errors.As(err, &permanent) && permanent.Permanent() {
		return false
	}
	var marked interface{ Unavailable() bool }
	if errors.As(err, &marked) {
		return marked.Unavailable()
	}

	// A driver may try several addresses. A server's answer then outweighs a refused connection.
	if answer, ok := errors.AsType[postgresError](err); ok {
		return isPostgresOutage(answer)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return isConnectionFailure(op)
	}
	if errors.As(err, new(*net.DNSError)) || errors.Is(err, driver.ErrBadConn) || errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	return anyInChain(err, hasOutageText)
}

// isConnectionFailure excludes TLS alerts, occupied ports and malformed addresses, which need another configuration.
func isConnectionFailure(op *net.OpError) bool {
	isTransfer := slices.Contains([]string{"dial", "proxyconnect", "read", "readfrom", "write", "writev"}, op.Op)
	return isTransfer && !errors.As(op.Err, new(*net.AddrError)) && !errors.Is(op.Err, context.Canceled)
}

// IsDisconnection is like [Is], for an error that comes from a connection. An early end of input then counts too, because
// a proxy closes its connections while its server is down.
func IsDisconnection(err error) bool {
	return Is(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// IsHTTPStatus reports whether a status means an outage. Status 500 does not, because the request may be its cause.
func IsHTTPStatus(status int) bool { return slices.Contains([]int{408, 429, 502, 503, 504}, status) }

// MarkIf returns err, and makes [Is] true for it if isOutage is set.
func MarkIf(isOutage bool, err error) error {
	if !isOutage || err == nil {
		return err
	}
	return markedError{err, true}
}

// MarkReadOnly returns the error of a write to a read-only server, and makes [Is] and [IsReadOnly] true for it.
func MarkReadOnly(err error) error { return readOnlyError{markedError{err, true}} }

// IsReadOnly reports whether err comes from a server that is reachable, but accepts no writes.
func IsReadOnly(err error) bool { return errors.As(err, new(readOnlyError)) }

type readOnlyError struct{ markedError }

// Exclude returns err, and makes [Is] false for it.
func Exclude(err error) error { return markedError{err, false} }

type markedError struct {
	error
	isOutage bool
}

func (e markedError) Unavailable() bool { return e.isOutage }
func (e markedError) Unwrap() error     { return e.error }
