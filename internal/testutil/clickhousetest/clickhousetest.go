// Package clickhousetest runs the statements of tests on the ClickHouse server whose URL is in MILLRACE_CLICKHOUSE.
package clickhousetest

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
)

// Password is that of the default user in io/clickhouseio/testdata/server.xml.
const Password = "test-password"

// URL returns the address of the server, or "".
func URL() string { return os.Getenv("MILLRACE_CLICKHOUSE") }

// Query runs a statement, and returns its result as tab-separated lines.
func Query(sql string) (string, error) {
	r, err := http.NewRequest(http.MethodPost, URL(), strings.NewReader(sql))
	if err != nil {
		return "", err
	}
	r.SetBasicAuth("default", Password)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", errors.New(sql + ": " + string(text))
	}
	return strings.TrimSpace(string(text)), err
}

// Must is like Query, but fails t after an error. It skips t if there is no server.
func Must(t testing.TB, sql string) string {
	t.Helper()
	if URL() == "" {
		t.Skip("enable with: .ci/soak clickhouse (or set MILLRACE_CLICKHOUSE to the URL of a server)")
	}
	text, err := Query(sql)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// IsOld reports whether the server is Debian's, which has neither deduplication tokens nor deletion columns.
func IsOld(t testing.TB) bool { return strings.HasPrefix(Must(t, "SELECT version()"), "18.") }

// Create creates a table for the duration of t, and returns its name.
func Create(t testing.TB, definition string) string {
	t.Helper()
	name := "t" + rand.Text()
	Must(t, "CREATE TABLE "+name+" "+definition)
	t.Cleanup(func() { Must(t, "DROP TABLE "+name) })
	return name
}

// Appended returns the definition of a table that deduplicates inserts if the server can.
func Appended(t testing.TB, columns, clauses string) string {
	if !IsOld(t) {
		clauses += " SETTINGS non_replicated_deduplication_window = 10000"
	}
	return "(" + columns + ") ENGINE = MergeTree() " + clauses
}

// Mirrored returns the definition of a table for mirroring, with a deletion column in its engine if the server allows it.
func Mirrored(t testing.TB, columns, clauses string) string {
	arguments := "version, is_deleted"
	if IsOld(t) {
		arguments = "version"
	}
	return "(" + columns + ", version UInt64, is_deleted UInt8) ENGINE = ReplacingMergeTree(" + arguments + ") " + clauses
}
