package filetable_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func expectFile(t *testing.T, sql, path, want string) {
	t.Helper()
	expect(t, sql, "")
	got, err := os.ReadFile(path)
	if err != nil || string(got) != want {
		t.Errorf("%s\nerror %v\n got %.300q\nwant %.300q", sql, err, got, want)
	}
}

func TestCopyKeepsTheOrder(t *testing.T) {
	inDirectory(t, nil)
	const rows = 30_000 // many batches
	var want strings.Builder
	for n := rows; n > 0; n-- {
		fmt.Fprintf(&want, "%d\n", n)
	}
	query := fmt.Sprintf("SELECT n FROM generate_series(1, %d) n GROUP BY n ORDER BY -n", rows)
	expectFile(t, "COPY ("+query+") TO 'a.csv' (HEADER false)", "a.csv", want.String())

	expect(t, "COPY ("+query+") TO 'a.parquet'", "")
	expect(t, "SELECT * FROM 'a.parquet' LIMIT 2", "n / 30000 / 29999")
}

func TestCopy(t *testing.T) {
	inDirectory(t, files{"in.csv": "k,v\na,1\nb,5\na,7\nc,\n"})
	expectFile(t, "COPY 'in.csv' TO 'all.txt' WITH (FORMAT csv, HEADER, DELIMITER ';', NULL 'NA')", "all.txt", "k;v\na;1\nb;5\na;7\nc;NA\n")
	expectFile(t, "COPY (SELECT k FROM 'in.csv' ORDER BY v DESC NULLS LAST LIMIT 2) TO 'top.jsonl'", "top.jsonl", "{\"k\":\"a\"}\n{\"k\":\"b\"}\n")
	expectFile(t, "COPY (SELECT k FROM 'in.csv' WHERE false ORDER BY v) TO 'none.csv'", "none.csv", "k\n")
	expectFile(t, "COPY (SELECT 1 AS copy) TO 'one.csv'; COPY (SELECT 1 AS copy) TO 'two.csv'", "two.csv", "copy\n1\n")

	// Only the final rows of an updating result are written.
	const latest = "CREATE TABLE t (k text PRIMARY KEY, v int) WITH (connector = 'file', path = 'in.csv');"
	expectFile(t, latest+"COPY (SELECT * FROM t ORDER BY v) TO 'latest.csv'", "latest.csv", "k,v\nb,5\na,7\nc,\n")
	expectFile(t, latest+"COPY (SELECT sum(v) FROM t) TO 'sum.csv'", "sum.csv", "sum\n12\n")

	expectError(t, "COPY (SELECT 2 AS n) TO 'one.csv'", "one.csv already exists")
	expectFile(t, "COPY (SELECT 2 AS n) TO 'one.csv' (overwrite)", "one.csv", "n\n2\n")
	expectError(t, "COPY (SELECT v / 0 AS n FROM 'in.csv') TO 'one.csv' (overwrite)", "in.csv:2: division by zero")
	expect(t, "SELECT * FROM 'one.csv'", "n / 2")

	expectFile(t, "COPY (SELECT n + 1 AS n FROM 'one.csv') TO 'one.csv' (overwrite)", "one.csv", "n\n3\n")
	expectError(t, "COPY (SELECT k, k FROM 'in.csv') TO 'x.csv'", "two columns named k")
	expectError(t, "COPY 'in.csv' TO 'x.csv' (shards 2)", "no option shards")
	expectError(t, "COPY 'in.csv' TO STDOUT", "-format csv")
	expectError(t, "COPY t FROM 'in.csv'", "COPY FROM is not supported")
	expect(t, "COPY (SELECT 1.5::numeric(18,2) AS n) TO 'x.parquet'", "")
	expectError(t, "CREATE TABLE s WITH (connector = 'file', path = 'in.csv', follow = true); COPY s TO 'x.csv'", "COPY needs a query that ends")
}

