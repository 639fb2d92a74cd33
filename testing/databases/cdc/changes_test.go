package cdc_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
)

type item struct {
	ID   int64
	N    int
	Note string
}

const (
	items = "CREATE TABLE items (id bigint PRIMARY KEY, n int NOT NULL DEFAULT 0, note text NOT NULL DEFAULT ''); ALTER TABLE items ALTER note SET STORAGE EXTERNAL"
	two   = "INSERT INTO items VALUES (1, 0, 'a'), (2, 0, 'b')"
	large = "INSERT INTO items VALUES (9, 0, repeat('x', 9000))"
	full  = "ALTER TABLE items REPLICA IDENTITY FULL"
)

var largeNote = strings.Repeat("x", 9000)

func TestSnapshotThenEveryKindOfChange(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	d.exec("UPDATE items SET n = 1 WHERE id = 1") // after the slot's creation, but before the snapshot
	c.expect("snapshot {1 1 a}", "snapshot {2 0 b}")
	before := model.TimestampOf(time.Now())
	d.exec("INSERT INTO items VALUES (3, 0, '')", "UPDATE items SET n = 2 WHERE id = 1", "UPDATE items SET id = 4 WHERE id = 2",
		"BEGIN; DELETE FROM items; ROLLBACK", "DELETE FROM items WHERE id = 3", "TRUNCATE items")
	after := model.TimestampOf(time.Now())
	c.expect("insert {3 0 }", "update {1 2 a}", "delete {2 0 } without [N Note]", "insert {4 0 b}", "delete {3 0 } without [N Note]", "truncate {0 0 }")
	if c.times[1] != 0 || c.times[2] < before || c.times[7] > after || !slices.IsSorted(c.times) {
		t.Errorf("event times are %v, want the epoch, then commit times in [%v, %v]", c.times, before, after)
	}
	d.exec(full, two, "UPDATE items SET n = 5 WHERE id = 1", "DELETE FROM items WHERE id = 2")
	c.expect("insert {1 0 a}", "insert {2 0 b}", "update {1 5 a} from {1 0 a}", "delete {2 0 b}")
}

func TestTransactionOpenDuringTheSnapshotIsStreamed(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	conn, err := pgx.Connect(ctx, d.URL)
	must(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "BEGIN; SAVEPOINT s; UPDATE items SET n = 1 WHERE id = 1; RELEASE s")
	must(t, err)
	d.exec("UPDATE items SET n = 2 WHERE id = 2")
	c.expect("snapshot {1 0 a}", "snapshot {2 2 b}")
	_, err = conn.Exec(ctx, "COMMIT")
	must(t, err)
	c.expect("update {1 1 a}")
}

func TestResumedSnapshotHasNoGapOrOverlap(t *testing.T) {
	type row struct {
		Name string `db:"The Name"`
		N    int
	}
	// In this collation a < B < c < D, unlike in byte order.
	d := newDatabase(t)
	if !d.hasICU() {
		t.Skip("enable with a PostgreSQL server that was built with ICU")
	}
	d.exec(`CREATE TABLE "My ""Items" (n int, part int DEFAULT 0, "The Name" varchar(9) COLLATE "und-x-icu", PRIMARY KEY ("The Name", part))`)
	d.Table, d.Publication = `public."My ""Items"`, `It's "mine"`
	d.exec("INSERT INTO " + d.Table + " VALUES (0, 0, 'a'), (0, 0, 'B'), (0, 0, 'c'), (0, 0, 'D')")
	c := consume[row](d)
	for range 2 {
		c.take(1)
		c.restart()
		for _, name := range []string{"a", "B", "c", "D"} {
			d.exec("UPDATE " + d.Table + ` SET n = n + 1 WHERE "The Name" = '` + name + "'")
		}
	}
	d.exec("UPDATE "+d.Table+` SET "The Name" = 'e' WHERE "The Name" = 'a'`, "UPDATE "+d.Table+` SET "The Name" = 'A' WHERE "The Name" = 'D'`)
	c.expect("snapshot {c 2}", "snapshot {e 2}", "update {a 1}", "update {a 2}", "update {B 2}", "delete {a 0} without [N]", "insert {A 2}")
}

func TestTruncateDuringAnInterruptedSnapshot(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(1)
	c.restart()
	d.exec("TRUNCATE items", "INSERT INTO items VALUES (0, 0, 'new'), (7, 0, 'new')")
	c.expect("truncate {0 0 }", "snapshot {0 0 new}", "snapshot {7 0 new}")
}

