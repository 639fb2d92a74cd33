package sqltables_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// largeNote is an expression whose value PostgreSQL stores outside its row, and omits from updates. Its length is 32,000.
const largeNote = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) i)"

func itemsScript(options, value string) string {
	return inferredTable("items", viaCDC+options) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT id, sum(" + value + ") FROM items GROUP BY id;"
}

func TestAJobKeepsItsPlanVersionUntilTheScriptSetsAnother(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	script := itemsScript("", "price")
	step := func(setting, price string, flags ...string) {
		t.Helper()
		d.exec("UPDATE items SET price = " + price)
		runUntil(t, setting+script, dir, "1:"+price, result, flags...)
	}
	step("SET plan_version = 1;", "11")
	step("", "12", "-forbid-rebuild")
	sqljob.Serve(t, "SET plan_version = 2;"+script, dir, "-forbid-rebuild").Fails("-forbid-rebuild")
	step("SET plan_version = 2;", "13")
	step("", "14", "-forbid-rebuild")
	step("SET plan_version = 1;", "15")
	sqljob.Serve(t, "SET plan_version = 9;"+script, dir).Fails("from 1 to 5")
}

func TestAConditionMayMoveBelowTheAggregationWhoseResultItGuards(t *testing.T) {
	tables := inferredTable("items", viaCDC) + inferredTable("result", viaDatabase)
	const unguarded = "INSERT INTO result SELECT n, sum(price) / n FROM items GROUP BY n"
	const guarded = unguarded + " HAVING n <> 0"
	for name, first := range map[string]struct{ script, result string }{
		"plan version": {"SET plan_version = 1;" + tables + guarded, "1:10 2:3"},
		"edit":         {tables + "INSERT INTO result SELECT n, sum(price) FROM items GROUP BY n", "0:5 1:10 2:6"},
	} {
		t.Run(name, func(t *testing.T) {
			d, result := newSales(t)
			dir := t.TempDir()
			d.exec("INSERT INTO items VALUES (2, 'milk', 5, 0), (3, 'salt', 6, 2)")
			runUntil(t, first.script, dir, first.result, result)
			sqljob.Serve(t, tables+unguarded, dir).Fails("replaying the stored rows", "division by zero")

			d.exec("UPDATE items SET price = 11 WHERE id = 1")
			runUntil(t, "SET plan_version = 2;"+tables+guarded, dir, "1:11 2:3", result)
			d.exec("UPDATE items SET n = 2 WHERE id = 2")
			runUntil(t, tables+guarded, dir, "1:11 2:5.5", result, "-forbid-rebuild")
		})
	}
}

func TestAColumnThatIsAddedAgainCanBeUsedAfterAReread(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	runUntil(t, itemsScript("", "price + n"), dir, "1:11", result)
	runUntil(t, itemsScript("", "price"), dir, "1:10", result)
	d.exec("ALTER TABLE items DROP n", "UPDATE items SET price = 20")
	runUntil(t, itemsScript("", "price"), dir, "1:20", result)

	d.exec("ALTER TABLE items ADD n int DEFAULT 9", "INSERT INTO items VALUES (2, 'milk', 5)")
	sqljob.Serve(t, itemsScript("", "price + n"), dir).Fails("run the former script", "option reread")
	runUntil(t, itemsScript(", reread = '1'", "price"), dir, "1:20 2:5", result)
	runUntil(t, itemsScript(", reread = '1'", "price + n"), dir, "1:29 2:14", result)
}

func TestAnEditCanUseAColumnThatWasNotStored(t *testing.T) {
	for name, options := range map[string]string{"shared slot": "", "own slot": ", share_slot = false"} {
		t.Run(name, func(t *testing.T) {
			d, result := newSales(t)
			dir := t.TempDir()
			d.exec("INSERT INTO items VALUES (2, 'milk', 5), (3, 'salt', 1)")
			runUntil(t, itemsScript(options, "price"), dir, "1:10 2:5 3:1", result)

			// A foreign key shows that the right rows are never deleted.
			d.exec("CREATE TABLE pins (k int REFERENCES result)", "INSERT INTO pins VALUES (1), (2)", "DELETE FROM items WHERE id = 3")
			runUntil(t, itemsScript(options, "price + length(note)"), dir, "1:13 2:9", result)

			// The column stays, so these edits do not read the table again.
			runUntil(t, itemsScript(options, "price"), dir, "1:10 2:5", result)
			if log := runUntil(t, itemsScript(options, "length(note)"), dir, "1:3 2:4", result); strings.Contains(log, "snapshot") {
				t.Errorf("the table was read again:\n%s", log)
			}
		})
	}
}

func TestAnUpgradeOnKafkaWidensOrReplacesATable(t *testing.T) {
	d, result := newSales(t)
	flags := kafkaFlags(t)
	script := itemsScript("", "price")
	work := func(statement, want string) {
		t.Helper()
		d.exec(statement)
		job := sqljob.Start(t, script, flags...)
		job.Await(want, result)
		job.Stop()
	}
	upgrade := func(edited, want string) {
		t.Helper()
		dir := t.TempDir()
		sqljob.Run(t, script, append([]string{"-prepare-upgrade", dir}, flags...)...)
		script = edited
		sqljob.Run(t, script, append([]string{"-complete-upgrade", dir}, flags...)...)
		sqljob.Equal(t, result(), want)
	}
	work("INSERT INTO items VALUES (2, 'milk', 5), (3, 'salt', 1)", "1:10 2:5 3:1")
	slots := d.text("SELECT slot_name FROM pg_replication_slots WHERE database = current_database()")
	before := slots()

	// A foreign key shows that the right rows are never deleted.
	d.exec("CREATE TABLE pins (k int REFERENCES result)", "INSERT INTO pins VALUES (1), (2)", "DELETE FROM items WHERE id = 3")
	upgrade(itemsScript("", "price + length(note)"), "1:13 2:9")
	work("UPDATE items SET price = price + 1", "1:14 2:10")
	upgrade("SET plan_version = 1;"+script, "1:14 2:10")
	work("UPDATE items SET price = price + 1", "1:15 2:11")
	sqljob.Equal(t, slots(), before)
}

func TestTheOnlyCopyOfARowServesLargeValuesRereadsAndTruncations(t *testing.T) {
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			d, result := newSales(t)
			flags := []string{"-checkpoint-every=50ms", "-state-dir", t.TempDir()}
			if runner == "kafka" {
				cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
				sqljob.Must(t, err)
				t.Cleanup(cluster.Close)
				flags = []string{"-checkpoint-every=50ms", "-runner=kafka", "-app=shop", "-key-groups=4", "-transaction-every=20ms", "-brokers", cluster.ListenAddrs()[0]}
			}
			step := func(want string, statements ...string) {
				t.Helper()
				d.exec(statements...)
				job := sqljob.Start(t, itemsScript("", "price + length(note)"), flags...)
				job.Await(want, result)
				job.Stop()
			}
			step("1:32010 2:2 3:3 4:4", "UPDATE items SET note = "+largeNote, "INSERT INTO items SELECT i, '', i FROM generate_series(2, 4) i")
			step("1:32011 2:2 3:3 4:4", "UPDATE items SET price = 11 WHERE id = 1")
			step("1:32011 3:2 5:3 7:4", "ALTER TABLE items ALTER id TYPE int USING 2 * id - 1")
			step("3:2 5:3 7:4 9:32011", "UPDATE items SET id = 9 WHERE id = 1")
			step("5:1", "TRUNCATE items; INSERT INTO items VALUES (5, '', 1)")
		})
	}
}
