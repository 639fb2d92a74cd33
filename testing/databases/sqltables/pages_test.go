package sqltables_test

import (
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/manual"
	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// This file runs the opening examples of the manual's pages on databases, as they are printed.

// printedRows returns the rows of a table in psql's format, as database.text returns them when cast to text.
func printedRows(table string) string {
	const headerLines = 2
	var rows []string
	for _, line := range strings.Split(strings.TrimSpace(table), "\n")[headerLines:] {
		cells := strings.ReplaceAll(line, " ", "")
		rows = append(rows, "("+strings.ReplaceAll(cells, "|", ",")+")")
	}
	return strings.Join(rows, " ")
}

func TestThePageOnPostgreSQLRunsWithItsRole(t *testing.T) {
	d := newPostgres(t)
	page := manual.Read(t, "connectors/postgresql.md")
	// Block 1 has the settings of the server, which other tests share.
	script, tables, role, result := page.Block("sql", 0), page.Block("sql", 2), page.Block("sql", 3), page.Block("text", 0)

	// A role belongs to the whole server, so it gets the unique name of the database.
	d.exec(tables, strings.ReplaceAll(role, "millrace", d.name))
	t.Cleanup(func() { d.exec("DROP OWNED BY "+d.name, "DROP ROLE "+d.name) })
	address, err := url.Parse(os.Getenv("DB"))
	sqljob.Must(t, err)
	address.User = url.UserPassword(d.name, "change-me")
	t.Setenv("DATABASE_URL", address.String())

	revenue := d.text("SELECT revenue::text FROM revenue ORDER BY shop")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("(north,500) (south,100)", revenue)

	d.exec("UPDATE orders SET shop = 'south' WHERE id = 2")
	job.Await(printedRows(result), revenue)
	job.Stop()
}

func TestThePageOnDatabasesRuns(t *testing.T) {
	d := newPostgres(t)
	page := manual.Read(t, "connectors/databases.md")
	script, tables := page.Block("sql", 0), page.Block("sql", 1)

	d.exec(tables, "INSERT INTO orders VALUES (1, 'a', 1, 1), (2, 'b', 2, 2)")
	totals := d.text("SELECT totals::text FROM totals ORDER BY shop")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("(a,1) (b,2)", totals)

	d.exec("UPDATE orders SET shop = 'a', version = 3 WHERE id = 2")
	job.Await("(a,3)", totals)
}

func TestThePageOnCommitsRuns(t *testing.T) {
	d := newPostgres(t)
	page := manual.Read(t, "connectors/database-commits.md")
	script, tables, reload, result := page.Block("sql", 0), page.Block("sql", 1), page.Block("sql", 2), page.Block("text", 0)

	d.exec(tables)
	catalog := d.text("SELECT catalog::text FROM catalog ORDER BY id")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("(1,tea,) (2,jam,) (3,salt,)", catalog)

	d.exec(reload)
	job.Await(printedRows(result), catalog)
}
