package dbtable

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/outage"
)

// open returns the table's database without connecting to it.
func open(t *script.Table) *sql.DB {
	name, dsn := t.Required("driver"), t.Required("url")
	if !slices.Contains(sql.Drivers(), name) {
		t.Fail("driver", "this program has no database driver %q; import one in its main package%s", name, syntax.Suggest(name, sql.Drivers()))
	}
	probe, err := sql.Open(name, dsn) // the only way to look a driver up
	if err != nil {
		t.Fail("url", "driver %s rejects the URL: %v", name, redact(err, dsn))
	}
	defer probe.Close()
	if isPgx(probe.Driver()) {
		dsn = withoutNamedStatements(dsn)
	}
	db := sql.OpenDB(connector{probe.Driver(), dsn})
	db.SetConnMaxIdleTime(time.Minute) // a pipeline has no hook with which to close the database
	return db
}

// isPgx reports whether d is version 5 of pgx. Earlier versions register the same name, and have other parameters.
func isPgx(d driver.Driver) bool {
	t := reflect.TypeOf(d)
	return t.Kind() == reflect.Pointer && t.Elem().PkgPath() == "github.com/jackc/pgx/v5/stdlib"
}

// withoutNamedStatements keeps pgx from preparing statements in the session, which a pooler in transaction mode shares
// among its clients. The chosen mode encodes values as the default does. The user's own choice takes precedence.
func withoutNamedStatements(dsn string) string {
	const setting = "default_query_exec_mode=cache_describe"
	switch {
	case strings.Contains(dsn, "default_query_exec_mode"), strings.Contains(dsn, "description_cache_capacity"):
		return dsn
	case !strings.HasPrefix(dsn, "postgres://") && !strings.HasPrefix(dsn, "postgresql://"):
		return setting + " " + dsn // at the end, it could become the value of an empty parameter
	case strings.HasSuffix(dsn, "?"), strings.HasSuffix(dsn, "&"):
		return dsn + setting
	case strings.Contains(userInfo.ReplaceAllString(dsn, ""), "?"):
		return dsn + "&" + setting
	}
	return dsn + "?" + setting
}

// userInfo matches a URL up to its host, if it has a user. Unlike credentials, it ignores an @ after the host.
var userInfo = regexp.MustCompile(`^\w+://[^/@]*@`)

// addressParameter matches a parameter that locates a database, in a URL's query or in a list of parameters.
var addressParameter = regexp.MustCompile(`(?:^|[\s?&])((?:host|port|dbname)\s*=\s*[^\s&]*)`)

// parameterList matches the start of a data source name of the form "host=db user=me".
var parameterList = regexp.MustCompile(`^\s*\w+\s*=`)

// identifyDatabase returns a digest of the address and the database in a data source name. It omits credentials and
// settings, which may change while the database stays the same.
func identifyDatabase(dsn string) string {
	var parts []string
	if !parameterList.MatchString(dsn) {
		dsn = credentials.ReplaceAllString(dsn, "")
		address, _, _ := strings.Cut(dsn, "?")
		parts = append(parts, address)
	}
	for _, match := range addressParameter.FindAllStringSubmatch(dsn, -1) {
		parts = append(parts, match[1])
	}
	slices.Sort(parts)
	return naming.Digest(strings.Join(parts, " "))
}

// credentials matches the scheme, user and password of a URL, or of MySQL's form of one.
var credentials = regexp.MustCompile(`(?s)^(?:\w+://)?(?:.*@)?`)

// A connector removes passwords from the errors of a driver, which may quote a URL that it cannot parse.
type connector struct {
	driver driver.Driver
	dsn    string
}

func (c connector) Driver() driver.Driver { return c.driver }

func (c connector) Connect(ctx context.Context) (conn driver.Conn, err error) {
	var inner driver.Connector
	if d, ok := c.driver.(driver.DriverContext); !ok {
		conn, err = c.driver.Open(c.dsn)
	} else if inner, err = d.OpenConnector(c.dsn); err == nil {
		conn, err = inner.Connect(ctx)
	}
	if err != nil {
		return nil, redact(err, c.dsn)
	}
	return conn, nil
}

// passwordPatterns match a password in a URL or MySQL's form of one, and in a list of parameters.
var passwordPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?s)^(?:\w+://)?[^:]*:(.*)@`),
	regexp.MustCompile(`(?i)(?:password|pwd|pass|token|secret)\s*=\s*('(?:[^'\\]|\\.)*'?|[^\s&;]*)`),
}

// redact replaces each word of a password separately, because a parser may quote only a part of it.
func redact(err error, dsn string) error {
	words := []string{dsn}
	for _, pattern := range passwordPatterns {
		for _, match := range pattern.FindAllStringSubmatch(dsn, -1) {
			unescaped, _ := url.QueryUnescape(match[1])
			words = append(append(words, match[1]), strings.FieldsFunc(match[1]+" "+unescaped, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })...)
		}
	}
	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) })
	text := err.Error()
	for _, word := range words {
		if len(word) >= 3 {
			text = strings.ReplaceAll(text, word, "***")
		}
	}
	if text == err.Error() {
		return err
	}

	// The result does not wrap err, which has the password.
	return outage.MarkIf(outage.Is(err), errors.New(text))
}
