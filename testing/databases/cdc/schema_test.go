package cdc_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/io/pgio"
)

func TestInheritanceParent(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	d.exec("CREATE TABLE child () INHERITS (items)", "INSERT INTO child VALUES (3)")
	c.expectError("Options.ExcludeChildren")
	d.expectRejection("Options.ExcludeChildren")
	d.ExcludeChildren = true
	c.src = pgio.NewSource[item](d.Options)
	c.restart()
	d.exec("UPDATE items SET n = 1")
	c.expect("update {1 1 a}", "update {2 1 b}")
}

func TestColumnList(t *testing.T) {
	type row struct {
		ID   int64
		Note *string
	}
	d := newDatabase(t, items, two)
	d.requireVersion(15)
	d.publish("TABLE items (id, n)")
	_, err := pgio.NewSource[row](d.Options).Splits(ctx, 1)
	wantError(t, err, "lacks column note")

	d.exec("ALTER TABLE items DROP note")
	c := consume[struct{ ID, N int }](d)
	c.take(all)
	d.exec("ALTER TABLE items ADD note text", "UPDATE items SET n = 1, note = 'a' WHERE id = 1")
	c.expect("update {1 1}") // no field needs the column
	must(t, c.Close())

	d.Publication = "another"
	if got := consume[row](d).take(1); *got[0].Row.Note != "a" {
		t.Errorf("got %v", got)
	}
}

func TestGeneratedKeyColumn(t *testing.T) {
	const create = "CREATE TABLE items (id int, n int, note text DEFAULT '', twice int GENERATED ALWAYS AS (n * 2) STORED, "
	newDatabase(t, create+"PRIMARY KEY (id, twice))").expectRejection("generated column twice")

	d := newDatabase(t, create+"PRIMARY KEY (id, twice, n))", "INSERT INTO items VALUES (1, 1), (1, 2)")
	c := consume[item](d)
	c.take(1)
	c.restart()
	c.expect("snapshot {1 2 }")
}

func TestKeyChangedDuringAnInterruptedSnapshot(t *testing.T) {
	for _, key := range []string{"n, id", "n"} {
		t.Run(key, func(t *testing.T) {
			d := newDatabase(t, "CREATE TABLE items (id int, n int, note text, PRIMARY KEY (id, n))", "INSERT INTO items VALUES (5, 9, 'a'), (6, 1, 'b')")
			c := consume[item](d)
			c.take(1)
			c.restart()
			d.exec("ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (" + key + ")")
			c.expect("truncate {0 0 }", "snapshot {6 1 b}", "snapshot {5 9 a}")
		})
	}
}

func TestDomainsAreEqualInSnapshotAndChanges(t *testing.T) {
	type row struct {
		ID   [16]byte
		Raw  []byte
		Day  time.Time
		Doc  map[string]int
		Tags []string
		At   any
	}
	const insert = `INSERT INTO items VALUES ('00000000-0000-0000-0000-000000000001', '\x00ff', '2026-01-02', '{"a":1}', '{a,b}', '2026-01-02 03:00+02')`
	d := newDatabase(t, `CREATE DOMAIN id AS uuid; CREATE DOMAIN bytes AS bytea; CREATE DOMAIN raw AS bytes; CREATE DOMAIN day AS date;
		CREATE DOMAIN doc AS jsonb; CREATE DOMAIN tags AS text[]; CREATE DOMAIN at AS timestamptz;
		CREATE TABLE items (id id PRIMARY KEY, raw raw, day day, doc doc, tags tags, at at)`, insert)
	c := consume[row](d)
	snapshot := c.take(all)
	d.exec("TRUNCATE items", insert)
	if got, want := c.take(all)[1].Row, snapshot[0].Row; !reflect.DeepEqual(got, want) {
		t.Errorf("the change has %v, and the snapshot %v", got, want)
	}
}

func TestClientTimeZoneDoesNotChangeKeys(t *testing.T) {
	d := newDatabase(t, "CREATE TABLE items (at timestamptz PRIMARY KEY, n int)", "INSERT INTO items VALUES ('2026-01-02 03:00+00')")
	t.Setenv("PGTZ", "Asia/Kolkata")
	c := consume[struct{ At string }](d)
	c.expect("snapshot {2026-01-02 03:00:00+00}")
	for range 12 { // each connection chose at random
		c.restart()
		d.exec("UPDATE items SET n = 1")
		c.expect("update {2026-01-02 03:00:00+00}")
	}
}

func TestKeyTypeOutsideTheSearchPath(t *testing.T) {
	d := newDatabase(t, "CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions",
		"CREATE TABLE items (name extensions.citext, n int, id int, PRIMARY KEY (name, id))", "INSERT INTO items VALUES ('a', 0, 0), ('B', 0, 0), ('c', 0, 0)")
	c := consume[struct {
		Name string
		N    int
	}](d)
	c.take(1)
	c.restart()
	d.exec("UPDATE items SET n = 1")
	c.expect("snapshot {B 1}", "snapshot {c 1}", "update {a 1}")
}
