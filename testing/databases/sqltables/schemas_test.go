package sqltables_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

const (
	viaCDC      = "connector = 'postgres-cdc'"
	viaDatabase = "connector = 'database', driver = 'pgx'"
	polledByN   = ", poll_column = 'n', poll_every = '20 ms', poll_delay = '0', assume_no_deletes = true"
)

// newSales returns a database with one item, which was sold once, and the rows of its table result.
func newSales(t *testing.T) (d *database, result func() string) {
	d = newPostgres(t)
	d.exec(`CREATE TABLE items (id int PRIMARY KEY, note text, price numeric(10,2), n int DEFAULT 1);
		CREATE TABLE sales (n serial PRIMARY KEY, item int DEFAULT 1, at timestamptz DEFAULT clock_timestamp());
		CREATE TABLE result (k int PRIMARY KEY, v numeric);
		INSERT INTO items VALUES (1, 'tea', 10);
		INSERT INTO sales DEFAULT VALUES`)
	return d, d.text("SELECT concat(k, ':', trim_scale(v)) FROM result ORDER BY k")
}

func TestTheScriptRestartsAfterAnUnusedColumnIsAdded(t *testing.T) {
	const (
		count  = "INSERT INTO result SELECT id, sum(price) FROM items GROUP BY id;"
		joined = "INSERT INTO result SELECT item, sum(price) FROM sales JOIN items ON id = item GROUP BY item;"
	)
	for _, c := range []struct{ name, items, statements, want string }{
		{"temporal join", viaCDC, "INSERT INTO result SELECT s.n, price FROM sales s JOIN items FOR SYSTEM_TIME AS OF s.at ON id = item", "1:10 3:10"},
		{"join with a stream", viaCDC, joined, "1:20"},
		{"lookup", viaDatabase, "INSERT INTO result SELECT s.n, price FROM sales s JOIN items FOR SYSTEM_TIME AS OF now() ON id = item", "1:10 3:10"},
		{"own slot", viaCDC + ", share_slot = false", count, "1:10 2:5"},
		{"polled", viaDatabase + polledByN, count, "1:10 2:5"},
		{"listed columns", viaCDC, strings.Replace(joined, "result", "result (k, v)", 1), "1:20"},
		{"late rows", viaCDC + ", on_error = 'skip'", "CREATE TABLE bad WITH (connector = 'rejected-rows');" + count +
			`CREATE MATERIALIZED VIEW hours AS SELECT window_start, count(*) FROM TUMBLE(sales, at, INTERVAL '1' HOUR) GROUP BY window_start;
			CREATE MATERIALIZED VIEW kinds AS SELECT kind, count(*) FROM bad GROUP BY kind`, "1:10 2:5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, result := newSales(t)
			dir := t.TempDir()

			// The later sale advances the watermark of the stream, and matches no item.
			const sell = "INSERT INTO sales (n, item) SELECT max(n) + 1, 0 FROM sales"
			d.exec(sell)
			script := "SET allow_unbounded_state = true;" + inferredTable("items", c.items) + inferredTable("result", viaDatabase) +
				d.table("sales", "n int, item int, at timestamptz, WATERMARK FOR at AS at", polledByN) + c.statements
			runUntil(t, script, dir, "1:10", result)

			// The new column of items also makes the name item ambiguous.
			d.exec("ALTER TABLE items ADD item int", "ALTER TABLE result ADD owner text DEFAULT 'us'",
				"INSERT INTO items VALUES (2, 'milk', 5, 2)", "INSERT INTO sales VALUES (3)", sell)
			runUntil(t, script, dir, c.want, result)
			sqljob.Equal(t, d.text("SELECT DISTINCT owner FROM result")(), "us")
		})
	}
}

