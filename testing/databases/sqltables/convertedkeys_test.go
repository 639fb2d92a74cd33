package sqltables_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// The rows have equal values, so only the result shows that the table lacks one.
func TestAKeyThatTheDatabaseConvertsToAnEarlierOneStopsTheJob(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE agents (code text PRIMARY KEY, n int)", "INSERT INTO agents VALUES ('007', 1), ('8', 1)", "CREATE TABLE copied (code int PRIMARY KEY, n int)")
	script := inferredTable("agents", viaCDC) + d.table("copied", "code text PRIMARY KEY, n int", "") + "INSERT INTO copied SELECT * FROM agents"
	codes := d.text("SELECT code FROM copied ORDER BY code")
	dir := t.TempDir()
	job := sqljob.Serve(t, script, dir, "-restart=none")
	job.Await("7 8", codes)
	job.Stop()

	job = sqljob.Serve(t, script, dir, "-restart=none")
	d.exec("INSERT INTO agents VALUES ('7', 1), ('9', 1)")
	job.Await("7 8 9", codes)
	d.exec("DELETE FROM agents WHERE code = '9'")
	job.Await("7 8", codes)
	job.Stop()

	// A running job would first allow the rows a minute to exchange the key.
	d.exec("DELETE FROM agents WHERE code = '7'")
	sqljob.Serve(t, script, dir, "-restart=none").Fails("lacks 1 row of the result", "-rebuild")
	sqljob.Serve(t, script, dir, "-rebuild", "copied").Await("7 8", codes)
}
