package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

const (
	sumsByShop = "INSERT INTO totals SELECT shop, sum(n) FROM orders GROUP BY shop"
	exclusive  = ", ownership = 'exclusive'"

	oneSurplusRow = "has 1 row that the result lacks"
	sameKeys      = "has the same keys as the result"
)

// createOrders creates the tables orders and totals, and returns the declaration of orders.
func (d *database) createOrders() string {
	d.exec("CREATE TABLE orders (id int PRIMARY KEY, shop text, day int, n int, version int)", "CREATE TABLE totals (shop varchar(9) PRIMARY KEY, n int)",
		"INSERT INTO orders VALUES (1, 'a', 1, 1, 1), (2, 'a', 2, 20, 2), (3, 'b', 1, 3, 3)")
	return d.table("orders", "id int PRIMARY KEY, shop text, day int, n int", ", poll_column = 'version', poll_every = '50 ms', poll_delay = '0', assume_no_deletes = true")
}

func (d *database) totals(options string) string {
	return d.table("totals", "shop text PRIMARY KEY, n int", options)
}

func (d *database) rowsOf(table string) func() string {
	return d.text("SELECT concat(shop, n) FROM " + table + " ORDER BY 1")
}

// runUntil runs a script until get returns want, and returns the log.
func runUntil(t *testing.T, script, dir, want string, get func() string, flags ...string) string {
	t.Helper()
	job := sqljob.Serve(t, script, dir, flags...)
	job.Await(want, get)
	job.Stop()
	return job.Output()
}

// runUntilLogged runs a script until its log has a text, and returns the log.
func runUntilLogged(t *testing.T, script, dir, text string, flags ...string) string {
	t.Helper()
	job := sqljob.Serve(t, script, dir, flags...)
	job.AwaitOutput(text)
	job.Stop()
	return job.Output()
}

func TestANewStateDirectoryStopsAtStaleRowsUntilTheyAreDeleted(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		orders, totals := d.createOrders(), d.rowsOf("totals")
		sqljob.Lacks(t, runUntil(t, orders+d.totals("")+sumsByShop, t.TempDir(), "a21 b3", totals), "mirror")

		d.exec("DELETE FROM orders WHERE shop = 'b'")
		dir := t.TempDir()
		for range 2 {
			sqljob.Serve(t, orders+d.totals("")+sumsByShop, dir).Fails(oneSurplusRow, `key "b"`, "ownership = 'exclusive'")
			sqljob.Equal(t, totals(), "a21 b3")
		}

		runUntilLogged(t, orders+d.totals(exclusive)+sumsByShop, dir, sameKeys)
		sqljob.Equal(t, totals(), "a21")
	})
}

func TestALostCommitStopsTheJobUntilTheMirrorIsRebuilt(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		script := d.createOrders() + d.totals("") + sumsByShop
		dir, totals := t.TempDir(), d.rowsOf("totals")
		job := sqljob.Serve(t, script, dir)
		job.Await("a21 b3", totals)
		d.exec("UPDATE totals SET n = 1 WHERE shop = 'a'", "DELETE FROM millrace_commits", "UPDATE orders SET n = 4, version = 4 WHERE id = 3")
		job.Fails("has lost a commit", "-rebuild")

		output := sqljob.Serve(t, script, dir).Fails("has lost a commit").Output()
		d.exec(regexp.MustCompile(`DELETE FROM millrace_commits WHERE token = '[^']+'`).FindString(output))
		runUntil(t, script, dir, "a21 b4", totals, "-rebuild", "totals")
	})
}

func TestASharedTableKeepsTheRowsOfOtherWriters(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	d.exec("INSERT INTO totals VALUES ('z', 9)")
	sqljob.Serve(t, orders+d.totals("")+sumsByShop, dir).Fails("ownership = 'shared'")

	job := sqljob.Serve(t, orders+d.totals(", ownership = 'shared'")+sumsByShop, dir)
	for i, want := range []string{"a21 b4 z9", "a21 b5 z9", "a21 b6 z9"} { // a comparison would follow the second checkpoint
		d.exec("UPDATE orders SET n = n + 1, version = " + "456"[i:i+1] + " WHERE id = 3")
		job.Await(want, d.rowsOf("totals"))
	}
	job.Stop()
}

