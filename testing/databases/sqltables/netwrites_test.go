package sqltables_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// copyScript returns the statements that copy columns of a table to the table copied_NAME.
func copyScript(name, columns string) string {
	return inferredTable(name, viaCDC) + inferredTable("copied_"+name, viaDatabase) +
		fmt.Sprintf("INSERT INTO copied_%s (%s) SELECT %[2]s FROM %[1]s;\n", name, columns)
}

func TestChildRowsSurviveARepeatedCommit(t *testing.T) {
	const changeTeams = "UPDATE users SET team = 2"
	const passEmail = "UPDATE users SET email = 'new' WHERE id = %d; UPDATE users SET email = 'e%[1]d' WHERE id = %d; " + changeTeams + " WHERE id <> %[2]d"
	for _, c := range []struct {
		name, transaction string
		lockTimeouts      int
	}{
		{"an email passes to a higher key", fmt.Sprintf(passEmail, 1, 2), 0},
		{"an email passes to a lower key", fmt.Sprintf(passEmail, 2, 1), 0},
		{"three lock timeouts", changeTeams, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newPostgres(t)
			d.exec("CREATE TABLE teams (id int PRIMARY KEY, name text)", "INSERT INTO teams VALUES (1, 'red'), (2, 'blue')",
				"CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE, team int)", "INSERT INTO users SELECT i, 'e' || i, 1 FROM generate_series(1, 10) i",
				"CREATE TABLE members (k int PRIMARY KEY, email text UNIQUE, team text)", "CREATE TABLE notes (k int REFERENCES members ON DELETE CASCADE)")
			d.createWriteLog()
			d.watch("members")
			const query = "SELECT u.id, email, name FROM users u JOIN teams t ON t.id = u.team"
			answer := d.text("SELECT a::text FROM (" + query + ") a ORDER BY id")
			members := d.text("SELECT members::text FROM members ORDER BY k")
			tables := inferredTable("users", viaCDC) + inferredTable("teams", viaCDC) + inferredTable("members", viaDatabase)
			job := sqljob.Serve(t, tables+"INSERT INTO members "+query, t.TempDir())
			job.Await(answer(), members)

			d.exec("INSERT INTO notes SELECT k FROM members")
			d.failStatements(0, c.lockTimeouts, "lock_not_available")
			d.exec(c.transaction)
			job.Await(answer(), members)
			sqljob.Equal(t, d.text("SELECT count(*) FROM notes")(), "10")
			d.checkNetWrites()
		})
	}
}

func TestALargeReloadWritesOnlyItsDifference(t *testing.T) {
	thorough.SkipUnlessFull(t, "it loads a large table twice")
	d := newPostgres(t)
	load := fmt.Sprintf("INSERT INTO products SELECT i, 1 FROM generate_series(1, %d) i", largeCommitRows)
	d.exec("CREATE TABLE products (k int PRIMARY KEY, v int)", "CREATE TABLE copied_products (k int PRIMARY KEY, v int, mark text)", load)
	script := copyScript("products", "k, v")
	job := sqljob.Serve(t, script, t.TempDir())
	awaitTotal := func(want int) {
		t.Helper()

		// Job.Await would poll a large table too often, and give up too soon on a busy machine.
		s := setting{database: *d, timeout: 4 * *stepTimeout}
		if !s.awaitAnswers(job, script, fmt.Sprint("SELECT count(*) || ' rows' FROM copied_products HAVING coalesce(sum(v), 0) <> ", want)) {
			t.Fatalf("the job ends:\n%s", job.Output())
		}
	}
	awaitTotal(largeCommitRows)

	d.exec("UPDATE copied_products SET mark = 'kept'")
	d.createWriteLog()
	d.watch("copied_products")
	const changedRows = largeCommitRows - 100
	d.exec(fmt.Sprintf("TRUNCATE products; INSERT INTO products SELECT i, 1 + (i <= %d)::int FROM generate_series(1, %d) i", changedRows, largeCommitRows))
	awaitTotal(largeCommitRows + changedRows)
	job.Stop()

	// Without a deletion, no reader can have seen a fraction of the rows.
	sqljob.Equal(t, d.text("SELECT count(*) || ' ' || operation FROM writes GROUP BY operation")(), fmt.Sprint(changedRows, " UPDATE"))
	sqljob.Equal(t, d.text("SELECT count(mark) FROM copied_products")(), fmt.Sprint(largeCommitRows))
}

// newLinkedCopies returns a script that copies three tables into sinks with the same cascading foreign keys.
func newLinkedCopies(t *testing.T) (*database, string) {
	d := newPostgres(t)
	for _, prefix := range []string{"", "copied_"} {
		d.exec(fmt.Sprintf(`CREATE TABLE %scustomers (k int PRIMARY KEY);
			CREATE TABLE %[1]sorders (k int PRIMARY KEY, parent int REFERENCES %[1]scustomers ON DELETE CASCADE);
			CREATE TABLE %[1]sitems (k int PRIMARY KEY, parent int REFERENCES %[1]sorders ON DELETE CASCADE)`, prefix))
	}
	d.exec("INSERT INTO customers VALUES (1), (2); INSERT INTO orders VALUES (10, 1); INSERT INTO items VALUES (100, 10), (101, 10)")
	return d, copyScript("customers", "k") + copyScript("orders", "k, parent") + copyScript("items", "k, parent")
}