func TestResumeWithinAnAcknowledgedTransaction(t *testing.T) {
	d := newDatabase(t, items)
	c := consume[item](d)
	c.expect()
	d.exec("INSERT INTO items SELECT generate_series(1, 1000)")
	for i, next := 0, int64(1); next <= 1000; i++ {
		for _, change := range c.take(299) {
			if change.Row.ID != next {
				t.Fatalf("got row %d, want %d", change.Row.ID, next)
			}
			next++
		}
		if i%2 == 0 {
			c.acknowledge(c.Position())
			c.restart()
		} else {
			c.restart()
			c.acknowledge(c.Position())
		}
	}
	c.expect()
}

// resumed is a source that starts at a fixed position.
type resumed struct {
	source.Source[pgio.Change[item]]
	at source.Split
}

func (r resumed) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{r.at}, nil
}

func TestSourceContract(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(1)
	c.restart()
	at := c.Position()
	d.exec("UPDATE items SET n = 1; UPDATE items SET n = 2", "DELETE FROM items WHERE id = 1")
	want := c.take(all)
	if len(want) != 4 {
		t.Fatalf("got %v, want a snapshot row and three changes", want)
	}
	must(t, c.Close())
	sourcetest.Check(t, resumed{c.src, at}, want)
}

func TestOnlyAcknowledgedPositionsAreConfirmed(t *testing.T) {
	d := newDatabase(t, items, two, "CREATE TABLE other (n int)")
	c := consume[item](d)
	c.take(all)
	old, confirmed := c.Position(), d.confirmed()
	d.exec("DELETE FROM items", "INSERT INTO other SELECT generate_series(1, 1000)")
	now, end := model.TimestampOf(time.Now()), d.int("SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint")
	eventually(t, "the watermark of the idle table advances", func() bool { c.take(all); return c.Watermark() > now })
	if got := d.confirmed(); got != confirmed {
		t.Fatalf("the slot moved from %d to %d without an acknowledgement", confirmed, got)
	}
	c.acknowledge(c.Position())
	eventually(t, "the slot passes the other table's changes", func() bool { return d.confirmed() >= end })

	d.exec(two)
	c.take(all)
	c.restart()
	confirmed = d.confirmed()
	c.acknowledge(c.Position())
	if d.confirmed() <= confirmed {
		t.Error("an acknowledgement without an open reader did not advance the slot")
	}
	c.open(old)
	c.expectError("ahead of the checkpoint")
}

type lockedLog struct {
	sync.Mutex
	text string
}

func (l *lockedLog) Write(b []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	l.text += string(b)
	return len(b), nil
}

func (l *lockedLog) has(s string) bool {
	l.Lock()
	defer l.Unlock()
	return strings.Contains(l.text, s)
}

func TestLagIsReportedWithoutThePassword(t *testing.T) {
	d := newDatabase(t, items, two)
	d.WarnRetainedBytes = 100_000
	c := consume[item](d)
	var log lockedLog
	_, err := c.Read(ctxlog.WithLogger(ctx, slog.New(slog.NewTextHandler(&log, nil))), 0, nil)
	must(t, err)
	d.exec("INSERT INTO items SELECT generate_series(3, 5000)")
	eventually(t, "the lag is reported", func() bool {
		p := c.Progress()
		return p.Total-p.Done > 100_000 && log.has("retains WAL")
	})
	u, _ := url.Parse(d.URL)
	if password, set := u.User.Password(); set && (log.has(password) || strings.Contains(string(c.Position().Position), password)) {
		t.Error("the log or the position contains the password")
	}
	u.User = url.UserPassword("postgres", "wrong-secret")
	d.URL = u.String()
	if _, err := pgio.NewSource[item](d.Options).Splits(ctx, 1); err != nil && strings.Contains(err.Error(), "wrong-secret") {
		t.Errorf("the error contains the password: %v", err)
	}
}

func TestUnchangedToastValues(t *testing.T) {
	d := newDatabase(t, items, large)
	c := consume[item](d)
	c.take(all)
	d.exec("UPDATE items SET n = 1")
	c.expectError("set Options.PartialUpdates")
	d.PartialUpdates = true
	c.src = pgio.NewSource[item](d.Options)
	c.restart()
	c.expect("update {9 1 } without [Note]")
	d.exec(full, "UPDATE items SET n = 2")
	c.expect(fmt.Sprintf("update {9 2 %s} from {9 1 %[1]s}", largeNote))
}

