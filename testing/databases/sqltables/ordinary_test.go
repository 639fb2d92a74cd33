package sqltables_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAPartitionedTableIsOneTable(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	d.exec(`CREATE TABLE events (id int, month int, cents int, PRIMARY KEY (id, month)) PARTITION BY LIST (month);
		CREATE TABLE m1 PARTITION OF events FOR VALUES IN (1);
		CREATE TABLE m2 PARTITION OF events FOR VALUES IN (2);
		INSERT INTO events SELECT i, 1 + i % 2, i FROM generate_series(1, 10000) i`)
	script := inferredTable("events", viaCDC) + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT month, sum(cents) FROM events GROUP BY month"
	want := d.text("SELECT concat(month, ':', sum(cents)) FROM events GROUP BY month ORDER BY month")
	job := sqljob.Serve(t, script, dir)
	job.Await(want(), result)
	d.exec("CREATE TABLE m3 PARTITION OF events FOR VALUES IN (3); UPDATE events SET month = 3 WHERE id < 100")
	job.Await(want(), result)
	sqljob.Lacks(t, job.Output(), "read again")

	d.exec("TRUNCATE m2")
	job.Await(want(), result)
	job.Kill()
	d.exec("UPDATE events SET cents = 1", "DROP TABLE m1")
	runUntil(t, script, dir, want(), result)
}

func TestTheTypesOfUnusedColumnsDoNotMatter(t *testing.T) {
	for name, options := range map[string]string{"captured": viaCDC, "polled": viaDatabase + polledByN} {
		t.Run(name, func(t *testing.T) {
			d, result := newSales(t)
			dir := t.TempDir()
			d.exec(`CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE DOMAIN login AS citext; CREATE TYPE pair AS (a int, b citext);
				ALTER TABLE result ADD owner citext;
				ALTER TABLE items ADD email citext DEFAULT 'A@b', ADD aliases citext[] DEFAULT '{A}', ADD login login DEFAULT 'A', ADD pair pair DEFAULT '(1,a)',
					ADD h hstore DEFAULT 'a=>b', ADD words tsvector DEFAULT 'a', ADD span int4range DEFAULT '[1,2)', ADD m money DEFAULT 1,
					ADD boxes box[] DEFAULT '{(1,1),(0,0);(2,2),(0,0)}', ADD grid int[] DEFAULT '{{1},{2}}', ADD until date DEFAULT 'infinity'`)
			tables := inferredTable("items", options) + inferredTable("result", viaDatabase)
			script := tables + "INSERT INTO result SELECT id, price, upper(note) FROM items"
			runUntil(t, script, dir, "1:10", result)
			sqljob.Equal(t, d.text("SELECT owner FROM result")(), "TEA")

			sqljob.Serve(t, script+" WHERE email = 'a@b'", dir).Fails("column email ignores case")
			sqljob.Start(t, tables+"SELECT * FROM items").Fails("column email ignores case")
			sqljob.Start(t, tables+"SELECT DISTINCT aliases FROM items").Fails("column aliases ignores case")
			d.exec("UPDATE items SET price = 11, n = 2")
			runUntil(t, script, dir, "1:11", result, "-forbid-rebuild")
		})
	}
}

func TestTheDatabaseGeneratesAnOmittedKey(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		keys := map[string][]string{
			"pgx":    {"serial", "bigint GENERATED ALWAYS AS IDENTITY", "uuid DEFAULT gen_random_uuid()"},
			"sqlite": {"integer"},
			"mysql":  {"int AUTO_INCREMENT"},
		}
		for _, key := range keys[d.driver] {
			d.exec("DROP TABLE IF EXISTS log", "CREATE TABLE log (id "+key+" PRIMARY KEY, note text)")
			const insert = "INSERT INTO log (note) VALUES ('a'), ('a')"
			sqljob.Run(t, inferredTable("log", "connector = 'database', driver = '"+d.driver+"'")+insert)
			sqljob.Run(t, d.table("log", "id text PRIMARY KEY, note text", "")+insert)
			sqljob.Equal(t, d.text("SELECT count(DISTINCT id) FROM log WHERE note = 'a'")(), "4")
		}
	})
}

func TestAnUpdatingResultKeepsItsGeneratedKeys(t *testing.T) {
	d, _ := newSales(t)
	d.exec("CREATE TABLE totals (id serial PRIMARY KEY, note text UNIQUE, total int)")
	script := inferredTable("items", viaCDC) + inferredTable("totals", viaDatabase) + "INSERT INTO totals (total, note) SELECT sum(n), note FROM items GROUP BY note"
	const remedy = "CREATE TABLE totals (PRIMARY KEY (note))"
	sqljob.Start(t, script).Fails("omits column id", remedy)

	totals := d.text("SELECT totals::text FROM totals")
	job := sqljob.Serve(t, strings.Replace(script, "CREATE TABLE totals", remedy, 1), t.TempDir())
	job.Await("(1,tea,1)", totals)
	d.exec("UPDATE items SET n = 2")
	job.Await("(1,tea,2)", totals)
	d.exec("DELETE FROM items")
	job.Await("", totals)
}

func TestATableThatSkipsRowsOutlivesItsUnusedColumns(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	d.exec("ALTER TABLE items ADD weight numeric", "INSERT INTO items VALUES (2, 'milk', 5, 1, 'NaN')")
	script := inferredTable("items", viaCDC+", on_error = 'skip'") + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT id, price FROM items"
	job := sqljob.Serve(t, script, dir, "-restart=none")
	job.Await("1:10", result)
	d.exec("ALTER TABLE items DROP weight")
	job.Await("1:10 2:5", result)
	job.Stop()

	d.exec("ALTER TABLE items RENAME note TO name", "UPDATE items SET price = 11 WHERE id = 1")
	runUntil(t, script, dir, "1:11 2:5", result, "-forbid-rebuild")
}
