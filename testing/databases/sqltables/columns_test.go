package sqltables_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func inferredTable(name, options string) string {
	return "CREATE TABLE " + name + " WITH (url = env('DB'), " + options + ");\n"
}

func TestColumnsAreTakenFromTheServer(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		const columns = " (id bigint PRIMARY KEY, name varchar(9), price decimal(6,2), day date, data blob)"
		bytes := "x'005c78ff'"
		create := "CREATE TABLE items" + columns + "; CREATE TABLE copy" + columns
		if d.driver == "pgx" {
			bytes = `'\x005c78ff'`
			create = strings.ReplaceAll(create, "blob", "bytea")
		}
		d.exec(strings.Split(create, ";")...)
		d.exec("INSERT INTO items VALUES (1, 'tea', 1.25, '2026-01-02', " + bytes + ")")
		options := "connector = 'database', driver = '" + d.driver + "'"
		tables := inferredTable("items", options) + inferredTable("copy", options)
		for range 2 { // the inferred key makes the second run an upsert
			sqljob.Run(t, tables+"INSERT INTO copy SELECT * FROM items")
		}
		sqljob.Equal(t, sqljob.Run(t, tables+"SELECT id + 1 AS id, name, price * 2 AS price, day + 1 AS day, data FROM copy"), "id,name,price,day,data\n2,tea,2.50,2026-01-03,\\x005c78ff\n")
		sqljob.Start(t, inferredTable("missing", options)+"SELECT * FROM missing").Fails(`the database has no table "missing"`)
	})
}

func TestTheTypesOfPostgreSQLCompareAsTheyDoThere(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	const columns = " (id uuid PRIMARY KEY, code char(3), opens time, data bytea, mood mood, grade grade, tags uuid[], address inet)"
	d.exec("CREATE TYPE mood AS ENUM ('sad', 'happy')", "CREATE DOMAIN grade AS numeric(3,1)", "CREATE TABLE shops"+columns, "CREATE TABLE copy"+columns,
		`INSERT INTO shops VALUES ('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 'DE', '9:00:00.5', 'ab', 'happy', 1.5, '{b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}', '10.0.0.1')`)
	const condition = ` WHERE id = 'A0EEBC999C0B4EF8BB6D6BB9BD380A11' AND code = 'DE' AND code = 'DE ' AND opens > '9:00' AND opens < '10:00'
		AND data = 'ab' AND mood = 'happy' AND grade * 2 = 3 AND 'B0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11' = ANY (tags)`
	const polled = "connector = 'database', driver = 'pgx'"
	sqljob.Equal(t, sqljob.Run(t, inferredTable("shops", polled)+"SELECT count(*) FROM shops"+condition), "count\n1\n")
	sqljob.Equal(t, sqljob.Run(t, d.table("shops", "id text PRIMARY KEY, code text", "")+"SELECT count(*) FROM shops WHERE code = 'DE'"), "count\n1\n")
	sqljob.Start(t, inferredTable("shops", polled)+"SELECT id FROM shops WHERE address = '10.0.0.1/32'").Fails("cast the value to text")
	sqljob.Equal(t, sqljob.Run(t, inferredTable("shops", polled)+"SELECT count(*) FROM shops WHERE address::text = '10.0.0.1'"), "count\n1\n")
	sqljob.Start(t, inferredTable("shops", polled)+"SELECT max(mood) FROM shops").Fails("the order of this type of the database is not known")
	sqljob.Start(t, inferredTable("shops", polled)+"SELECT ARRAY[mood] AS moods FROM shops ORDER BY moods").Fails("the order of this type of the database is not known")

	script := inferredTable("shops", "connector = 'postgres-cdc'") + inferredTable("copy", polled) + "INSERT INTO copy SELECT * FROM shops" + condition
	job := sqljob.Serve(t, script, dir)
	job.Await(d.text("SELECT shops::text FROM shops")(), d.text("SELECT copy::text FROM copy"))
	job.Stop()

	// The unchanged script starts after a migration, and has the new column.
	d.exec("ALTER TABLE shops ADD stars int DEFAULT 5", "ALTER TABLE copy ADD stars int")
	sqljob.Serve(t, script, dir).Await("5", d.text("SELECT coalesce(stars, 0) FROM copy"))
}

