// Package cdc_test tests io/pgio against a PostgreSQL server.
package cdc_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

var ctx = context.Background()

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A database is private to one test. Its options capture changes to the table "items".
type database struct {
	t testing.TB
	pgio.Options
}

func newDatabase(t testing.TB, statements ...string) database {
	t.Helper()
	server := os.Getenv("MILLRACE_POSTGRES")
	if server == "" {
		t.Skip("enable with: eval $(go run ./testing/services/postgres up)")
	}
	name := "cdc_" + strings.ToLower(rand.Text())
	must(t, execute(server, "CREATE DATABASE "+name))
	u, err := url.Parse(server)
	must(t, err)
	u.Path = name
	d := database{t, pgio.Options{URL: u.String(), Table: "items", Slot: name}}
	t.Cleanup(func() {
		d.dropSlot()
		must(t, execute(server, "DROP DATABASE "+name+" WITH (FORCE)"))
	})
	d.exec(statements...)
	return d
}

// hasICU reports whether the server has the collation "und-x-icu". Some builds of PostgreSQL do not.
func (d database) hasICU() bool { return execute(d.URL, `SELECT '' COLLATE "und-x-icu"`) == nil }

func execute(url string, statements ...string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, sql := range statements {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}

func queryInt(url, sql string) (n int64, err error) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)
	return n, conn.QueryRow(ctx, sql).Scan(&n)
}

func (d database) exec(statements ...string) {
	d.t.Helper()
	must(d.t, execute(d.URL, statements...))
}

func (d database) int(sql string) int64 {
	d.t.Helper()
	n, err := queryInt(d.URL, sql)
	must(d.t, err)
	return n
}

func (d database) ofSlot(expression string) int64 {
	return d.int("SELECT (" + expression + ")::bigint FROM pg_replication_slots WHERE database = current_database()")
}

// confirmed returns the checkpoint's LSN, which is one more than the odd LSN that a reader confirms.
func (d database) confirmed() int64 { return (d.ofSlot("confirmed_flush_lsn - '0/0'") + 1) &^ 1 }

func (d database) dropSlot() {
	eventually(d.t, "the slot is dropped", func() bool {
		return execute(d.URL, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()") == nil
	})
}

func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// A consumer drives a reader as a runner would.
type consumer[T any] struct {
	t   testing.TB
	src source.Source[pgio.Change[T]]
	source.Reader[pgio.Change[T]]
	times []model.Timestamp
}

func consume[T any](d database) *consumer[T] {
	d.t.Helper()
	c := &consumer[T]{t: d.t, src: pgio.NewSource[T](d.Options)}
	splits, err := c.src.Splits(ctx, 1)
	must(d.t, err)
	c.open(splits[0])
	d.t.Cleanup(func() { c.Close() })
	return c
}

func (c *consumer[T]) open(s source.Split) {
	if c.Reader != nil {
		must(c.t, c.Close())
	}
	var err error
	c.Reader, err = c.src.Open(ctx, s)
	must(c.t, err)
}

func (c *consumer[T]) restart() { c.open(c.Position()) }

func (c *consumer[T]) acknowledge(s source.Split) {
	must(c.t, c.src.(source.Acknowledging).Acknowledge(ctx, []source.Split{s}))
}

// read returns the changes committed so far, up to the given limit.
func (c *consumer[T]) read(limit int) (changes []pgio.Change[T], err error) {
	backlog := c.Reader.(source.Backlogged)
	if err := backlog.MarkBacklog(ctx); err != nil {
		return nil, err
	}
	eventually(c.t, "the backlog is read", func() bool {
		_, err = c.Read(ctx, limit-len(changes), func(v *pgio.Change[T], at model.Timestamp) {
			changes, c.times = append(changes, *v), append(c.times, at)
		})
		return err != nil || len(changes) == limit || backlog.BacklogRead()
	})
	return changes, err
}

func (c *consumer[T]) take(limit int) []pgio.Change[T] {
	c.t.Helper()
	changes, err := c.read(limit)
	must(c.t, err)
	return changes
}

const all = 1 << 30

func (c *consumer[T]) expect(want ...string) {
	c.t.Helper()
	var got []string
	for _, change := range c.take(all) {
		text := fmt.Sprint(change.Op, " ", change.Row)
		if change.Before != nil {
			text += fmt.Sprint(" from ", *change.Before)
		}
		if change.Missing != nil {
			text += fmt.Sprint(" without ", change.Missing)
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("got %.80q, want %.80q", got, want)
	}
}

func (c *consumer[T]) expectError(want string) {
	c.t.Helper()
	_, err := c.read(all)
	wantError(c.t, err, want)
}

func wantError(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got error %v, want one with %q", err, want)
	}
}

// requireVersion skips the test on a server before the given major version.
func (d database) requireVersion(major int64) {
	if d.int("SELECT current_setting('server_version_num')::int / 10000") < major {
		d.t.Skipf("enable with: MILLRACE_POSTGRES set to PostgreSQL %d or later", major)
	}
}

func (d database) expectRejection(want string) {
	d.t.Helper()
	_, err := pgio.NewSource[item](d.Options).Splits(ctx, 1)
	wantError(d.t, err, want)
}
