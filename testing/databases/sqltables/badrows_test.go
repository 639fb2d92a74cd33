package sqltables_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAnInvalidValueMattersOnlyToTheQueriesThatUseIt(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec("CREATE TABLE items (id int PRIMARY KEY, n int, due date)", "INSERT INTO items VALUES (1, 10, 'infinity'), (2, 20, '2026-01-01')",
		"CREATE TABLE copy (id int PRIMARY KEY, n int, due date)")
	tables := d.cdc("id int PRIMARY KEY, n int NOT NULL, due date") + d.table("copy", "id int PRIMARY KEY, n int, due date", "")
	copied := d.text("SELECT concat_ws(':', id, n, due) FROM copy ORDER BY id")
	job := sqljob.Serve(t, tables+"INSERT INTO copy (id, n) SELECT id, n FROM items", dir)
	job.Await("1:10 2:20", copied)
	job.Stop()

	// The stored value must not count as NULL for a query that is added later.
	const copyAll = "INSERT INTO copy SELECT * FROM items"
	sqljob.Serve(t, tables+copyAll, dir, "-restart=none").Fails("row (id=1, n=10) of table items", "column due has a value that is not a valid date")
	d.exec("UPDATE items SET due = NULL WHERE id = 1")
	job = sqljob.Serve(t, tables+"INSERT INTO copy (id, n) SELECT id, n + 1 FROM items", dir)
	d.exec("UPDATE items SET n = 11 WHERE id = 1")
	job.Await("1:12 2:21", copied)
	job.Stop()

	// Correcting the row in the source is enough.
	job = sqljob.Serve(t, tables+copyAll, dir, "-restart=none")
	job.Await("1:11 2:20:2026-01-01", copied)
	d.exec("UPDATE items SET n = NULL WHERE id = 2")
	job.Fails("row (id=2, due='2026-01-01') of table items", "column n has a value", "declared NOT NULL")
	d.exec("UPDATE items SET n = 22 WHERE id = 2")
	sqljob.Serve(t, tables+copyAll, dir).Await("1:11 2:22:2026-01-01", copied)
}

const rejectedTable = "CREATE TABLE rejected WITH (connector = 'rejected-rows');"

func TestSkippedRowsOfACapturedTableLeaveIt(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec("CREATE TABLE items (id text PRIMARY KEY, n text)", "INSERT INTO items VALUES ('1', '10'), ('2', '20'), ('x', '30')",
		"CREATE TABLE copy (id int PRIMARY KEY, n int)", "CREATE TABLE bad (kind text, origin text, input text, reason text)")
	script := rejectedTable + d.cdc("id int PRIMARY KEY, n int") + d.table("copy", "id int PRIMARY KEY, n int", "") +
		d.table("bad", "kind text, origin text, input text, reason text", "") + "INSERT INTO copy SELECT * FROM items; INSERT INTO bad SELECT * FROM rejected"
	sqljob.Serve(t, script, dir).Fails(`the row with id = "x"`, "add on_error = 'skip'")

	copied := d.text("SELECT concat(id, ':', n) FROM copy ORDER BY id")
	job := sqljob.Serve(t, strings.Replace(script, "slot =", "on_error = 'skip', slot =", 1), dir)
	job.Await("1:10 2:20", copied)
	d.exec("UPDATE items SET n = 'many' WHERE id = '1'; DELETE FROM items WHERE id = 'x'")
	job.Await("2:20", copied)
	job.Await(`table items: the row with id = "1" {"id":"1","n":"many"} table items: the row with id = "x" {"id":"x","n":"30"}`,
		d.text("SELECT concat(origin, ' ', input) FROM bad WHERE kind = 'invalid' AND reason LIKE '%is not a valid integer%' ORDER BY 1"))
	d.exec("UPDATE items SET n = '11' WHERE id = '1'")
	job.Await("1:11 2:20", copied)
}

func TestAnEditRebuildsTheFailedRowsOfACapturedTable(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec("CREATE TABLE items (id int PRIMARY KEY, n int)", "INSERT INTO items VALUES (1, 1), (2, 0), (3, 2)",
		"CREATE TABLE copy (id int PRIMARY KEY, n int)", "CREATE TABLE bad (input text PRIMARY KEY)")
	script := func(divisor string) string {
		return rejectedTable + "SET on_error = 'skip';" + d.cdc("id int PRIMARY KEY, n int") +
			d.table("copy", "id int PRIMARY KEY, n int", "") + d.table("bad", "input text PRIMARY KEY", "") +
			"INSERT INTO copy SELECT id, 10 / " + divisor + " FROM items; INSERT INTO bad SELECT input FROM rejected"
	}
	copied := d.text("SELECT concat(id, ':', n) FROM copy ORDER BY id")
	bad := d.text("SELECT input FROM bad")

	job := sqljob.Serve(t, script("n"), dir)
	job.Await("1:10 3:5", copied)
	job.Await("row (id=2, n=0) of table items", bad)
	job.Stop()

	job = sqljob.Serve(t, script("(n - 2)"), dir)
	job.Await("1:-10 2:-5", copied)
	job.Await("row (id=3, n=2) of table items", bad)
	sqljob.Lacks(t, job.Output(), "may differ from that of a run from scratch")
}

func TestInvalidFailingAndLateRowsAreWrittenToATable(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	d.exec("CREATE TABLE sales (n int PRIMARY KEY, at text, cents text, items int)", "CREATE TABLE totals (cents bigint)", "CREATE TABLE bad (kind text, origin text, input text, reason text)",
		"INSERT INTO sales VALUES (1, '2026-01-01 00:00:10', '10', 1), (2, '2026-01-01 00:00:20', 'ten', 1), (3, '2026-01-01 00:00:30', '30', 0), (4, '2026-01-01 00:01:00', '40', 1)")
	script := rejectedTable + "SET on_error = 'skip';" +
		d.table("sales", "n int, at timestamp, cents int, items int, WATERMARK FOR at AS at", ", key = 'n', poll_column = 'n', poll_every = '50 ms', poll_delay = '0', on_error = 'skip'") +
		d.table("totals", "cents bigint", "") + d.table("bad", "kind text, origin text, input text, reason text", "") +
		"INSERT INTO totals SELECT sum(cents / items) FROM TUMBLE(sales, at, INTERVAL '1' MINUTE) GROUP BY window_start; INSERT INTO bad SELECT * FROM rejected"
	job := sqljob.Serve(t, script, dir)
	job.Await("10", d.text("SELECT cents FROM totals"))
	job.Kill()

	d.exec("INSERT INTO sales VALUES (5, '2026-01-01 00:00:50', '50', 1)")
	job = sqljob.Serve(t, script, dir)
	job.Await("failed invalid late", d.text("SELECT kind FROM bad ORDER BY 1"))
	sqljob.Contains(t, d.text("SELECT origin || ' | ' || input || ' | ' || reason FROM bad")(),
		`table sales: the row with n = "2" | {"n":"2","at":"2026-01-01 00:00:20","cents":"ten","items":"1"} | column cents: "ten" is not a valid integer`,
		"INSERT INTO totals | row (n=3, at='2026-01-01 00:00:30', cents=30, items=0) of table sales | division by zero",
		"of sales in INSERT INTO totals | row ((cents / items)=50) | its time is 2026-01-01 00:00:50")
}
