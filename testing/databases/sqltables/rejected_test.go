package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// quarantined returns the lines of the quarantine files in a state directory.
func quarantined(t *testing.T, dir string) (lines string) {
	files, err := filepath.Glob(filepath.Join(dir, "set-aside", "*.jsonl"))
	sqljob.Must(t, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		sqljob.Must(t, err)
		lines += string(content)
	}
	return lines
}

func TestTheRemedyForARowThatTheDatabaseRejects(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		script := d.createOrders() + d.totals("") + "INSERT INTO totals SELECT shop, sum(n) FROM orders GROUP BY shop"
		d.exec("DROP TABLE totals", "CREATE TABLE totals (shop varchar(3) PRIMARY KEY CHECK (length(shop) <= 3), n int CHECK (n < 100))",
			"INSERT INTO orders VALUES (4, 'long', 1, 4, 4)")
		dir := t.TempDir()
		for range 2 {
			sqljob.Serve(t, script, dir, "-restart", "none").Fails(`rejects the row with the key {"shop":"long"}:`, "-quarantine-after 1")
		}

		job := sqljob.Serve(t, script, dir, "-quarantine-after", "1")
		job.Await("a21 b3", d.rowsOf("totals"))
		d.exec("UPDATE orders SET n = 300, version = 5 WHERE id = 3")
		job.AwaitOutput(`the row with the key {\"shop\":\"b\"}`)
		sqljob.Equal(t, d.rowsOf("totals")(), "a21 b3")
		d.exec("UPDATE orders SET n = 30, version = 6 WHERE id = 3")
		job.Await("a21 b30", d.rowsOf("totals"))
		job.Stop()

		const stale = "keeps any earlier row of its key"
		sqljob.Contains(t, job.Output(), "rows that the destination rejects are quarantined", stale)
		sqljob.Lacks(t, job.Output(), `\"n\":300`)
		lines := quarantined(t, dir)
		sqljob.Contains(t, lines, `"element":{"shop":"long","n":4},"key":{"shop":"long"}`, `"element":{"shop":"b","n":300}`, stale)
		sqljob.Equal(t, fmt.Sprint(strings.Count(lines, "\n")), "2")
	})
}

func TestEachRowIsWrittenOrQuarantinedOnceDespiteKills(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		const rounds, rowsPerRound = 8, 300
		d.exec("CREATE TABLE events (id int PRIMARY KEY)", "CREATE TABLE copies (id int CHECK (id % 3 <> 0))")
		script := d.table("events", "id int", ", key = 'id', poll_column = 'id', poll_every = '10 ms', poll_delay = '0'") +
			d.table("copies", "id int", "") + "INSERT INTO copies SELECT id FROM events"
		dir := t.TempDir()
		for round := range rounds {
			var tuples []string
			for i := range rowsPerRound {
				tuples = append(tuples, fmt.Sprintf("(%d)", round*rowsPerRound+i))
			}
			d.exec("INSERT INTO events VALUES " + strings.Join(tuples, ", "))
			if round == rounds-1 { // the job below is not killed
				break
			}
			job := sqljob.Serve(t, script, dir, "-quarantine-after", "1")
			time.Sleep(time.Duration(40+30*round) * time.Millisecond) // any moment must be safe
			job.Kill()
		}

		const total = rounds * rowsPerRound
		counts := d.text("SELECT concat(count(*), ' ', count(DISTINCT id)) FROM copies")
		runUntil(t, script, dir, fmt.Sprint(total*2/3, total*2/3), counts, "-quarantine-after", "1")
		lines := quarantined(t, dir)
		sqljob.Equal(t, fmt.Sprint(strings.Count(lines, "\n")), fmt.Sprint(total/3))
		for id := 0; id < total; id += 3 {
			sqljob.Contains(t, lines, fmt.Sprintf(`"element":{"id":%d}`, id))
		}
	})
}
