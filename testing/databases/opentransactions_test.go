package databases_test

import (
	"crypto/rand"
	"database/sql"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// step advances the clock by a second, and reads once.
func (p *poller) step() (ids []int64, err error) {
	p.now = p.now.Add(time.Second)
	p.Reader.(source.Clocked).AdvanceProcessingTime(p.now)
	_, err = p.Read(p.t.Context(), 100, func(v *item, _ model.Timestamp) { ids = append(ids, v.ID) })
	return ids, err
}

// readsNothing reads for much longer than the delay.
func (p *poller) readsNothing() {
	p.t.Helper()
	for range 12 {
		ids, err := p.step()
		if check(p.t, err); ids != nil {
			p.t.Fatalf("got rows %v too early", ids)
		}
	}
}

// awaitRows waits in real time, because other tests may have open transactions on the server.
func (p *poller) awaitRows(want ...int64) {
	p.t.Helper()
	var got []int64
	for start := time.Now(); len(got) < len(want) && time.Since(start) < time.Minute; time.Sleep(time.Millisecond) {
		ids, err := p.step()
		check(p.t, err)
		got = append(got, ids...)
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("got rows %v, want %v", got, want)
	}
}

func (p *poller) failsWith(text string) {
	p.t.Helper()
	var err error
	for i := 0; i < 12 && err == nil; i++ {
		_, err = p.step()
	}
	wantError(p.t, err, text)
}

func beginWith(t *testing.T, db testDatabase, statement string) *sql.Tx {
	tx, err := db.Begin()
	check(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	_, err = tx.Exec(statement)
	check(t, err)
	return tx
}

// asReader connects as a new user, who may only select from the table events.
func asReader(t *testing.T, db testDatabase) (reader testDatabase, user string) {
	user = "reader_" + strings.ToLower(rand.Text()[:10])
	password := rand.Text()
	if db.driver == "mysql" {
		db.exec(t, "CREATE USER "+user+" IDENTIFIED BY '"+password+"'", "GRANT SELECT ON events TO "+user)
		t.Cleanup(func() { _, _ = db.Exec("DROP USER " + user) })
		config, err := mysql.ParseDSN(db.dsn)
		check(t, err)
		config.User, config.Passwd = user, password
		return connect(t, "mysql", config.FormatDSN()), user
	}
	address, err := url.Parse(db.dsn)
	check(t, err)
	db.exec(t, "CREATE USER "+user+" PASSWORD '"+password+"'", "GRANT SELECT ON events TO "+user, "GRANT USAGE ON SCHEMA "+address.Query().Get("search_path")+" TO "+user)
	t.Cleanup(func() { _, _ = db.Exec("DROP OWNED BY " + user + "; DROP USER " + user) })
	address.User = url.UserPassword(user, password)
	return connect(t, "pgx", address.String()), user
}

func TestPollWaitsForALongTransaction(t *testing.T) {
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(dialectNames[driver], func(t *testing.T) {
			db := newDatabase(t, driver)
			db.exec(t, "CREATE TABLE events (id SERIAL PRIMARY KEY, n INT)")
			p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "id", Delay: time.Second})
			slow := beginWith(t, db, "INSERT INTO events (n) VALUES (0)")
			db.exec(t, "INSERT INTO events (n) VALUES (0)")
			p.readsNothing()
			check(t, slow.Commit())
			p.awaitRows(1, 2)
		})
	}
}

func TestPollOfAnUnprivilegedUserWaitsForATransactionThatHasOnlyItsStartTime(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, at timestamptz DEFAULT now())")
	reader, _ := asReader(t, db)
	p := newPoller(t, reader, sqlio.PollOptions{Table: "events", Column: "at", Key: []string{"id"}})
	slow := beginWith(t, db, "SET LOCAL work_mem = '1MB'")
	db.exec(t, "INSERT INTO events VALUES (2)")
	p.readsNothing()

	_, err := slow.Exec("INSERT INTO events VALUES (1)")
	check(t, err)
	check(t, slow.Commit())
	p.awaitRows(1, 2)
}

func TestPollAdvancesWhileSomeTransactionIsAlwaysOpen(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY)", "INSERT INTO events VALUES (1)")
	p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "id"})
	open := beginWith(t, db, "SELECT 1")
	for start := time.Now(); time.Since(start) < time.Minute; {
		next := beginWith(t, db, "SELECT 1")
		check(t, open.Commit())
		open = next
		ids, err := p.step()
		if check(t, err); ids != nil {
			return
		}
	}
	t.Error("the row is not read")
}

func TestPollDoesNotWaitForTheSnapshotOfARead(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		startAudit(t, db, "")
		newPoller(t, db, sqlio.PollOptions{Table: "balances", Column: "id"}).awaitRows(1, 2, 3, 4, 5, 6)
	})
}

func TestPollNeedsAnAssumptionIfTransactionsAreHidden(t *testing.T) {
	db := newDatabase(t, "mysql")
	db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY)", "INSERT INTO events VALUES (1)")
	reader, user := asReader(t, db)
	opts := sqlio.PollOptions{Table: "events", Column: "id"}
	newPoller(t, reader, opts).failsWith("GRANT PROCESS")

	newPoller(t, reader, sqlio.PollOptions{Table: "events", Column: "id", AssumeShortTransactions: true}).awaitRows(1)
	newPoller(t, reader, sqlio.PollOptions{Table: "events", Column: "id", Delay: time.Second}).awaitRows(1)
	db.exec(t, "GRANT PROCESS ON *.* TO "+user)
	newPoller(t, connect(t, "mysql", reader.dsn), opts).awaitRows(1)
}

func TestPollFailsWhenARowGetsNullInItsColumn(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, version INT)", "INSERT INTO events VALUES (1, 1)")
		p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "version"})
		p.awaitRows(1)
		db.exec(t, "INSERT INTO events VALUES (2, NULL)")
		p.failsWith(`NULL in the polled column "version"`)

		db.exec(t, "UPDATE events SET version = 2 WHERE id = 2")
		p.open(p.Position())
		p.awaitRows(2)
	})
}
