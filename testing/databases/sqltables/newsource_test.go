package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestASinkKeepsItsRowsWhileANewFileHasAnInvalidLine(t *testing.T) {
	d := newSQLite(t)
	dir := t.TempDir()
	path := filepath.Join(t.TempDir(), "shops.csv")
	sqljob.Must(t, os.WriteFile(path, []byte("name,size\na,x\n"), 0o600))
	script := d.createOrders() + d.totals("") +
		fmt.Sprintf("CREATE TABLE shops (name text PRIMARY KEY, size int) WITH (connector = 'file', path = '%s', follow = true);", path)
	runUntil(t, script+sumsByShop, dir, "a21 b3", d.rowsOf("totals"))

	script += "INSERT INTO totals SELECT shop, sum(n) FROM orders JOIN shops ON name = shop GROUP BY shop"
	const timeout = 3 * time.Second
	job := sqljob.Serve(t, script, dir, "-checkpoint-timeout", timeout.String())
	job.AwaitOutput("shops.csv")
	time.Sleep(timeout + time.Second)
	response, err := control.SendRequest(dir, control.Request{Stop: true, Drain: true, SkipBacklog: true})
	sqljob.Contains(t, fmt.Sprint(response, err), "stop without -drain")
	job.Stop()
	sqljob.Equal(t, d.rowsOf("totals")(), "a21 b3")

	sqljob.Must(t, os.WriteFile(path, []byte("name,size\na,1\n"), 0o600))
	runUntil(t, script, dir, "a21", d.rowsOf("totals"))
}