func TestAnOrderKeepsItsItemsWhenItLeavesADeletedCustomer(t *testing.T) {
	d, script := newLinkedCopies(t)
	items := d.text("SELECT k FROM copied_items ORDER BY k")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("100 101", items)

	d.createWriteLog()
	d.watch("copied_customers")
	d.watch("copied_orders")
	d.exec("UPDATE orders SET parent = 2; DELETE FROM customers WHERE k = 1")
	job.Await("2 2", d.text("SELECT k FROM copied_customers UNION ALL SELECT parent FROM copied_orders"))
	sqljob.Equal(t, items(), "100 101")
	sqljob.Equal(t, d.text("SELECT count(*) || ' writes in ' || count(DISTINCT txid) FROM writes")(), "2 writes in 1")
}

func TestLinkedSinksStayConsistentThroughEdits(t *testing.T) {
	d, script := newLinkedCopies(t)
	d.exec("ALTER TABLE orders ADD cents int DEFAULT 5", "ALTER TABLE copied_orders ADD cents int", "ALTER TABLE copied_items ADD mark text")
	dir := t.TempDir()
	run := func(want string) {
		t.Helper()
		job := sqljob.Serve(t, script, dir, "-restart=none")
		job.Await(want, d.text("SELECT concat_ws(':', i.k, o.parent, cents, mark) FROM copied_items i JOIN copied_orders o ON o.k = i.parent ORDER BY i.k"))
		job.Stop()
	}
	run("100:1 101:1")
	d.exec("UPDATE copied_items SET mark = 'kept'")

	// The sink of orders waits for a new column, while the other tables have a backlog.
	d.exec("UPDATE orders SET parent = 2; DELETE FROM customers WHERE k = 1; INSERT INTO orders VALUES (11, 2); INSERT INTO items VALUES (102, 11)")
	script = strings.Replace(script, "(k, parent) SELECT k, parent FROM orders", "(k, parent, cents) SELECT k, parent, cents FROM orders", 1)
	run("100:2:5:kept 101:2:5:kept 102:2:5")

	// Neither correction satisfies the foreign key without the other.
	script = strings.NewReplacer("SELECT k FROM customers", "SELECT k + 1 FROM customers", "SELECT k, parent, cents", "SELECT k, parent + 1, cents").Replace(script)
	run("100:3:5:kept 101:3:5:kept 102:3:5")
}

func TestStaleRowsOfLinkedSinksAreDeletedWithoutCascading(t *testing.T) {
	d, script := newLinkedCopies(t)
	d.exec("INSERT INTO copied_customers VALUES (7); INSERT INTO copied_orders VALUES (70, 7); INSERT INTO copied_items VALUES (700, 70)")
	script = strings.ReplaceAll(script, "driver = 'pgx'", "driver = 'pgx', ownership = 'exclusive'")
	keys := d.text("SELECT k FROM copied_customers UNION SELECT k FROM copied_orders UNION SELECT k FROM copied_items ORDER BY k")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("1 2 10 100 101", keys)
	job.Stop()

	// The result of a new job lacks a customer whose order it has.
	script = strings.NewReplacer("FROM customers", "FROM customers WHERE k > 1", "slot = '", "slot = 'b").Replace(script)
	sqljob.Serve(t, script, t.TempDir()).AwaitOutput("would cascade to a row of table copied_orders")
	sqljob.Equal(t, keys(), "1 2 10 100 101")
}

func TestWorkersRefuseSinksWithCascadingForeignKeysBeforeLaunch(t *testing.T) {
	d, script := newLinkedCopies(t)
	worker := sqljob.Start(t, script, kafkaFlags(t)...)
	customers := d.text("SELECT k FROM copied_customers")
	worker.Await("true", func() string { return fmt.Sprint(worker.HasEnded() || customers() != "") })
	if customers() != "" {
		t.Fatal("the worker has written rows")
	}
	worker.Fails("foreign key", "copied_orders")
}

func TestBookingsThatExchangePeriodsAreNotQuarantined(t *testing.T) {
	d := newPostgres(t)
	const addConstraint = "ALTER TABLE copied_bookings ADD CONSTRAINT no_overlap EXCLUDE USING gist (int4range(since, until) WITH &&)"
	d.exec("CREATE TABLE bookings (k int PRIMARY KEY, since int, until int)", "INSERT INTO bookings VALUES (1, 0, 10), (2, 10, 20)",
		"CREATE TABLE copied_bookings (LIKE bookings INCLUDING ALL)", addConstraint)
	script := copyScript("bookings", "k, since, until")
	starts := d.text("SELECT since FROM copied_bookings ORDER BY k")
	dir := t.TempDir()
	job := sqljob.Serve(t, script, dir, "-quarantine-after=1", "-restart=none")
	job.Await("0 10", starts)

	d.exec("UPDATE bookings SET since = 10 - since, until = 30 - until")
	job.Await("10 0", starts)
	sqljob.Equal(t, quarantined(t, dir), "")
}

func TestWorkersQuarantineAnAppendedRowWithADuplicateKey(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE events (n serial PRIMARY KEY, id int)", "INSERT INTO events (id) VALUES (1), (2), (2), (3)", "CREATE TABLE ids (id int PRIMARY KEY)")

	// The script declares no key, so the sink appends.
	script := d.table("events", "id int", polledByN) + d.table("ids", "id int", "") + "INSERT INTO ids SELECT id FROM events"
	worker := sqljob.Start(t, script, append(kafkaFlags(t), "-quarantine-after=1", "-restart=none")...)
	worker.Await("1 2 3", d.text("SELECT id FROM ids ORDER BY id"))
	worker.AwaitOutput("are quarantined")
	worker.Stop()
	sqljob.Contains(t, worker.Output(), "rows=1 ", "the row with the ID", "duplicate key")
}
