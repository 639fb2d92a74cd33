package sqltables_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAnotherTypeStopsTheJobBeforeAValueIsMisread(t *testing.T) {
	const skips = ", on_error = 'skip'"
	for _, c := range []struct{ name, options, column, migration, want string }{
		{"not a bad row", viaCDC, "flag", "ALTER TABLE t ALTER flag TYPE text USING 'active'", "active"},
		{"leading zeros", viaCDC + ", share_slot = false", "zip", "ALTER TABLE t ALTER zip TYPE text USING '00501'", "00501"},
		{"polled", viaDatabase + polledByN, "ratio", "ALTER TABLE t ALTER ratio TYPE float8; UPDATE t SET ratio = 1234567.891, n = 2", "1234567.891"},
		{"unused but skipped", viaCDC + skips, "n", "ALTER TABLE t ALTER flag TYPE text USING 'active'; UPDATE t SET n = 2", "2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newPostgres(t)
			dir := t.TempDir()
			d.exec("CREATE TABLE t (id int PRIMARY KEY, flag bool, zip int, ratio real, n int); INSERT INTO t VALUES (1, true, 1, 1, 1)",
				"CREATE TABLE result (k int PRIMARY KEY, v text)")
			result := d.text("SELECT replace(v, 'true', '1') FROM result")
			script := "SET on_error = 'skip';" + inferredTable("t", c.options) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT id, " + c.column + "::text FROM t"
			job := sqljob.Serve(t, script, dir)
			job.Await("1", result)
			d.exec(c.migration)
			job.Fails("now has the type", "start the job again")
			sqljob.Equal(t, result(), "1")
			runUntil(t, script, dir, c.want, result, "-allow-dropped-state")
		})
	}
}

func TestAWidenedColumnOfASinkIsNotRounded(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	d.exec("ALTER TABLE result ALTER v TYPE numeric(10,1)")
	job := sqljob.Serve(t, itemsScript("", "price"), dir)
	job.Await("1:10", result)
	d.exec("ALTER TABLE result ALTER v TYPE numeric(10,2)", "UPDATE items SET price = 0.04")
	job.Fails("column v now has the type numeric(10,2)")
	sqljob.Equal(t, result(), "1:10")
	runUntil(t, itemsScript("", "price"), dir, "1:0.04", result)
}

func TestASimilarNameDoesNotReplaceADroppedColumn(t *testing.T) {
	d, result := newSales(t)
	d.exec("ALTER TABLE items ADD userid int DEFAULT 1, ADD user_id int DEFAULT 500")
	job := sqljob.Serve(t, itemsScript("", "userid"), t.TempDir())
	job.Await("1:1", result)
	d.exec("ALTER TABLE items DROP userid")
	job.Fails("column userid was dropped")
	sqljob.Equal(t, result(), "1:1")
}

func TestExplainLeavesAStoredJobAlone(t *testing.T) {
	_, result := newSales(t)
	dir := t.TempDir()
	runUntil(t, "SET plan_version = 1;"+itemsScript("", "price"), dir, "1:10", result)
	plan := sqljob.Run(t, inferredTable("items", viaCDC)+"EXPLAIN SELECT price FROM items", "-state-dir", dir, "-allow-dropped-state")
	sqljob.Contains(t, plan, "plan version 1")
	sqljob.Run(t, itemsScript("", "price"), "-state-dir", dir, "-plan-diff", "-strict", "-forbid-rebuild")
}

func TestTheDatabaseTellsAnExchangeFromDuplicates(t *testing.T) {
	start := func(t *testing.T, index, update string) (*sqljob.Job, *database, string) {
		d := newPostgres(t)
		dir := t.TempDir()
		d.exec("CREATE TABLE t (id int PRIMARY KEY, name text, a int, b int); CREATE TABLE result (LIKE t INCLUDING ALL)",
			"INSERT INTO t VALUES (1, 'Ann', 1, 1), (2, 'Bob', 2, 2), (3, 'c', 2, 1), (4, 'd', 1, 2)", "CREATE UNIQUE INDEX ON result "+index)
		script := inferredTable("t", viaCDC) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT * FROM t"
		job := sqljob.Serve(t, script, dir, "-quarantine-after=1")
		job.Await("4", d.text("SELECT count(*) FROM result"))
		d.exec("UPDATE t SET " + update + " WHERE id < 3; INSERT INTO t VALUES (5, 'e', 5, 5)")
		return job, d, dir
	}
	t.Run("exchange", func(t *testing.T) {
		job, d, dir := start(t, "(lower(name))", "name = CASE id WHEN 1 THEN 'bob' ELSE 'ann' END")
		job.Await("bob ann", d.text("SELECT name FROM result WHERE id < 3 ORDER BY id"))
		sqljob.Equal(t, quarantined(t, dir), "")
	})
	t.Run("duplicates", func(t *testing.T) {
		job, d, _ := start(t, "(a, b)", "a = 3 - a")
		job.Await("e", d.text("SELECT name FROM result WHERE id = 5"))
	})
}

func TestAColumnOfATemporalJoinCountsAsUsed(t *testing.T) {
	d, result := newSales(t)
	d.exec("INSERT INTO sales (item) VALUES (0)") // it advances the watermark
	script := "SET on_error = 'skip';" + inferredTable("items", viaCDC) + inferredTable("result", viaDatabase) +
		d.table("sales", "n int, item int, at timestamptz, WATERMARK FOR at AS at", polledByN) +
		"INSERT INTO result SELECT s.n, price FROM sales s JOIN items FOR SYSTEM_TIME AS OF s.at ON id = item"
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("1:10", result)
	d.exec("ALTER TABLE items RENAME price TO cost")
	job.Fails("column price was dropped")
}

func TestAColumnOfALookupCountsAsUsed(t *testing.T) {
	d, result := newSales(t)
	script := inferredTable("items", viaDatabase+", lookup_every = '1 s'") + inferredTable("result", viaDatabase) + d.table("sales", "n int, item int", polledByN) +
		"INSERT INTO result SELECT s.n, price FROM sales s JOIN items FOR SYSTEM_TIME AS OF now() ON id = item"
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("1:10", result)
	d.exec("ALTER TABLE items ALTER price TYPE numeric(12,4)", "UPDATE items SET price = 0.0049")
	job.Fails("column price has the value 0.0049")
}