func TestACapturedCharHasNoPaddingAsText(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE items (code char(3) PRIMARY KEY, n int)", "INSERT INTO items VALUES ('DE', 1)")
	job := sqljob.Serve(t, d.cdc("code text PRIMARY KEY, n int")+"CREATE MATERIALIZED VIEW v AS SELECT * FROM items WHERE code = 'DE'", t.TempDir())
	job.AwaitRow("v/DE", `{"code":"DE","n":1}`)
	d.exec("UPDATE items SET n = 2")
	job.AwaitRow("v/DE", `{"code":"DE","n":2}`)
}

func TestDroppingAnInferredColumnFailsOnlyItsQueries(t *testing.T) {
	const view = "CREATE MATERIALIZED VIEW v AS SELECT id, n FROM items"
	start := func(t *testing.T, options string) (d *database, job *sqljob.Job, restart func() *sqljob.Job) {
		d = newPostgres(t)
		dir := t.TempDir()
		d.exec("CREATE TABLE items (id int PRIMARY KEY, note text, n int)", "INSERT INTO items VALUES (1, 'a', 1)")
		restart = func() *sqljob.Job {
			return sqljob.Serve(t, inferredTable("items", "connector = 'postgres-cdc'"+options)+view, dir, "-allow-dropped-state")
		}
		job = restart()
		job.AwaitRow("v/1", `{"id":1,"n":1}`)
		d.exec("ALTER TABLE items DROP note", "UPDATE items SET n = 2")
		return d, job, restart
	}

	for name, options := range map[string]string{"shared slot": "", "own slot": ", share_slot = false", "skipping invalid rows": ", on_error = 'skip'"} {
		t.Run(name, func(t *testing.T) {
			d, job, restart := start(t, options)
			job.AwaitRow("v/1", `{"id":1,"n":2}`)
			d.exec("UPDATE items SET n = 3")
			job.AwaitRow("v/1", `{"id":1,"n":3}`)
			job.Stop()

			d.exec("UPDATE items SET n = 4")
			job = restart()
			job.AwaitRow("v/1", `{"id":1,"n":4}`)
			d.exec("ALTER TABLE items DROP n", "INSERT INTO items VALUES (2)")
			job.Fails("column n was dropped or renamed")
		})
	}
}

func TestAMigrationIsNeitherRoundedNorSkipped(t *testing.T) {
	d, dir := newPostgres(t), t.TempDir()
	d.exec(`CREATE TABLE "Order" (id int PRIMARY KEY, price numeric(10,2), unused numeric(10,2))`, `INSERT INTO "Order" VALUES (1, 1, 1)`,
		"CREATE TABLE prices (id int PRIMARY KEY, price numeric(12,4))")
	script := "SET on_error = 'skip';" + inferredTable(`"Order"`, "connector = 'postgres-cdc'") +
		d.table("prices", "id int PRIMARY KEY, price numeric", "") + `INSERT INTO prices SELECT id, price FROM "Order"`
	prices := d.text("SELECT price FROM prices")
	job := sqljob.Serve(t, script, dir, "-quarantine-after", "1")
	job.Await("1.0000", prices)
	d.exec(`ALTER TABLE "Order" ALTER unused TYPE numeric(12,4)`, `UPDATE "Order" SET price = 2, unused = 0.0049`)
	job.Await("2.0000", prices)

	d.exec(`ALTER TABLE "Order" ALTER price TYPE numeric(12,4)`, `UPDATE "Order" SET price = 0.0049`)
	job.Fails("column price has the value 0.0049", "start the job again")
	job = sqljob.Serve(t, script, dir)
	job.Await("0.0049", prices)

	d.exec(`ALTER TABLE "Order" RENAME price TO cost`, `UPDATE "Order" SET cost = 3`)
	job.Fails("column price was dropped or renamed")
	sqljob.Equal(t, prices(), "0.0049")
}
