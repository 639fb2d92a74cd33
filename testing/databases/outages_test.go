package databases_test

import (
	"database/sql"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/internal/util/outage"
)

// The address comes from unexported fields, which a new version of a driver may rename.
func TestTheAddressOfADatabaseIsKnown(t *testing.T) {
	const postgresURL = "postgres://app:secret@127.0.0.1:1/shop"
	open := func(driver, dsn string) *sql.DB {
		db, err := sql.Open(driver, dsn)
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	postgresConfig, err := pgx.ParseConfig(postgresURL)
	if err != nil {
		t.Fatal(err)
	}
	mysqlConfig := mysql.Config{User: "app", Passwd: "secret", Net: "tcp", Addr: "127.0.0.1:1"}

	for name, db := range map[string]*sql.DB{
		"pgx by URL":           open("pgx", postgresURL),
		"pgx by configuration": stdlib.OpenDB(*postgresConfig),
		"MySQL":                open("mysql", mysqlConfig.FormatDSN()),
	} {
		if got := outage.AddressOfDatabase(db); got != "127.0.0.1:1" {
			t.Errorf("%s: the address is %q", name, got)
		}
		db.Close()
	}
}

func TestAReadOnlyServerIsAnOutageForAFailoverURL(t *testing.T) {
	db, err := sql.Open("pgx", newSchema(t)+"&default_transaction_read_only=on&target_session_attrs=read-write")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.PingContext(t.Context()); !outage.Is(err) {
		t.Errorf("%v is not an outage", err)
	}
}
