package sqltables_test

import (
	"net/url"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// pooledURL returns the URL of d behind PgBouncer in transaction mode.
func (d *database) pooledURL() string {
	if os.Getenv("MILLRACE_PGBOUNCER") == "" {
		d.t.Skip(`enable with: eval "$(../pgbouncer.sh up /tmp/pgbouncer 26432)"`)
	}
	u, err := url.Parse(os.Getenv("MILLRACE_PGBOUNCER"))
	sqljob.Must(d.t, err)
	u.Path = d.name
	return u.String()
}

func TestTablesBehindPgBouncer(t *testing.T) {
	d, result := newSales(t)
	dir := t.TempDir()
	t.Setenv("POOL", d.pooledURL())
	d.exec("CREATE TABLE log (id serial PRIMARY KEY, n int)", "INSERT INTO result VALUES (9, 9)")
	const pooled = " WITH (url = env('POOL'), " + viaDatabase
	script := inferredTable("items", viaCDC) +
		"CREATE TABLE sales (n int)" + pooled + polledByN + ");" +
		"CREATE TABLE result" + pooled + ", ownership = 'exclusive');" +
		"CREATE TABLE log" + pooled + ");" +
		"INSERT INTO result SELECT id, price FROM items; INSERT INTO log (n) SELECT n FROM sales"
	for range 3 {
		job := sqljob.Serve(t, script, dir, "-restart=none")
		for range 3 {
			d.exec("UPDATE items SET id = id + 1", "INSERT INTO sales DEFAULT VALUES")
			job.Await(d.text("SELECT id || ':10' FROM items")(), result)
			job.Await(d.text("SELECT n FROM sales ORDER BY n")(), d.text("SELECT n FROM log ORDER BY n"))
		}
		sqljob.Lacks(t, job.Output(), "SQLSTATE")
		job.Kill()
	}
}

func TestAGoProgramBehindPgBouncer(t *testing.T) {
	type row struct{ K, V int }
	d, result := newSales(t)
	for v := range 4 {
		db := connect(t, "pgx", d.pooledURL()+"?default_query_exec_mode=cache_describe").DB
		var p model.Pipeline
		sqlio.Write(transforms.CreateList(&p, []row{{1, v}}), db, "result", sqlio.Upsert[row]("result", "k"), sqlio.WriteOptions{})
		_, err := new(direct.Runner).Start(t.Context(), &p).Wait()
		sqljob.Must(t, err)
	}
	sqljob.Equal(t, result(), "1:3")
}