func TestAddedAndDroppedColumns(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	d.exec("ALTER TABLE items ADD extra int DEFAULT 7", "UPDATE items SET n = 1 WHERE id = 1")
	c.expect("update {1 1 a}")
	c.restart()
	d.exec("ALTER TABLE items DROP n", "UPDATE items SET note = 'c' WHERE id = 1")
	stopped := c.Position()
	c.expectError("field N has no column")
	type upgraded struct {
		ID    int64
		N     *int
		Old   int `db:"-"`
		Note  string
		Extra int
	}
	u := &consumer[upgraded]{t: t, src: pgio.NewSource[upgraded](d.Options)}
	u.open(c.Position())
	defer u.Close()
	u.expect("update {1 <nil> 0 c 7}")
	must(t, u.Close())

	type tagged struct {
		ID   int64
		N    int `db:"-"`
		Note string
	}
	v := &consumer[tagged]{t: t, src: pgio.NewSource[tagged](d.Options)}
	v.open(stopped)
	defer v.Close()
	v.expect("update {1 0 c}")
}

func TestTypesAreEqualInSnapshotAndChanges(t *testing.T) {
	type row struct {
		ID, Mood  string
		ValidFrom time.Time
		Price     float64
		Tags      []string
		Doc       map[string]int
		Raw       []byte
		Positive  int
		Null      *string
		OK        bool
	}
	const insert = `INSERT INTO items VALUES ('00000000-0000-0000-0000-000000000001', 'ok', '2026-01-02 03:04:05.678+02', 1.25, '{é,"b c"}', '{"a":1}', '\x00ff', 3, NULL, true)`
	d := newDatabase(t, "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN positive AS int",
		`CREATE TABLE items (id uuid PRIMARY KEY, mood mood, valid_from timestamptz, price numeric, tags text[], doc jsonb, raw bytea, positive positive, "null" text, ok bool)`, insert)
	d.exec("ALTER DATABASE " + d.Slot + " SET datestyle = German")
	c := consume[row](d)
	const want = " {00000000-0000-0000-0000-000000000001 ok 2026-01-02 01:04:05.678 +0000 UTC 1.25 [é b c] map[a:1] [0 255] 3 <nil> true}"
	c.expect("snapshot" + want)
	d.exec("TRUNCATE items", insert)
	c.take(1)
	c.expect("insert" + want)
	d.exec("UPDATE items SET price = NULL")
	c.expectError("reading column price into field Price")
}

func TestLostSlotOrTable(t *testing.T) {
	for want, damage := range map[string]func(database){
		"the slot no longer exists": database.dropSlot,
		"ahead of the checkpoint": func(d database) {
			d.dropSlot()
			d.exec("DELETE FROM items", "SELECT pg_create_logical_replication_slot('"+d.Slot+"', 'pgoutput')")
		},
		"the table was recreated":      func(d database) { d.exec("DROP TABLE items", items) },
		"does not publish all changes": func(d database) { d.exec("ALTER PUBLICATION " + d.Slot + " DROP TABLE items") },
	} {
		t.Run(want, func(t *testing.T) {
			d := newDatabase(t, items, two)
			c := consume[item](d)
			c.take(all)
			c.restart()
			damage(d)
			var err error
			eventually(t, "reading fails", func() bool { _, err = c.Read(ctx, 1, nil); return err != nil })
			wantError(t, err, want)
			d.Publication = "another"
			consume[item](d).take(all) // reading from scratch with a new publication recovers
		})
	}
}

func TestUnsuitableTablesAreRejected(t *testing.T) {
	for want, create := range map[string]string{
		"does not exist":          "SELECT 1",
		"no primary key":          "CREATE TABLE items (id int, n int, note text)",
		"views":                   "CREATE VIEW items AS SELECT 1 AS id",
		"field Note matches none": "CREATE TABLE items (id int PRIMARY KEY, n int, note text GENERATED ALWAYS AS ('a') STORED)",
		"replica identity":        items + "; ALTER TABLE items REPLICA IDENTITY NOTHING",
	} {
		d := newDatabase(t, create)
		_, err := pgio.NewSource[item](d.Options).Splits(ctx, 1)
		wantError(t, err, want)
		if d.int("SELECT count(*) FROM pg_publication") != 0 {
			t.Errorf("%s: a publication was created", want)
		}
	}
}
