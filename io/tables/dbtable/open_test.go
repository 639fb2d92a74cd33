package dbtable

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/util/outage"
)

func TestADatabaseIsIdentifiedWithoutCredentialsAndSettings(t *testing.T) {
	// The names of each group belong to one database.
	groups := [][]string{
		{"postgres://u:secret@db:5432/shop", "postgresql://other:p@ss@db:5432/shop?sslmode=require"},
		{"postgres://u:secret@db:5432/archive"},
		{"postgres:///shop?host=/run/a&password=one", "postgres:///shop?password=two&host=/run/a"},
		{"postgres:///shop?host=/run/b"},
		{"host=db dbname=shop password=one", "dbname=shop password=t@wo host=db"},
		{"u:secret@tcp(db:3306)/shop", "v:other@tcp(db:3306)/shop?parseTime=true"},
		{"file:/data/a.db", "file:/data/a.db?_txlock=immediate"},
		{"file:/data/b.db"},
	}
	seen := map[string]string{}
	for _, group := range groups {
		id := identifyDatabase(group[0])
		if other, ok := seen[id]; ok {
			t.Errorf("%s and %s are not distinguished", other, group[0])
		}
		seen[id] = group[0]
		for _, dsn := range group[1:] {
			if identifyDatabase(dsn) != id {
				t.Errorf("%s differs from %s", dsn, group[0])
			}
		}
	}
}

func TestNamedStatementsAreDisabledInEachFormOfURL(t *testing.T) {
	const setting = "default_query_exec_mode=cache_describe"
	for dsn, want := range map[string]string{
		"postgres://db/shop":            "postgres://db/shop?" + setting,
		"postgres://db/shop?":           "postgres://db/shop?" + setting,
		"postgresql://db/shop?user=a@b": "postgresql://db/shop?user=a@b&" + setting,
		"host=db password=":             setting + " host=db password=",
		"default_query_exec_mode=exec":  "default_query_exec_mode=exec",
	} {
		if got := withoutNamedStatements(dsn); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestARedactedErrorIsStillAnOutage(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for cause, want := range map[error]bool{refused: true, errors.New("unknown authority"): false} {
		err := redact(fmt.Errorf("user=postgres: %w", cause), "postgres://postgres:postgres@db/shop")
		if outage.Is(err) != want || strings.Contains(err.Error(), "postgres") {
			t.Errorf("got %q, for which outage.Is returns %v", err, outage.Is(err))
		}
	}
}
