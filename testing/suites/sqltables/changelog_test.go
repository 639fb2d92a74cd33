package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// Each transfer credits one account and debits another, so the only total that ever exists is 0.
func TestAChangelogHasOnlyTheNetChangesOfEachCommit(t *testing.T) {
	t.Parallel()
	c, dir, out := newCluster(t), t.TempDir(), t.TempDir()
	script := c.table("t", "payer int, payee int, cents int", "") +
		"CREATE TABLE totals (total bigint) WITH (connector = 'file', path = '" + filepath.Join(out, "totals.csv") + `', change_column = 'change');
		INSERT INTO totals SELECT coalesce(sum(coalesce(credit, 0) - coalesce(debit, 0)), 0)
		FROM (SELECT payee AS account, sum(cents) AS credit FROM t GROUP BY 1)
		FULL JOIN (SELECT payer AS account, sum(cents) AS debit FROM t GROUP BY 1) USING (account);
		CREATE MATERIALIZED VIEW seen AS SELECT count(*) AS n FROM t`
	for round := 1; round <= 2; round++ {
		job := sqljob.Serve(t, script, dir)
		for n := range 100 {
			c.produce(fmt.Sprintf(`{"payer": %d, "payee": %d, "cents": %d}`, n%7, n%5, n+1))
		}
		job.AwaitRow("seen", fmt.Sprintf(`{"n":%d}`, 100*round))
		job.Stop()
	}

	files, err := filepath.Glob(filepath.Join(out, "totals*"))
	sqljob.Must(t, err)
	var changes strings.Builder
	for _, file := range files {
		content, err := os.ReadFile(file)
		sqljob.Must(t, err)
		changes.WriteString(strings.TrimPrefix(string(content), "change,total\n"))
	}
	sqljob.Equal(t, changes.String(), "insert,0\n")
}