func TestFormulasAreEscapedForSpreadsheets(t *testing.T) {
	inDirectory(t, nil)
	const query = `SELECT '=1+1' AS "@a", ' -1' AS b, -1.5 AS c, '''x' AS d, 'a;b' AS e, NULL AS f`
	const want = "\ufeff'@a,b,c,d,e,f\n'=1+1,' -1,-1.5,''x,\"a;b\",\n"
	expectFile(t, "COPY ("+query+") TO 'a.csv' (spreadsheet)", "a.csv", want)
	expectFile(t, `CREATE TABLE t ("@a" text, b text, c numeric, d text, e text, f text) WITH (connector = 'file', path = 'b.csv', spreadsheet = true);
		INSERT INTO t `+query, "b.csv", want)
	if got, log, _ := run(query, "-format", "spreadsheet"); got != want {
		t.Errorf("got %q, want %q; %s", got, want, log)
	}
	expectError(t, "COPY ("+query+") TO 'a.json' (spreadsheet)", "option spreadsheet is for csv")
}

func TestAFailedExpressionNamesItsFileAndLine(t *testing.T) {
	inDirectory(t, files{
		"a1.csv":  "k,v\na,1\n",
		"a2.csv":  "k,v\n\"two\nlines\",2\nb,x\nc,x\n",
		"a.jsonl": "{\"v\":\"1\"}\n\n{\"v\":\"x\"}\n",
	})
	expectError(t, "SELECT sum(v::int) FROM read_csv('a*.csv', types => 'v text')", "a2.csv:4: ", "in the statement at SQL:1")
	expectError(t, "SELECT v::int FROM read_csv('a*.csv', types => 'v text') WHERE k = 'c'", "a2.csv:5: ")
	expectError(t, "SELECT v::int FROM 'a.jsonl'", "a.jsonl:3: ")
	expect(t, "COPY 'a2.csv' TO 'a.parquet'", "")
	expectError(t, "SELECT v::int FROM 'a.parquet'", "a.parquet: row 2: ")
	expectError(t, "SELECT max(v)::int FROM 'a2.csv'", "SQL:1: ", "row: ")
}

func TestCopyFitsDecimalsToTheirValues(t *testing.T) {
	inDirectory(t, files{
		"orders.csv": "item,price\ntea,2.50\njam,\nnut,-0.5\nbox,30\n",
		"late.csv":   "n\n" + strings.Repeat("2.50\n", 30_000) + "0.001\n",
		"wide.csv":   "n\n-18446744073709551616\n0\n99999999999999999999999999999999999.999\n-0.25000\n",
	})
	for _, c := range []struct{ from, query, want string }{
		{"'orders.csv'", "* FROM t", "item,price / tea,2.50 / jam, / nut,-0.50 / box,30.00"},
		{"'late.csv'", "sum(n) FROM t", "sum / 75000.001"},
		{"'wide.csv'", "* FROM t", "n / -18446744073709551616.000 / 0.000 / 99999999999999999999999999999999999.999 / -0.250"},
		{"(SELECT avg(price) FROM 'orders.csv')", "* FROM t", "avg / 10.6666666666666667"},
		{"(SELECT price::numeric(30,3) FROM 'orders.csv')", "* FROM t WHERE price < 0", "price / -0.500"},
		{"(SELECT price FROM 'orders.csv' WHERE false)", "count(price) FROM t", "count / 0"},
		{"(SELECT round(n) AS n FROM (VALUES (1e30), (1e-10)) v(n))", "min(n) FROM t", "min / 0"},
	} {
		expect(t, "COPY "+c.from+" TO 'a.parquet' (overwrite)", "")
		expect(t, "WITH t AS (SELECT * FROM 'a.parquet') SELECT "+c.query, c.want)
	}
	expectError(t, "COPY (SELECT n FROM (VALUES (1e30), (1e-10)) v(n)) TO 'b.parquet'", "column n needs 31 digits before the point and 10 after it", "round it")

	const insert = "CREATE TABLE t (n %s) WITH (connector = 'file', path = 'b.parquet'); INSERT INTO t SELECT 1.5"
	expectError(t, fmt.Sprintf(insert, "numeric"), "declare n as numeric(18,2)")
	expect(t, fmt.Sprintf(insert, "numeric(18,2)"), "")
}

func TestEachExtensionIsAFormat(t *testing.T) {
	inDirectory(t, nil)
	for _, format := range []string{"csv", "tsv", "json", "jsonl", "ndjson", "parquet"} {
		expect(t, fmt.Sprintf("COPY (SELECT 1 AS n) TO '%s' (format = '%[1]s')", format), "")
		expect(t, fmt.Sprintf("CREATE TABLE t WITH (connector = 'file', path = '%s', format = '%[1]s'); SELECT n FROM t", format), "n / 1")
	}
}
