package sqltables_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func (d *database) cdc(columns string) string {
	return fmt.Sprintf("CREATE TABLE items (%s) WITH (connector = 'postgres-cdc', url = env('DB'), slot = '%s');\n", columns, d.name)
}

func TestCapturedChangesAreMirrored(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec(`CREATE TABLE items (id numeric PRIMARY KEY, "bigText" text, n int, other bytea)`, `ALTER TABLE items ALTER "bigText" SET STORAGE EXTERNAL`,
		"CREATE TABLE copy (id numeric PRIMARY KEY, big text, n int)", "INSERT INTO items VALUES (1.0, repeat('x', 100000), 1), (2, '', 2), (3, NULL, 3)")
	script := d.cdc("n int, id numeric PRIMARY KEY, big_text text") + d.table("copy", "id numeric PRIMARY KEY, big text, n int", "") + "INSERT INTO copy SELECT id, big_text, n FROM items"
	job := sqljob.Serve(t, script, dir)
	for i, change := range []string{
		"SELECT 1",
		"UPDATE items SET n = n + 10", // omits the large value
		"UPDATE items SET id = id + 10 WHERE id > 1; INSERT INTO items VALUES (4, '', NULL), (5, NULL, 5)",
		"UPDATE items SET id = 4.00, n = 4 WHERE id = 4; DELETE FROM items WHERE id = 12; UPDATE items SET n = 0 WHERE id = 1",
		"TRUNCATE items; INSERT INTO items VALUES (13, 'new', 1)",
	} {
		if i == 3 {
			job.Kill()
			job = sqljob.Serve(t, script, dir)
		}
		d.exec(change)
		const rows = "SELECT concat(id::int, ':', md5(%s), ':', n) FROM %s ORDER BY id"
		job.Await(d.text(fmt.Sprintf(rows, `"bigText"`, "items"))(), d.text(fmt.Sprintf(rows, "big", "copy")))
	}
	job.StopAndCheckSecret(d.secret, dir)
	d.exec("ALTER TABLE items ALTER n TYPE bigint USING n * 100")
	job = sqljob.Serve(t, script, dir)
	job.Await("100", d.text("SELECT n FROM copy"))
	job.Stop()
	d.exec("INSERT INTO items VALUES (14)")
	sqljob.Serve(t, strings.Replace(script, "slot =", "reread = 'once', slot =", 1), dir).Await("2", d.text("SELECT count(*) FROM copy"))
}

func TestAnEditedQueryCorrectsItsMirror(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec("CREATE TABLE items (id int PRIMARY KEY, shop text, n int)", "CREATE TABLE totals (shop text PRIMARY KEY, total int, letters int)",
		"INSERT INTO items VALUES (1, 'a', 1), (2, 'a', 20), (3, 'b', 3)")
	items, totals := d.cdc("id int PRIMARY KEY, shop text, n int"), d.text("SELECT concat(shop, total, '/', letters) FROM totals ORDER BY 1")
	for _, version := range []struct{ columns, query, want string }{
		{"shop text PRIMARY KEY, total int", "shop, sum(n) FROM items", "a21/ b3/"},
		{"shop text PRIMARY KEY, total int", "shop, sum(n) FROM items WHERE n <> 3 AND id > 1", "a20/"},
		{"letters int, shop text PRIMARY KEY, total int", "length(shop), shop, sum(n) FROM items WHERE id > 2", "b3/1"},
	} {
		job := sqljob.Serve(t, items+d.table("totals", version.columns, "")+"INSERT INTO totals SELECT "+version.query+" GROUP BY shop", dir)
		job.Await(version.want, totals)
		job.Stop()
	}
}

func TestATableWithOtherColumnsIsReadAgain(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec("CREATE TABLE items (id int PRIMARY KEY, a text, b text)", "INSERT INTO items VALUES (1, 'A', 'B')")
	const view = "CREATE MATERIALIZED VIEW v AS SELECT * FROM items"
	job := sqljob.Serve(t, d.cdc("id int PRIMARY KEY, a text")+view, dir)
	job.AwaitRow("v/1", `{"id":1,"a":"A"}`)
	job.Stop()
	edited := d.cdc("id int PRIMARY KEY, b text") + view
	sqljob.Serve(t, edited, dir).AwaitRow("v/1", `{"id":1,"b":"B"}`)
}

func TestATemporalJoinUsesCommitTimes(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY, price int)", "INSERT INTO items VALUES (1, 10)",
		"CREATE TABLE sales (n serial PRIMARY KEY, item int DEFAULT 1, at timestamptz DEFAULT clock_timestamp())", "CREATE TABLE priced (n int, price int)")
	job := sqljob.Serve(t, d.cdc("id int PRIMARY KEY, price int")+d.table("priced", "n int, price int", "")+
		d.table("sales", "n int, item int, at timestamptz, WATERMARK FOR at AS at", ", poll_column = 'n', poll_every = '50 ms', poll_delay = '0', follow_clock = '1 second'")+
		"INSERT INTO priced SELECT n, price FROM sales LEFT JOIN items FOR SYSTEM_TIME AS OF sales.at ON items.id = item", t.TempDir())
	const sale = "INSERT INTO sales DEFAULT VALUES"
	priced := d.text("SELECT concat(n, ':', price) FROM priced ORDER BY n")
	d.exec(sale)
	job.Await("1:10", priced)
	d.exec(sale, "UPDATE items SET price = 20", sale, "DELETE FROM items", sale)
	job.Await("1:10 2:10 3:20 4:", priced)
}

func TestMistakesInACapturedTable(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY, name text, at timestamp)", "INSERT INTO items VALUES (1, 'x', NULL)")
	for columns, want := range map[string]string{
		"id int":                        "declare the PRIMARY KEY",
		"id int, name text PRIMARY KEY": "the table's primary key is [id], and not [name]",
		"id int PRIMARY KEY, nmae text": "column nmae is not among the replicated columns [id name at]",
		"id date PRIMARY KEY":           "is not a valid date",
		"id int PRIMARY KEY, at timestamp, WATERMARK FOR at AS at": "remove its WATERMARK",
	} {
		if output := sqljob.Start(t, d.cdc(columns)+"SELECT * FROM items").Fails(want).Output(); strings.Contains(output, d.secret) {
			t.Errorf("the password is in:\n%s", output)
		}
	}
}

func TestASecondJobIsToldToUseItsOwnSlot(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (id int PRIMARY KEY)", "INSERT INTO items VALUES (1)")
	start := func(options string) *sqljob.Job {
		script := inferredTable("items", "connector = 'postgres-cdc'"+options) + "CREATE MATERIALIZED VIEW v AS SELECT * FROM items"
		return sqljob.Serve(t, script, t.TempDir())
	}
	first := start("")
	first.Await("1", d.text("SELECT count(*) FROM pg_replication_slots WHERE active AND database = current_database()"))
	first.AwaitRow("v/1", `{"id":1}`)

	second := start("")
	second.AwaitOutput("the option slot")
	second.Kill()
	sqljob.Lacks(t, second.Output(), "reading stopped within")
	start(", slot = 'second'").AwaitRow("v/1", `{"id":1}`)
}