func TestAPendingComparisonWaitsForTheInputAndSurvivesAKill(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	d.exec("INSERT INTO totals VALUES ('a', 21), ('z', 9)", "CREATE TABLE ticks (n int)")
	rest := d.totals(exclusive) + d.table("ticks", "n int", "") + sumsByShop + "; INSERT INTO ticks VALUES (1)"

	// The tick shows that a checkpoint is committed while the orders are not loaded.
	job := sqljob.Serve(t, strings.Replace(orders, "poll_delay = '0'", "poll_delay = '1 hour'", 1)+rest, dir)
	job.Await("1", d.text("SELECT count(*) FROM ticks"))
	job.Kill()
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 z9")

	sqljob.Contains(t, runUntilLogged(t, orders+rest, dir, sameKeys), "deleted the rows", "rows=1")
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 b3")
}

func TestAMovedMirrorReceivesAllRowsAndDeletesNoneOfAnotherWriter(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		orders, dir := d.createOrders(), t.TempDir()
		d.exec("CREATE TABLE other (shop varchar(9) PRIMARY KEY, n int)", "INSERT INTO other VALUES ('b', 99)")
		runUntil(t, orders+d.totals("")+sumsByShop, dir, "a21 b3", d.rowsOf("totals"))

		moved := func(options string) string {
			return orders + d.totals(", table = 'other'"+options) + sumsByShop + " HAVING shop <> 'b' OR sum(n) < 0"
		}
		sqljob.Serve(t, moved(""), dir).Fails(oneSurplusRow)
		sqljob.Equal(t, d.rowsOf("other")(), "a21 b99")

		// The first table misses a change, and must catch up after the rollback.
		d.exec("UPDATE orders SET shop = 'c', version = 4 WHERE id = 3")
		runUntil(t, moved(", ownership = 'shared'"), dir, "a21 b99 c3", d.rowsOf("other"))
		runUntil(t, orders+d.totals(exclusive)+sumsByShop, dir, "a21 c3", d.rowsOf("totals"))
	})
}

func TestARenamedSinkIsCompared(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	runUntil(t, orders+d.totals(exclusive)+sumsByShop, dir, "a21 b3", d.rowsOf("totals"))
	renamed := d.table("sums", "shop text PRIMARY KEY, n int", ", table = 'totals'"+exclusive) + "INSERT INTO sums SELECT shop, sum(n) FROM orders WHERE n <> 3 GROUP BY shop"
	runUntil(t, orders+renamed, dir, "a21", d.rowsOf("totals"), "-allow-dropped-state")
}

func TestAMirrorThatIsRolledBackAndDeployedAgainIsCompared(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	d.exec("CREATE TABLE shops (id int PRIMARY KEY, shop text, n int)")
	first := d.createOrders() + d.table("shops", "id int PRIMARY KEY, shop text, n int", "") + "INSERT INTO shops SELECT id, shop, n FROM orders;"
	second := first + d.totals(exclusive) + sumsByShop
	runUntil(t, second, dir, "a21 b3", d.rowsOf("totals"))

	d.exec("UPDATE orders SET shop = 'c', version = 4 WHERE id = 3")
	runUntil(t, first, dir, "a1 a20 c3", d.rowsOf("shops"), "-allow-dropped-state")
	runUntil(t, second, dir, "a21 c3", d.rowsOf("totals"))
}

func TestAWiderKeyResolvesACollision(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	d.exec("CREATE TABLE days (shop text PRIMARY KEY, day int, n int)")
	const insert = "INSERT INTO days SELECT shop, day, sum(n) FROM orders GROUP BY shop, day"
	runUntil(t, orders+d.table("days", "shop text PRIMARY KEY, day int, n int", "")+insert, dir, "2", d.text("SELECT count(*) FROM days"))

	// The migration leaves a row whose key is not in the result.
	d.exec("DROP TABLE days", "CREATE TABLE days (shop text, day int, n int, PRIMARY KEY (shop, day))", "INSERT INTO days VALUES ('a', 0, 21), ('b', NULL, 3)")
	wider := d.table("days", "shop text, day int, n int, PRIMARY KEY (shop, day)", exclusive)
	runUntil(t, orders+wider+insert, dir, "a1 a20 b3", d.rowsOf("days"))
}