func TestStoredColumnsLastUntilAQueryNeedsOthers(t *testing.T) {
	d, result := newSales(t)
	saved := t.TempDir()
	dir := t.TempDir()
	script := inferredTable("items", viaCDC) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT id, price FROM items"
	runUntil(t, script, saved, "1:10", result)

	d.exec("CREATE EXTENSION citext", "ALTER TABLE items DROP note, ALTER n TYPE text USING 'x', ADD tax int DEFAULT 2, ADD email citext",
		"ALTER TABLE result ADD owner text", "UPDATE items SET price = 11")
	runUntil(t, script, dir, "1:11", result, "-restore", saved, "-forbid-rebuild")

	script = strings.Replace(script, "id, price", "id, price + tax", 1)
	runUntil(t, script, dir, "1:13", result)

	d.exec("ALTER TABLE items DROP tax")
	sqljob.Serve(t, script, dir).Fails("tax integer")
	sqljob.Equal(t, result(), "1:13")
}

func TestKafkaWorkersKeepTheirColumns(t *testing.T) {
	d, result := newSales(t)
	flags := kafkaFlags(t)
	script := inferredTable("items", viaCDC) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT 0, sum(price) FROM items"
	work := func(want string) {
		t.Helper()
		workUntil(t, script, want, d.text("SELECT trim_scale(coalesce(v, 0)) FROM result"), flags...)
	}
	work("10")
	d.exec("ALTER TABLE items ADD tax int", "ALTER TABLE result ADD owner text", "INSERT INTO items VALUES (2, 'milk', 5)")
	work("15")

	// A used column needs millrace upgrade, with the same script as the old and the new program.
	d.exec("ALTER TABLE items ALTER price TYPE numeric(12,4)", "INSERT INTO items VALUES (3, 'salt', 0.0049)")
	sqljob.Start(t, script, flags...).Fails("price numeric(12,4)", "millrace upgrade")
	sqljob.Equal(t, result(), "0:15")
	dir := t.TempDir()
	for _, half := range []string{"-prepare-upgrade", "-complete-upgrade"} {
		sqljob.Run(t, script, slices.Concat(flags, []string{half, dir})...)
	}
	work("15.0049")
}

func TestAPendingRowDoesNotLoseARenamedColumn(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	script := d.table("sales", "n int, item int", polledByN) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT n, item FROM sales"
	job := sqljob.Serve(t, script, dir, "-restart=none")
	job.Await("1:1", result)
	d.exec("ALTER TABLE result RENAME v TO item", "INSERT INTO sales DEFAULT VALUES")
	job.Fails()
	sqljob.Lacks(t, sqljob.Serve(t, script, dir, "-restart=none").Fails("a pending row has column v", "NULL in column item").Output(), "goroutine")

	d.exec("ALTER TABLE result RENAME item TO v")
	runUntil(t, script, dir, "1:1 2:1", result)
	d.exec("ALTER TABLE result RENAME v TO item", "INSERT INTO sales DEFAULT VALUES")
	runUntil(t, script, dir, "3", d.text("SELECT count(item) FROM result"))
}

func TestAPendingUpdateDoesNotLoseARenamedColumn(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	orders := d.createOrders()
	job := sqljob.Serve(t, orders+d.totals("")+sumsByShop, dir, "-restart=none")
	job.Await("a21 b3", d.rowsOf("totals"))
	d.exec("ALTER TABLE totals RENAME n TO total", "UPDATE orders SET n = 4, version = 4 WHERE id = 3")
	job.Fails()
	edited := orders + d.table("totals", "shop text PRIMARY KEY, total int", "") + sumsByShop
	sqljob.Serve(t, edited, dir, "-restart=none").Fails("a pending row has column n", "NULL in column total")

	d.exec("ALTER TABLE totals RENAME total TO n")
	runUntil(t, orders+d.totals("")+sumsByShop, dir, "a21 b4", d.rowsOf("totals"))
	d.exec("ALTER TABLE totals RENAME n TO total", "UPDATE orders SET n = 5, version = 5 WHERE id = 3")
	runUntil(t, edited, dir, "a21 b5", d.text("SELECT concat(shop, total) FROM totals ORDER BY 1"))
}
