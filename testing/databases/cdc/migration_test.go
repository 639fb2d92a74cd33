package cdc_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model/source"
)

const alteredError = "rows that were already read may be stale"

// accept follows the advice of an error for an event that was harmless.
func (c *consumer[T]) accept(o *pgio.Options, want string) {
	c.t.Helper()
	_, err := c.read(all)
	wantError(c.t, err, want)
	c.acceptError(o, err)
}

// acceptMigration follows the advice of an error for a migration that kept every value.
func (c *consumer[T]) acceptMigration(o *pgio.Options, err error) {
	c.t.Helper()
	wantError(c.t, err, alteredError)
	c.acceptError(o, err)
}

func (c *consumer[T]) acceptError(o *pgio.Options, err error) {
	o.AcceptMigrations += " " + regexp.MustCompile(`add "(\w+)" to Options.AcceptMigrations`).FindStringSubmatch(err.Error())[1]
	c.src = pgio.NewSource[T](*o)
	c.restart()
}

func TestValuesAlteredByDDLFailTheJob(t *testing.T) {
	type row struct {
		ID         int64
		N          *int
		Mood       []string
		Note, Pair string
	}
	d := newDatabase(t, "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN moods AS mood[]; CREATE TYPE size AS ENUM ('s'); CREATE TYPE pair AS (n int, s size)",
		"CREATE TABLE items (id int PRIMARY KEY, n int, mood moods, other int, note varchar(3), pair pair)", "INSERT INTO items VALUES (1, 1, '{ok}', 1, 'a', '(1,s)')")
	c := consume[row](d)
	c.take(all)
	for _, step := range []struct{ sql, column string }{
		{"ALTER TABLE items ALTER n TYPE int USING n * 100", "n"},
		{"ALTER TABLE items ALTER n TYPE bigint", "n"},
		{"ALTER TABLE items ALTER n TYPE int USING n * 100", "n"}, // the earlier ID does not apply
		{"ALTER TABLE items ALTER other TYPE bigint, ADD more float8 DEFAULT random()", ""},
		{"ALTER TABLE items ALTER note TYPE varchar(9)", ""},
		{"ALTER TABLE items ALTER note TYPE text", ""},
		{"ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'", "mood"},
		{"ALTER TYPE mood RENAME VALUE 'fine' TO 'ok'; ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'", "mood"},
		{"ALTER TYPE mood ADD VALUE 'sad' BEFORE 'fine'", ""},
		{"ALTER TYPE size RENAME VALUE 's' TO 'small'", "pair"},
		{"ALTER TYPE pair DROP ATTRIBUTE n", "pair"},
		{"ALTER TABLE items ALTER n SET NOT NULL", ""},
		{"VACUUM FULL items", ""},
		{"ALTER TABLE items ALTER n DROP NOT NULL; CLUSTER items USING items_pkey", ""},
		{"ALTER TABLE items DROP n, ADD n int DEFAULT 7", "n"},
		{"ALTER TABLE items DROP n", ""},
		{"ALTER TABLE items ADD n int DEFAULT 4", "n"},
		{"ALTER TABLE items ADD noise float8 DEFAULT random()", ""}, // stores the default of n in the rows
		{"ALTER TABLE items ALTER n TYPE int USING n * 2", "n"},
	} {
		t.Log(step.sql)
		c.restart()
		d.exec(step.sql)
		if step.column != "" {
			_, err := c.read(all)
			if wantError(t, err, "columns ["+step.column+"]"); !errors.Is(err, source.ErrChanged) {
				t.Errorf("%v would be retried", err)
			}
			c.acceptMigration(&d.Options, err)
		}
		c.expect()
	}
	must(t, c.Close())
	if got := consume[row](d).take(all); len(got) != 1 || *got[0].Row.N != 8 || got[0].Row.Mood[0] != "fine" {
		t.Errorf("got %v", got)
	}
}

func TestARenamedColumnDoesNotMakeItsFieldNil(t *testing.T) {
	type row struct {
		ID int
		N  *int
	}
	type tagged struct {
		ID int
		N  *int `db:"amount"`
	}
	const rename = "ALTER TABLE items RENAME n TO amount; UPDATE items SET amount = 5 WHERE id = 1"
	for want, sql := range map[string]string{`tag the field db:"amount"`: rename, "as after a rename": rename + "; ALTER TABLE items RENAME amount TO n"} {
		d := newDatabase(t, items, two)
		c := consume[row](d)
		c.take(all)
		before := c.Position()
		d.exec(sql)
		c.accept(&d.Options, want)
		c.expect("update {1 <nil>}")
		must(t, c.Close())
		if sql != rename {
			continue
		}

		d.AcceptMigrations = ""
		edited := &consumer[tagged]{t: t, src: pgio.NewSource[tagged](d.Options)}
		edited.open(before)
		if got := edited.take(all); len(got) != 1 || *got[0].Row.N != 5 {
			t.Errorf("got %v", got)
		}
		must(t, edited.Close())
	}
}

func TestAcceptedMigrationLosesNoChange(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	c.restart()
	d.exec(updateFirst, "ALTER TABLE items ALTER n TYPE smallint", "UPDATE items SET n = 5 WHERE id = 2")
	_, err := c.read(all)
	c.acceptMigration(&d.Options, err)
	c.expect("update {1 1 a}", "update {2 5 b}")
	d.AcceptMigrations = ""
	c.src = pgio.NewSource[item](d.Options)
	c.restart()
	c.expect()
}

func TestValuesAlteredDuringAnInterruptedSnapshot(t *testing.T) {
	d := newDatabase(t, "CREATE TYPE mood AS ENUM ('a', 'b'); CREATE TABLE items (id int PRIMARY KEY, n int, note mood)", two)
	c := consume[item](d)
	c.take(1)
	c.restart()
	d.exec("ALTER TYPE mood RENAME VALUE 'a' TO 'c'")
	c.expect("truncate {0 0 }", "snapshot {1 0 c}", "snapshot {2 0 b}")
}

// The session has read the whole snapshot before the migration, and the job has received only a part of it.
func TestADrainNoticesValuesAlteredDuringTheSnapshot(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(1)
	eventually(t, "the stream has passed its first check of the catalog", func() bool {
		return d.int("SELECT count(*) FROM pg_stat_replication JOIN pg_replication_slots ON pid = active_pid WHERE reply_time IS NOT NULL AND slot_name = '"+d.Slot+"'") == 1
	})

	d.exec("ALTER TABLE items ALTER note TYPE text USING upper(note)")
	c.expectError(alteredError)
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