func TestACollisionInABoundedResultFailsTheJobUntilARemedyIsApplied(t *testing.T) {
	const sums = "SELECT shop, day, sum(n) FROM orders GROUP BY shop, day"
	const firstSums = "SELECT DISTINCT ON (shop) shop, day, sum(n) FROM orders GROUP BY shop, day ORDER BY shop, day"
	for name, c := range map[string]struct{ id, query, key, corrected, want string }{
		"groups, a longer key":  {"id int", sums, "shop, day", sums, "a1 a20 b3"},
		"groups, DISTINCT ON":   {"id int", sums, "shop", firstSums, "a1 b3"},
		"a table, a longer key": {"id int PRIMARY KEY", sums, "shop, day", sums, "a1 a20 b3"},
		"a table, DISTINCT ON":  {"id int PRIMARY KEY", sums, "shop", firstSums, "a1 b3"},
		"a copy, a longer key":  {"id int", "SELECT shop, day, n FROM orders", "shop, day", "SELECT shop, day, n FROM orders", "a1 a20 b3"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, flags := range [][]string{nil, {"-state-dir", t.TempDir(), "-restart", "none"}} {
				d := newSQLite(t)
				d.createOrders()
				script := func(key, query string) string {
					columns := "shop text, day int, n int, PRIMARY KEY (" + key + ")"
					d.exec("DROP TABLE IF EXISTS days", "CREATE TABLE days ("+columns+")")
					return d.table("orders", c.id+", shop text, day int, n int", ", key = 'id'") + d.table("days", columns, "") + "INSERT INTO days " + query
				}
				for range 2 {
					sqljob.Start(t, script("shop", c.query), flags...).Fails("two rows have the same key", `"day":1`, `"day":2`, "PRIMARY KEY", "DISTINCT ON")
					sqljob.Equal(t, d.rowsOf("days")(), "")
				}
				sqljob.Run(t, script(c.key, c.corrected), flags...)
				sqljob.Equal(t, d.rowsOf("days")(), c.want)
			}
		})
	}
}

func TestACollisionInABoundedResultFailsAKafkaWorker(t *testing.T) {
	for _, id := range []string{"id int", "id int PRIMARY KEY"} {
		d := newSQLite(t)
		d.createOrders()
		script := d.table("orders", id+", shop text, day int, n int", ", key = 'id'") + d.totals("") + sumsByShop + ", day"
		sqljob.Start(t, script, append(kafkaFlags(t), "-restart", "none")...).Fails("two rows have the same key")
	}
}

func TestAKeyColumnIsRenamedTogetherWithAFilter(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		orders, dir := d.createOrders(), t.TempDir()
		runUntil(t, orders+d.totals("")+sumsByShop, dir, "a21 b3", d.rowsOf("totals"))

		d.exec("ALTER TABLE totals RENAME COLUMN shop TO store")
		edited := func(options string) string {
			return orders + d.table("totals", "store text PRIMARY KEY, n int", options) + "INSERT INTO totals SELECT shop, sum(n) FROM orders WHERE n > 3 GROUP BY shop"
		}
		totals := d.text("SELECT concat(store, n) FROM totals ORDER BY 1")
		sqljob.Serve(t, edited(""), dir).Fails(oneSurplusRow)
		sqljob.Equal(t, totals(), "a20 b3")
		runUntil(t, edited(exclusive), dir, "a20", totals)
	})
}

func TestNothingIsDeletedWhileRowsAreMissing(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	runUntil(t, orders+d.totals("")+sumsByShop, dir, "a21 b3", d.rowsOf("totals"))
	d.exec("UPDATE totals SET shop = 'z' WHERE shop = 'b'")

	script := orders + d.totals(exclusive) + sumsByShop
	sqljob.Serve(t, script, dir).Fails(oneSurplusRow, "lacks 1 row of the result", "-rebuild", "totals/write")
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 z3")
	runUntil(t, script, dir, "a21 b3", d.rowsOf("totals"), "-rebuild", "totals/write")
}

