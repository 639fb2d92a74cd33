package cdc_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestRemediesOfTheFirstStart(t *testing.T) {
	run := func(sql string) func(*database) { return func(d *database) { d.exec(sql) } }
	takeSlot := func(d *database) {
		other := newDatabase(d.t, items)
		other.Slot = d.Slot
		consume[item](other)
	}
	for name, test := range map[string]struct {
		damage func(*database)
		want   string
		remedy func(*database)
	}{
		"absent table": {func(d *database) { d.Table = "itmes" }, "check Options.Table", func(d *database) { d.Table = "items" }},
		"view":         {func(d *database) { d.exec("CREATE VIEW v AS TABLE items"); d.Table = "v" }, "name an ordinary or partitioned table", func(d *database) { d.Table = "items" }},
		"no key":       {run("ALTER TABLE items DROP CONSTRAINT items_pkey"), "add a primary key", run("ALTER TABLE items ADD PRIMARY KEY (id)")},
		"generated key": {
			run("ALTER TABLE items DROP CONSTRAINT items_pkey, ADD g int GENERATED ALWAYS AS (n) STORED, ADD PRIMARY KEY (id, g)"),
			"use a primary key of ordinary columns",
			run("ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (id)"),
		},
		"slot of another database": {takeSlot, "set Options.Slot to another name", func(d *database) { d.Slot += "_own" }},
		"unused slot":              {takeSlot, "drop the slot if it is unused", func(d *database) { d.exec("SELECT pg_drop_replication_slot('" + d.Slot + "')") }},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, items, two)
			test.damage(&d)
			d.expectRejection(test.want)
			test.remedy(&d)
			c := consume[item](d)
			c.expect("snapshot {1 0 a}", "snapshot {2 0 b}")
			d.exec(updateFirst)
			c.expect("update {1 1 a}")
		})
	}
}

func TestFullIdentityAndANewSnapshotSupplyLargeValues(t *testing.T) {
	d := newDatabase(t, items, large)
	c := consume[item](d)
	c.take(all)
	d.exec("UPDATE items SET n = 1")
	c.expectError("REPLICA IDENTITY FULL")
	must(t, c.Close())

	d.exec(full)
	c = consume[item](d)
	c.take(all)
	d.exec("UPDATE items SET n = 2")
	if got := c.take(all); len(got) != 1 || got[0].Row != (item{9, 2, largeNote}) {
		t.Errorf("got %.80v", got)
	}
}

func TestExcludedFieldResumesAfterItsColumnWasDropped(t *testing.T) {
	type excluding struct {
		ID   int64
		N    int32
		Note string `db:"-"`
	}
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	checkpoint := c.Position()
	d.exec("ALTER TABLE items DROP note", updateFirst)
	c.expectError(`db:"-"`)
	must(t, c.Close())

	resumed := consume[excluding](d)
	resumed.open(checkpoint)
	resumed.expect("update {1 1 }")
}

// useSecondServer starts another server, on which newDatabase then creates its databases.
func useSecondServer(t *testing.T) {
	program, _, found := strings.Cut(os.Getenv("MILLRACE_POSTGRES_CONTROL"), " ")
	if !found {
		t.Skipf("enable with: MILLRACE_POSTGRES_CONTROL='PATH %%s', where PATH is the built testing/services/postgres")
	}
	dir, err := os.MkdirTemp("", "second") // the server's user cannot enter t.TempDir
	must(t, err)
	output, err := exec.Command(program, "up", "-dir", dir, "-port", "25439").Output()
	t.Cleanup(func() { must(t, exec.Command(program, "down", "-dir", dir).Run()) })
	must(t, err)
	_, url, _ := strings.Cut(strings.TrimSpace(string(output)), "=")
	t.Setenv("MILLRACE_POSTGRES", url)
	t.Setenv("MILLRACE_POSTGRES_CONTROL", program+" %s -dir "+dir)
}

func TestTheSourceStartsOnceTheServerHasLogicalWAL(t *testing.T) {
	useSecondServer(t)
	d := newDatabase(t, items, two, "ALTER SYSTEM SET wal_level = replica")
	control(t, "backup") // restarts the server
	d.expectRejection("run ALTER SYSTEM SET wal_level = logical, and restart the server")

	d.exec("ALTER SYSTEM SET wal_level = logical")
	control(t, "backup")
	consume[item](d).expect("snapshot {1 0 a}", "snapshot {2 0 b}")
}

func TestTableOfAnotherServerDoesNotReplaceTheRows(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		home := j.URL
		useSecondServer(t)
		other := newDatabase(t, items, two, otherTable, editRows)
		j.URL = other.URL
		j.expectFailure("the checkpoint belongs to another server; correct Options.URL")

		j.URL = home
		j.start()
		j.expectStreaming()
		j.stop()

		j.URL = other.URL
		j.Reread = "moved"
		j.start()
		j.expect(append(editedRows[:3:3], "99 deleted")...)
		j.stop()
		j.URL = home
	})
}
