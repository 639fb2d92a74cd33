package cdc_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

func TestValuesAlteredByDDLAreReported(t *testing.T) {
	type row struct {
		ID   int64
		N    *int
		Mood []string
	}
	d := newDatabase(t, "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN moods AS mood[]",
		"CREATE TABLE items (id int PRIMARY KEY, n int, mood moods, other int)", "INSERT INTO items VALUES (1, 1, '{ok}', 1)")
	c := consume[row](d)
	c.take(all)
	for _, step := range []struct{ sql, column string }{
		{"ALTER TABLE items ALTER n TYPE int USING n * 100", "n"},
		{"ALTER TABLE items ALTER other TYPE bigint, ADD more float8 DEFAULT random()", ""},
		{"ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'", "mood"},
		{"ALTER TYPE mood ADD VALUE 'sad' BEFORE 'fine'", ""},
		{"ALTER TABLE items ALTER n SET NOT NULL", ""},
		{"VACUUM FULL items", ""},
		{"ALTER TABLE items DROP n, ADD n int DEFAULT 7", "n"},
		{"ALTER TABLE items DROP n", "n"},
		{"ALTER TABLE items ADD n int DEFAULT 8", "n"},
	} {
		c.restart()
		d.exec(step.sql)
		var log lockedLog
		logged, backlog := ctxlog.WithLogger(ctx, slog.New(slog.NewTextHandler(&log, nil))), c.Reader.(source.Backlogged)
		must(t, backlog.MarkBacklog(logged))
		eventually(t, "the backlog is read", func() bool {
			_, err := c.Read(logged, 1, func(*pgio.Change[row], model.Timestamp) {})
			must(t, err)
			return backlog.BacklogRead()
		})
		if log.has(alteredWarning) != (step.column != "") || step.column != "" && !log.has("columns=["+step.column+"]") {
			t.Errorf("%s: got the log %q, want a warning for %q", step.sql, log.text, step.column)
		}
	}
	must(t, c.Close())
	if got := consume[row](d).take(all); len(got) != 1 || *got[0].Row.N != 8 || got[0].Row.Mood[0] != "fine" {
		t.Errorf("got %v", got)
	}
}

func TestTableAttachedToAParentThatIsPublishedAsTheRoot(t *testing.T) {
	const attach, detach = "ALTER TABLE parent ATTACH PARTITION items DEFAULT;", "; ALTER TABLE parent DETACH PARTITION items"
	for name, sql := range map[string]string{"attached": attach + updateFirst, "truncated": attach + "TRUNCATE items", "detached again": attach + updateFirst + detach} {
		for _, publication := range []string{"ALL TABLES", "TABLE items, parent"} {
			t.Run(name+"/"+publication, func(t *testing.T) {
				d := newDatabase(t, items, two, "CREATE TABLE parent (LIKE items INCLUDING ALL) PARTITION BY RANGE (id)")
				d.publish(publication + " WITH (publish_via_partition_root)")
				c := consume[item](d)
				c.take(all)
				d.exec("INSERT INTO items VALUES (3)")
				c.expect("insert {3 0 }")
				d.exec(sql)
				c.expectError("set Options.Publication to a new name")
				must(t, c.Close())
				d.Publication = "another"
				c = consume[item](d)
				c.take(all)
				d.exec("INSERT INTO items VALUES (4)")
				c.expect("insert {4 0 }")
			})
		}
	}
}

func TestKeyThatIsStoredOutOfLine(t *testing.T) {
	d := newDatabase(t, "CREATE TABLE items (id int, n int, note text PRIMARY KEY); ALTER TABLE items ALTER note SET STORAGE EXTERNAL",
		"INSERT INTO items VALUES (1, 0, repeat('x', 2500))")
	c := consume[item](d)
	c.take(all)
	d.exec(updateFirst, "DELETE FROM items")
	key := strings.Repeat("x", 2500)
	c.expect("update {1 1 "+key+"}", "delete {0 0 "+key+"} without [ID N]")
}

func TestTimesOutsideTheUsualYears(t *testing.T) {
	type row struct {
		ID        int
		At, Local time.Time
	}
	d := newDatabase(t, "CREATE TABLE items (id int PRIMARY KEY, at timestamptz, local timestamp)")
	c := consume[row](d)
	c.take(all)
	for text, want := range map[string]string{"0001-12-31 23:40:28 BC": "0000-12-31 23:40:28", "0005-02-29 12:00 BC": "-0004-02-29 12:00:00", "15000-12-31 23:40:28.5": "15000-12-31 23:40:28.5"} {
		d.exec(fmt.Sprintf("SET timezone = UTC; DELETE FROM items; INSERT INTO items VALUES (1, '%s', '%[1]s')", text))
		if got := c.take(all); fmt.Sprint(got[len(got)-1].Row) != fmt.Sprintf("{1 %s +0000 UTC %[1]s +0000 UTC}", want) {
			t.Errorf("%s: got %v", text, got)
		}
	}
	d.exec("UPDATE items SET at = 'infinity'")
	c.expectError("to a string for a value such as infinity")
	u := &consumer[struct{ At string }]{t: t, src: pgio.NewSource[struct{ At string }](d.Options)}
	must(t, c.Close())
	u.open(c.Position())
	defer u.Close()
	u.expect("update {infinity}")
}

func TestKeyBecomesDeferrableWhileStreaming(t *testing.T) {
	const replaceKey = "ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (id)"
	d := newDatabase(t, items, two, full)
	c := consume[item](d)
	c.take(all)
	d.exec(replaceKey+" DEFERRABLE", "UPDATE items SET id = 3 - id")
	c.expectError("deferrable")
	must(t, c.Close())
	d.exec(replaceKey)
	consume[item](d).expect("snapshot {1 0 b}", "snapshot {2 0 a}")
}