func TestASinkDoesNotDeleteTheRowsOfAnotherSinkOfItsJob(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	orders := d.createOrders()
	d.exec("INSERT INTO totals VALUES ('z', 9)")
	const counts = "SELECT 'orders', count(*) FROM orders"
	second := d.table("counts", "shop text PRIMARY KEY, n int", ", table = 'totals', ownership = 'shared'") + "INSERT INTO counts " + counts + ";"
	sqljob.Serve(t, orders+second+d.totals(exclusive)+sumsByShop, dir).Fails("combine the two results")
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 b3 orders3 z9")
	runUntil(t, orders+d.totals(exclusive)+sumsByShop+" UNION ALL "+counts, dir, "a21 b3 orders3", d.rowsOf("totals"), "-allow-dropped-state")
}

func TestKeysThatTheDatabaseConvertsAreNotDeleted(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		orders := d.createOrders()
		d.exec("CREATE TABLE odd (price numeric(6,1), at timestamp, n int, PRIMARY KEY (price, at))", "INSERT INTO odd VALUES (0.5, '2020-01-01 00:00:00', 99)")
		script := orders + d.table("odd", "price numeric, at timestamptz, n int, PRIMARY KEY (price, at)", exclusive) +
			"INSERT INTO odd SELECT id + 0.26, TIMESTAMPTZ '2026-01-02 03:04:05Z', n FROM orders"
		runUntilLogged(t, script, t.TempDir(), sameKeys)
		sqljob.Equal(t, d.text("SELECT n FROM odd ORDER BY n")(), "1 3 20")
	})
}

func TestAnAppendOnlyResultCannotOwnItsTable(t *testing.T) {
	d := newSQLite(t)
	d.createOrders()
	sqljob.Start(t, d.totals(exclusive)+"INSERT INTO totals VALUES ('a', 1)").Fails("needs an updating result", "remove the option")
	sqljob.Run(t, d.totals("")+"INSERT INTO totals VALUES ('a', 1)")
	sqljob.Equal(t, d.rowsOf("totals")(), "a1")
}

func TestANewSnapshotDeletesOnlyTheRowsThatTheSourceHasLost(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY)", "CREATE TABLE copy (id int PRIMARY KEY)",
		"INSERT INTO items SELECT generate_series(1, 30000)", "INSERT INTO copy SELECT generate_series(1, 30002)")
	script := d.cdc("id int PRIMARY KEY") + d.table("copy", "id int PRIMARY KEY", exclusive) + "INSERT INTO copy SELECT id FROM items"
	sqljob.Contains(t, runUntilLogged(t, script, t.TempDir(), sameKeys, "-source-batch=1"), "deleted the rows", "rows=2 ")
	sqljob.Equal(t, d.text("SELECT count(*) FROM copy")(), "30000")
}

func TestExclusiveKeepsTheRowsOfInheritanceChildren(t *testing.T) {
	d := newPostgres(t)
	orders := d.createOrders()
	d.exec("CREATE TABLE archive () INHERITS (totals)", "INSERT INTO archive VALUES ('x', 1), ('y', 2)", "INSERT INTO totals VALUES ('y', 9)")
	runUntilLogged(t, orders+d.totals(exclusive)+sumsByShop, t.TempDir(), sameKeys)
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 b3 x1 y2")
}

func TestExclusiveWaitsForAFileWithAnInvalidLine(t *testing.T) {
	d, dir := newSQLite(t), t.TempDir()
	d.createOrders()
	d.exec("INSERT INTO totals VALUES ('b', 3), ('z', 9)")
	write := func(name, text string) { sqljob.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666)) }
	write("first.csv", "shop,n\na,1\na,?\nb,3\n")
	orders := "SET allow_unbounded_state = true; CREATE TABLE orders (shop text, n int) WITH (connector = 'file', follow = true, path = '" + filepath.Join(dir, "*.csv") + "');"
	job := sqljob.Serve(t, orders+d.totals(exclusive)+sumsByShop, t.TempDir())

	// Each sum needs another checkpoint, and a comparison would follow the second.
	for i := 1; i <= 3; i++ {
		job.Await(fmt.Sprintf("a%d b3 z9", i), d.rowsOf("totals"))
		write(fmt.Sprint(i, ".csv"), "shop,n\na,1\n"+strings.Repeat("a,0\n", i))
	}
	write("first.csv", "shop,n\na,1\na,10\nb,3\n")
	job.Await("a14 b3", d.rowsOf("totals"))
}
