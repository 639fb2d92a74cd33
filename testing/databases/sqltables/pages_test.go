package sqltables_test

import (
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// This file runs the opening examples of the manual's pages on databases, as they are printed.

var pageBlock = regexp.MustCompile("(?s)```(?:sql|text)\n(.*?)```")

// readBlocks returns the SQL and text blocks of a connector's page, in order.
func readBlocks(t *testing.T, name string) []string {
	page, err := os.ReadFile("../../../docs/connectors/" + name)
	sqljob.Must(t, err)
	var blocks []string
	for _, match := range pageBlock.FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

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
	blocks := readBlocks(t, "postgresql.md")
	// Block 1 has the settings of the server, which other tests share.
	script, tables, role, result := blocks[0], blocks[2], blocks[3], blocks[4]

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
	blocks := readBlocks(t, "databases.md")
	script, tables := blocks[0], blocks[1]

	d.exec(tables, "INSERT INTO orders VALUES (1, 'a', 1, 1), (2, 'b', 2, 2)")
	totals := d.text("SELECT totals::text FROM totals ORDER BY shop")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("(a,1) (b,2)", totals)

	d.exec("UPDATE orders SET shop = 'a', version = 3 WHERE id = 2")
	job.Await("(a,3)", totals)
}

func TestThePageOnCommitsRuns(t *testing.T) {
	d := newPostgres(t)
	blocks := readBlocks(t, "database-commits.md")
	script, tables, reload, result := blocks[0], blocks[1], blocks[2], blocks[3]

	d.exec(tables)
	catalog := d.text("SELECT catalog::text FROM catalog ORDER BY id")
	job := sqljob.Serve(t, script, t.TempDir())
	job.Await("(1,tea,) (2,jam,) (3,salt,)", catalog)

	d.exec(reload)
	job.Await(printedRows(result), catalog)
}
