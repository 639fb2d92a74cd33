// Package databases_test tests io/sqlio against real databases. It always uses SQLite, and also PostgreSQL if
// MILLRACE_POSTGRES contains a server URL. To start a server, run testing/services/postgres. The sources and the upsert
// helpers are also tested on MySQL or MariaDB if MILLRACE_MYSQL contains a DSN; servers.sh starts either.
//
// This is a separate module because the drivers are slow to compile.
package databases_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

// everyDatabase runs a test on SQLite and, if it is configured, on PostgreSQL.
func everyDatabase(t *testing.T, test func(t *testing.T, db *sql.DB)) {
	t.Run("SQLite", func(t *testing.T) { test(t, inFile(t, filepath.Join(t.TempDir(), "db"))) })
	t.Run("PostgreSQL", func(t *testing.T) {
		db, err := sql.Open("pgx", newSchema(t))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		test(t, db)
	})
}

// openFile opens a SQLite database file. Each transaction waits for the write lock when it begins.
func openFile(file string) (*sql.DB, error) {
	return sql.Open("sqlite", "file:"+file+"?_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_pragma=synchronous(NORMAL)")
}

func inFile(t *testing.T, file string) *sql.DB {
	t.Helper()
	db, err := openFile(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// schemas counts the schemas that this process has created.
var schemas int

// newSchema creates a schema on the server, and returns a connection URL that selects it. The schema is dropped after
// the test.
func newSchema(t *testing.T) string {
	t.Helper()
	server := os.Getenv("MILLRACE_POSTGRES")
	if server == "" {
		t.Skip("enable with: go run ./testing/services/postgres up, and the variable MILLRACE_POSTGRES that it prints")
	}
	address, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("pgx", server)
	if err != nil {
		t.Fatal(err)
	}
	schemas++
	schema := fmt.Sprintf("test_%d_%d", os.Getpid(), schemas)
	do(t, db, "CREATE SCHEMA "+schema)
	t.Cleanup(func() {
		if _, err := db.ExecContext(context.Background(), "DROP SCHEMA "+schema+" CASCADE"); err != nil {
			t.Error(err)
		}
		db.Close()
	})
	query := address.Query()
	query.Set("search_path", schema)
	address.RawQuery = query.Encode()
	return address.String()
}

func do(t testing.TB, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), statement); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
}

// texts returns the results of a single-column query.
func texts(db *sql.DB, query string) (list []string, err error) {
	rows, err := db.Query(query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var s string
		if err := rows.Scan(&s); err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, rows.Err()
}
