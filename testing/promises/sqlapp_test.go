package promises

import (
	"database/sql"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// planSample has a SQLite database, and the state of a job that has run planScript on it.
const planSample = "plan3.tar.zst"

const (
	planDatabase = "shop.db?_pragma=busy_timeout(30000)&_txlock=immediate"
	planOptions  = "connector = 'database', driver = 'sqlite', url = file('url')"
	planScript   = `
		CREATE TABLE sales (n bigint, id int PRIMARY KEY, shop text, cents int)
			WITH (` + planOptions + `, poll_column = 'n', poll_every = '20 ms', poll_delay = '0', assume_no_deletes = true);
		CREATE TABLE totals (shop text PRIMARY KEY, cents bigint) WITH (` + planOptions + `);
		INSERT INTO totals SELECT shop, sum(cents) FROM sales GROUP BY shop`
)

func TestAJobResumesWithoutAKeyStage(t *testing.T) {
	program := filepath.Join(t.TempDir(), "sqlapp")
	goIn(t, ".", "build", "-ldflags=-s -w", "-o", program, "./sqlapp")
	archives, _ := filepath.Glob(filepath.Join("testdata", "*", planSample))
	if len(archives) == 0 {
		t.Fatalf("%s is not recorded", planSample)
	}
	for _, archive := range archives {
		p := place{T: t, build: build{program: program}, dir: t.TempDir()}
		p.must(unpack(archive, p.dir))
		p.runSQLApp("INSERT INTO sales VALUES (4, 3, 'a', 5)", "a:35")
	}
}

// TestRecordPlan writes the sample, unless the version has it.
func TestRecordPlan(t *testing.T) {
	if *checkout == "" || *version == "" {
		t.Skip("it needs -record and -version")
	}
	archive := filepath.Join("testdata", *version, planSample)
	if _, err := os.Stat(archive); err == nil {
		t.Skip("it is recorded already")
	}
	p := place{T: t, build: build{program: filepath.Join(t.TempDir(), "sqlapp")}, dir: t.TempDir()}
	goIn(t, filepath.Join(*checkout, "testing", "promises"), "build", "-ldflags=-s -w", "-o", p.program, "./sqlapp")
	p.must(writeFile(p.path("url"), []byte("file:"+planDatabase)))
	p.runSQLApp(`CREATE TABLE sales (n bigint PRIMARY KEY, id int, shop text, cents int);
		CREATE TABLE totals (shop text PRIMARY KEY, cents bigint);
		INSERT INTO sales VALUES (1, 1, 'a', 10), (2, 2, 'a', 20), (3, 3, 'b', 40)`, "a:30 b:40")
	p.forgetMachine()
	p.must(pack(p.dir, archive))
}

// runSQLApp changes the database, and runs planScript until the totals are the wanted ones.
func (p place) runSQLApp(statements, want string) {
	db, err := sql.Open("sqlite", "file:"+p.path(planDatabase))
	p.must(err)
	defer db.Close()
	_, err = db.Exec(statements)
	p.must(err)

	cmd := p.command(p.program, "-state-dir=state", "-checkpoint-every=50ms", "-forbid-rebuild", planScript)
	p.must(cmd.Start())
	p.Cleanup(func() {
		if cmd.Wait(); p.Failed() { // the test's context has ended it by now
			p.Logf("process log:\n%s", cmd.Stderr)
		}
	})
	p.await("the totals "+want, func() bool {
		var got sql.NullString
		p.must(db.QueryRow("SELECT group_concat(shop || ':' || cents, ' ' ORDER BY shop) FROM totals").Scan(&got))
		return got.String == want
	})
	p.must(cmd.Process.Signal(syscall.SIGTERM))
	p.must(cmd.Wait())
}
