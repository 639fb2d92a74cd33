package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestExplainNamesTheStatementsThatLoseAGuarantee(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("SHOP_URL", "postgres:///shop?host="+dir) // -explain does not connect
	explain := func(shareSlot bool, flags ...string) string {
		path := filepath.Join(dir, "job.sql")
		sqljob.Must(t, os.WriteFile(path, fmt.Appendf(nil, `
CREATE TABLE orders (id bigint PRIMARY KEY, shop text, cents bigint) WITH (connector = 'postgres-cdc', url = env('SHOP_URL'), share_slot = %v);
CREATE TABLE totals (shop text, share bigint) WITH (connector = 'file', path = '%s/totals.csv', change_column = 'change');
INSERT INTO totals SELECT shop, 100 / sum(cents) FROM orders WHERE 100 / cents > 1 GROUP BY shop;
CREATE MATERIALIZED VIEW shops AS SELECT shop, count(*) FROM orders GROUP BY shop;`, shareSlot, dir), 0o600))
		var out strings.Builder
		if code := sqlcommand.Run(append(flags, "-explain", "-f", path), &out, &out, pgtable.Connector(), filetable.Connector()); code != 0 {
			t.Fatalf("exit code %d: %s", code, &out)
		}
		_, unmet, _ := strings.Cut(out.String(), "weaker on this runner")
		return regexp.MustCompile(`, so .*\n`).ReplaceAllString(unmet, "\n")
	}

	onKafka := []string{"-runner=kafka", "-brokers=unused.invalid:9092", "-app=orders"}
	sqljob.Equal(t, explain(true, "-state-dir="+filepath.Join(dir, "state")), "")
	sqljob.Equal(t, explain(true, "-runner=distributed"), `
  job.sql:4: table orders: Flink does not keep the transactions of a database whole
  job.sql:4: the query of totals: Flink keeps committing if an expression fails on a row
  job.sql:5: materialized view shops: Flink does not answer queries
`)
	sqljob.Contains(t, explain(true, onKafka...), "the Kafka runner does not keep the transactions of a database whole")
	sqljob.Lacks(t, explain(false, onKafka...), "transactions")
}
