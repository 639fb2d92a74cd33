package outage

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

// This file recognizes the errors of particular clients and servers. Because the package imports no driver, it recognizes
// some errors by their text.

type postgresError interface {
	error
	SQLState() string
}

func isPostgresOutage(answer postgresError) bool {
	state := answer.SQLState()
	switch state {
	case "57P01", "57P02", "57P03": // the server is shutting down, has crashed, or is starting
		return true
	case "53300": // too many connections
		return true
	case "08P01": // a protocol violation, or any error of PgBouncer
		text := answer.Error()
		return poolerOutage.MatchString(text) && !rejectedLogin.MatchString(text)
	}
	return strings.HasPrefix(state, "08")
}

var (
	// poolerOutage matches the errors of a PgBouncer that has no connection to give to its client.
	poolerOutage = regexp.MustCompile(`server_login_retry|query_wait_timeout|client_login_timeout|no more connections allowed|` +
		`server conn crashed|server shutting down|cannot connect to server`)
	// rejectedLogin matches the permanent errors of a server that PgBouncer quotes in server_login_retry.
	rejectedLogin = regexp.MustCompile(`authentication failed|does not exist|pg_hba\.conf|not permitted to log in`)

	// mysqlOutage matches ER_CON_COUNT_ERROR, ER_SERVER_SHUTDOWN, ER_TOO_MANY_USER_CONNECTIONS, ER_USER_LIMIT_REACHED and
	// MariaDB's ER_CONNECTION_KILLED.
	mysqlOutage = regexp.MustCompile(`^Error (1040|1053|1203|1226|1927)( \(\w{5}\))?: `)
)

// wrongServerRole has the errors of pgx for a server that does not match target_session_attrs, as during a failover. The
// driver writes them itself, so they do not depend on the server's language.
var wrongServerRole = []string{"read only connection", "connection is not read only", "server is in standby mode", "server is not in hot standby mode"}

// hasOutageText examines one error of a chain. It matches only the start of the text, because the rest may quote a row.
func hasOutageText(err error) bool {
	text := err.Error()
	switch {
	case text == "invalid connection": // the driver of MySQL has lost its connection
		return true
	case text == "net/http: TLS handshake timeout":
		return true
	case slices.Contains(wrongServerRole, text):
		return true
	case strings.HasPrefix(text, "failed to connect to `"): // pgx; a proxy closes its connections while its server is down
		return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	}
	return mysqlOutage.MatchString(text)
}

// anyInChain reports whether matches is true for err, or for an error that it wraps.
func anyInChain(err error, matches func(error) bool) bool {
	if err == nil {
		return false
	}
	if matches(err) {
		return true
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), func(e error) bool { return anyInChain(e, matches) })
	}
	return anyInChain(errors.Unwrap(err), matches)
}
