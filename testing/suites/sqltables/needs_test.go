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
  job.sql:4: the query of totals: Flink cannot wait for the correction of a row on which an expression fails
  job.sql:5: materialized view shops: Flink does not answer queries
`)
	sqljob.Contains(t, explain(true, onKafka...), "the Kafka runner does not keep the transactions of a database whole")
	sqljob.Lacks(t, explain(false, onKafka...), "transactions")
}

func TestExplainWarnsOnlyOfExpressionsThatCanFail(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("SHOP_URL", "postgres:///shop?host="+dir)
	warns := func(settings, query string, flags ...string) bool {
		path := filepath.Join(dir, "job.sql")
		sqljob.Must(t, os.WriteFile(path, fmt.Appendf(nil, `%s
CREATE TABLE t (id bigint PRIMARY KEY, s text) WITH (connector = 'postgres-cdc', url = env('SHOP_URL'));
CREATE TABLE o (id bigint, s text) WITH (connector = 'file', path = '%s/o.csv', change_column = 'change');
INSERT INTO o %s;`, settings, dir, query), 0o600))
		var out strings.Builder
		if code := sqlcommand.Run(append(flags, "-explain", "-f", path), &out, &out, pgtable.Connector(), filetable.Connector()); code != 0 {
			t.Fatalf("exit code %d: %s", code, &out)
		}
		return strings.Contains(out.String(), "cannot wait for the correction")
	}

	for _, c := range []struct {
		query   string
		canFail bool
	}{
		{"SELECT * FROM t", false},
		{"SELECT id / 2, lower(s) FROM t WHERE id > 3 AND s IS NOT NULL", false},
		{"SELECT count(*), s FROM t GROUP BY s", false},
		{"SELECT try_cast(s AS bigint), nullif(s, '') FROM t", false},
		{"SELECT a.id, b.s FROM t a JOIN t b ON a.s = b.s AND coalesce(a.id, b.id) > 1", false},
		{"SELECT a.id, b.s FROM t a LEFT JOIN t b ON a.s = b.s AND coalesce(a.id, b.id) > 1", false},
		{"SELECT s::bigint, s FROM t", true},
		{"SELECT * FROM t WHERE 1 / id > 0", true},
		{"SELECT max(n), s FROM (SELECT id + 1 AS n, s FROM t) x GROUP BY s", true},
		{"SELECT (SELECT b.id FROM t b WHERE b.s = a.s), s FROM t a", true},
		{"SELECT a.id, b.s FROM t a JOIN t b ON a.s = b.s AND a.id / b.id > 1", true},
		{"SELECT a.id, b.s FROM t a LEFT JOIN t b ON a.s = b.s AND a.id / b.id > 1", true},
	} {
		if warns("", c.query, "-runner=kafka", "-brokers=unused.invalid:9092", "-app=t") {
			t.Errorf("%s: the Kafka runner warns, although it can wait", c.query)
		}
		if got := warns("", c.query, "-runner=distributed"); got != c.canFail {
			t.Errorf("%s: warns is %v, want %v", c.query, got, c.canFail)
		}
		if warns("SET on_error = 'skip';", c.query, "-runner=distributed") {
			t.Errorf("%s: the remedy does not remove the warning", c.query)
		}
	}
}
