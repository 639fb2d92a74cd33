package databases_test

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"path/filepath"
	"testing"

	"modernc.org/sqlite"

	"github.com/millrace/millrace/io/sqlio"
)

// severed is a driver whose commits succeed, but whose connection breaks before the response arrives.
type severed struct {
	driver.Driver
	times int // the number of commit responses to lose
}

func (d *severed) Open(name string) (driver.Conn, error) {
	c, err := d.Driver.Open(name)
	return severedConn{c, d}, err
}

type severedConn struct {
	driver.Conn
	of *severed
}

func (c severedConn) Begin() (driver.Tx, error) {
	//lint:ignore SA1019 every driver must have this method
	tx, err := c.Conn.Begin()
	return severedTx{tx, c.of}, err
}

type severedTx struct {
	driver.Tx
	of *severed
}

func (tx severedTx) Commit() error {
	if err := tx.Tx.Commit(); err != nil || tx.of.times == 0 {
		return err
	}
	tx.of.times--
	return errors.New("broken pipe")
}

func TestUnacknowledgedCommitIsNotRepeated(t *testing.T) {
	broken := &severed{Driver: &sqlite.Driver{}, times: 1}
	sql.Register("severed", broken)
	db, err := sql.Open("severed", "file:"+filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
	s := sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{})
	if err := s.Commit(t.Context(), prepared(t, s, "a", "b")); err != nil || broken.times > 0 {
		t.Error(err)
	}
	wantLines(t, db, "a", "b")
}
