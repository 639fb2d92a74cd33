package sqltables_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func TestAPolledTableWithAKeyNeedsTheAssumptionThatNoRowIsDeleted(t *testing.T) {
	d := newSQLite(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY, n int)", "INSERT INTO items VALUES (1, 1), (2, NULL)", "CREATE TABLE ids (id int PRIMARY KEY)")
	const polled = ", poll_column = 'n', poll_delay = '0'"
	rest := d.table("ids", "id int PRIMARY KEY", "") + "INSERT INTO ids SELECT id FROM items"
	declared := func(options string) string { return d.table("items", "id int PRIMARY KEY", polled+options) + rest }
	inferred := "CREATE TABLE items WITH (connector = 'database', driver = 'sqlite', url = env('DB')" + polled + ");" + rest

	sqljob.Start(t, declared("")).Fails("would keep deleted rows", "assume_no_deletes = true")
	sqljob.Start(t, inferred).Fails("would keep deleted rows")
	sqljob.Start(t, declared(", assume_no_deletes = true")).Fails("NULL in the polled column", "poll_skip_nulls = true")
	sqljob.Serve(t, declared(", assume_no_deletes = true, poll_skip_nulls = true"), t.TempDir()).Await("1", d.text("SELECT id FROM ids"))
}

func TestATableThatIsReadDuringTransfersHasItsSum(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE balances (id int PRIMARY KEY, cents int)", "INSERT INTO balances SELECT i, 0 FROM generate_series(1, 50000) i")
	var isDone atomic.Bool
	var transfers sync.WaitGroup
	defer transfers.Wait()
	defer isDone.Store(true)
	transfers.Go(func() {
		for !isDone.Load() {
			if _, err := d.Exec("UPDATE balances SET cents = cents + CASE id WHEN 1 THEN -1 ELSE 1 END WHERE id IN (1, 50000)"); err != nil {
				t.Error(err)
				return
			}
		}
	})
	script := d.table("balances", "id int PRIMARY KEY, cents int", "") + "SELECT count(*) || ' rows sum to ' || sum(cents) FROM balances"
	sqljob.Contains(t, sqljob.Run(t, script), "50000 rows sum to 0\n")
}

// A freezer is a proxy that stops forwarding for good once a client sends its trigger.
type freezer struct {
	trigger  string
	isFrozen atomic.Bool
}

// Write is called with the bytes of a client, before they are forwarded.
func (f *freezer) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(f.trigger)) {
		f.isFrozen.Store(true)
	}
	if f.isFrozen.Load() {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

// listen returns the URL of the proxy for the URL of a database.
func (f *freezer) listen(t *testing.T, database string) string {
	u, err := url.Parse(database)
	sqljob.Must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	sqljob.Must(t, err)
	t.Cleanup(func() { listener.Close() })

	serverAddress := u.Host
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", serverAddress)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(io.MultiWriter(f, server), client)
		_, _ = io.Copy(io.Discard, client)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	u.Host, u.RawQuery = listener.Addr().String(), "sslmode=disable"
	return u.String()
}

func TestAJobThatReadsFromAFrozenServerObeysSIGTERM(t *testing.T) {
	thorough.SkipUnlessFull(t, "the watchdog takes 40 seconds")
	d := newPostgres(t)
	d.exec("CREATE TABLE items (n int PRIMARY KEY)", "INSERT INTO items SELECT generate_series(1, 6000)", "CREATE TABLE sales (n int)", "INSERT INTO sales VALUES (1)")
	frozen := func(options string) string {
		return strings.Replace(d.table("items", "n int", ", key = 'n'"+options), "'DB'", "'FROZEN'", 1)
	}
	const view = "CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM "
	var stopping sync.WaitGroup
	defer stopping.Wait()
	for trigger, script := range map[string]string{
		"pg_locks":        frozen(polledByN) + view + "items",
		"REPEATABLE READ": frozen("") + view + "items",
		"LIMIT 100001":    frozen("") + d.table("sales", "n int", polledByN) + view + "sales s JOIN items FOR SYSTEM_TIME AS OF now() i ON i.n = s.n",
	} {
		proxy := &freezer{trigger: trigger}
		t.Setenv("FROZEN", proxy.listen(t, os.Getenv("DB")))
		job := sqljob.Serve(t, script, t.TempDir())
		job.Await("true", func() string { return fmt.Sprint(proxy.isFrozen.Load()) })
		stopping.Go(func() {
			job.TryStop()
			sqljob.Contains(t, job.Output(), "the server does not answer")
		})
	}
}
