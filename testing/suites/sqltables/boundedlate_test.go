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

// twoSortedRuns declares a table of 40,000 rows, which has the same 20,000 seconds twice.
func twoSortedRuns(t *testing.T) (declare func(delay string) string) {
	var text strings.Builder
	text.WriteString("id,ts\n")
	for i := range 40_000 {
		fmt.Fprintf(&text, "%d,%s\n", i, time.Unix(1_700_000_000+int64(i%20_000), 0).UTC().Format(time.DateTime))
	}
	path := filepath.Join(t.TempDir(), "events.csv")
	sqljob.Must(t, os.WriteFile(path, []byte(text.String()), 0o600))
	return func(delay string) string {
		return fmt.Sprintf("CREATE TABLE events (id int, ts timestamp, WATERMARK FOR ts AS ts - INTERVAL '%s' SECOND) WITH (connector = 'file', path = '%s');\n", delay, path)
	}
}

const countsPerMinute = "SELECT count(*) AS n FROM TUMBLE(events, ts, INTERVAL '1' MINUTE) GROUP BY window_start"

func TestABoundedQueryGivesTheBatchAnswerOrNamesTheDelay(t *testing.T) {
	t.Parallel()
	declare := twoSortedRuns(t)
	for name, c := range map[string]struct{ query, sum string }{
		"aggregation":     {countsPerMinute, "40000"},
		"window function": {"SELECT count(*) OVER (ORDER BY ts) AS n FROM events", "800040000"},
		"interval join":   {"SELECT 1 AS n FROM events a JOIN events b ON a.id = b.id AND b.ts BETWEEN a.ts - INTERVAL '1' SECOND AND a.ts", "40000"},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(delay string) (job *sqljob.Job, sum func() string) {
				out := filepath.Join(t.TempDir(), "out.csv")
				insert := fmt.Sprintf("CREATE TABLE o (n bigint) WITH (connector = 'file', path = '%s');\nINSERT INTO o %s", out, c.query)
				job = sqljob.Start(t, declare(delay)+insert, "-parallelism", "1")
				return job, func() string { return sqljob.Run(t, fmt.Sprintf("SELECT sum(n) AS n FROM '%s'", out)) }
			}
			job, sum := run("5")
			if job.Wait() != 0 {
				sqljob.Contains(t, job.Output(), "late rows", "table events to INTERVAL '19999' SECOND")
				job, sum = run("19999")
			}
			if job.Wait() != 0 {
				t.Fatal(job.Output())
			}
			sqljob.Equal(t, sum(), "n\n"+c.sum+"\n")
		})
	}
}

func TestABoundedJobWithLateRowsIsNotRestarted(t *testing.T) {
	t.Parallel()
	script := twoSortedRuns(t)("5") + fmt.Sprintf(`CREATE TABLE unread WITH (connector = 'rejected-rows');
CREATE TABLE o (n bigint) WITH (connector = 'file', path = '%s/o.csv');
INSERT INTO o %s`, t.TempDir(), countsPerMinute)
	job := sqljob.Start(t, script, "-parallelism", "1", "-state-dir", t.TempDir()).Fails("late rows", "a new -state-dir")
	sqljob.Lacks(t, job.Output(), "restart")
}

func TestABoundedScriptThatCollectsLateRowsAccountsForEachRow(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	script := twoSortedRuns(t)("5") + fmt.Sprintf(`CREATE TABLE rejected WITH (connector = 'rejected-rows');
CREATE TABLE counts (n bigint) WITH (connector = 'file', path = '%[1]s/counts.csv');
CREATE TABLE late (n bigint) WITH (connector = 'file', path = '%[1]s/late.csv');
INSERT INTO counts %s;
INSERT INTO late SELECT 1 FROM rejected WHERE kind = 'late';`, out, countsPerMinute)
	sqljob.Run(t, script, "-parallelism", "1")
	sqljob.Equal(t, sqljob.Run(t, fmt.Sprintf("SELECT sum(n) AS n FROM '%s/*.csv'", out)), "n\n40000\n")
}
