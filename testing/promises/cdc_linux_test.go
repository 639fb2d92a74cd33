package promises

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// cdcSample has a directory for each of [cdcJobs], with its script and state, and PostgreSQL's data directory. A job's
// position is valid only on the server that has its replication slot.
const cdcSample = "cdc.tar.zst"

// cdcJobs has the first statement of each job, by name. The jobs read the same tables, and have their own sinks.
var cdcJobs = map[string]string{"newest": "", "plan2": "SET plan_version = 2;"}

// cdcQueries has the query of each sink, by name.
var cdcQueries = map[string]string{
	"named":  "SELECT o.id, c.name || ' ' || o.cents AS v FROM orders o JOIN customers c ON c.id = o.customer",
	"padded": "SELECT o.id, coalesce(c.name, 'none') AS v FROM orders o LEFT JOIN customers c ON c.id = o.customer AND o.cents > c.credit",
	"idle":   "SELECT c.id, c.name AS v FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id)",
	"totals": `SELECT c.id, count(*) || ' ' || min(o.cents) || ' ' || max(o.cents) AS v
		FROM orders o JOIN customers c ON c.id = o.customer GROUP BY c.id`,
}

func TestCDCJobsResume(t *testing.T) {
	program := filepath.Join(t.TempDir(), "joinapp")
	goIn(t, ".", "build", "-ldflags=-s -w", "-o", program, "./joinapp")
	archives, _ := filepath.Glob(filepath.Join("testdata", "*", cdcSample))
	if len(archives) == 0 {
		t.Fatalf("%s is not recorded", cdcSample)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			p := place{T: t, build: build{program: program}, dir: t.TempDir()}
			db := p.newPostgres()
			p.must(unpack(archive, p.dir))
			p.must(os.CopyFS(db.dataDir(), os.DirFS(p.path("postgres"))))
			db.start()

			p.runCDCJobs(db, `
				UPDATE orders SET cents = cents + 1000 WHERE id % 17 = 0;
				UPDATE orders SET customer = 25 WHERE id IN (1, 2);
				DELETE FROM orders WHERE customer = 3;
				DELETE FROM customers WHERE id = 4;
				INSERT INTO orders VALUES (1000, 26, 5), (1001, NULL, 5)`)
			p.runCDCJobs(db, `
				UPDATE customers SET name = 'renamed' WHERE id IN (0, 5);
				INSERT INTO customers VALUES (4, 'returned', 50);
				DELETE FROM orders WHERE customer = 6 OR id % 19 = 0`)
		})
	}
}

// TestRecordCDC writes the sample, unless the version has it.
func TestRecordCDC(t *testing.T) {
	p := place{T: t, build: joinAppOfCheckout(t), dir: t.TempDir()}
	archive := filepath.Join("testdata", *version, cdcSample)
	if _, err := os.Stat(archive); err == nil {
		t.Skip("it is recorded already")
	}
	db := p.newPostgres()
	db.initialize()
	db.execute(`
		CREATE TABLE customers (id int PRIMARY KEY, name text, credit int);
		CREATE TABLE orders (id int PRIMARY KEY, customer int, cents int);
		CREATE PUBLICATION shop FOR TABLE customers, orders`)
	for job, first := range cdcJobs {
		script := first
		for _, table := range []string{"customers", "orders"} {
			script += fmt.Sprintf("\nCREATE TABLE %s WITH (connector = 'postgres-cdc', url = env('URL'), publication = 'shop', slot = '%s');", table, job)
		}
		for name, query := range cdcQueries {
			sink := job + "_" + name
			db.execute("CREATE TABLE " + sink + " (id int PRIMARY KEY, v text)")
			script += fmt.Sprintf("\nCREATE TABLE %s WITH (connector = 'database', driver = 'pgx', url = env('URL'));\nINSERT INTO %[1]s %s;", sink, query)
		}
		p.must(writeFile(p.path(job+"/job.sql"), []byte(script)))
	}

	// The jobs read the first rows from a snapshot, and the changes from their slots.
	p.runCDCJobs(db, `
		INSERT INTO customers SELECT i, 'name' || i, 3 * i FROM generate_series(0, 29) i;
		INSERT INTO orders SELECT i, CASE WHEN i > 200 THEN 0 ELSE nullif(i % 20, 19) END, i * 7 % 100 FROM generate_series(1, 400) i`)
	p.runCDCJobs(db, `
		UPDATE orders SET cents = cents + 1 WHERE id % 5 = 0;
		UPDATE customers SET credit = 50 WHERE id % 4 = 0;
		DELETE FROM orders WHERE customer = 7`)
	db.stop()

	for job := range cdcJobs {
		p.in(job).forgetMachine()
	}
	p.must(os.Remove(filepath.Join(db.dataDir(), "postmaster.opts")))
	p.must(os.CopyFS(p.path("postgres"), os.DirFS(db.dataDir())))
	if !t.Failed() {
		p.must(pack(p.dir, archive))
	}
}

// in returns the place in a subdirectory.
func (p place) in(name string) place {
	p.dir = p.path(name)
	return p
}

// runCDCJobs commits a transaction, and runs each job until its sinks have PostgreSQL's answers.
func (p place) runCDCJobs(db *postgres, transaction string) {
	db.execute(transaction)

	var answers []string
	for name, query := range cdcQueries {
		answers = append(answers, fmt.Sprintf("SELECT '%s ' || id, v FROM (%s) q", name, query))
	}
	want := db.pairs(strings.Join(answers, " UNION ALL "))

	for name := range cdcJobs {
		sinks := func(column string) map[string]string {
			var queries []string
			for query := range cdcQueries {
				queries = append(queries, fmt.Sprintf("SELECT '%s ' || id, %s FROM %s_%[1]s", query, column, name))
			}
			return db.pairs(strings.Join(queries, " UNION ALL "))
		}
		before := sinks("v")
		writersBefore := sinks("xmin::text")

		job := p.in(name).startSQL("URL="+db.url(), "-state-dir", "state", "-checkpoint-every", "100ms", "-parallelism", "2")
		job.awaitRows(want, func() map[string]string { return sinks("v") })
		job.stop()

		if d := rowDifferences(want, sinks("v")); d != "" {
			p.Errorf("the output of %s was right, and has changed again: %s", name, d)
		}
		for row, writer := range sinks("xmin::text") {
			if before[row] == want[row] && writer != writersBefore[row] {
				p.Errorf("%s wrote the unchanged row %s again", name, row)
			}
		}
	}
}
