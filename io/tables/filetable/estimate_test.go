package filetable_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/tables/filetable"
)

func TestEstimatedRowsOfFiles(t *testing.T) {
	inDirectory(t, nil)
	const rows = "SELECT n, n % 10 AS digit, DATE '2020-01-01' + n % 100 AS day FROM generate_series(1000, 2999) t(n)"
	for _, name := range []string{"a.parquet", "b.parquet", "a.csv", "a.jsonl"} {
		if _, log, code := run(fmt.Sprintf("COPY (%s) TO '%s'", rows, name)); code != 0 {
			t.Fatal(log)
		}
	}
	for from, want := range map[string]float64{
		"'a.parquet'":                 2000,
		"'*.parquet'":                 4000,
		"'a.parquet' WHERE digit = 3": 200,
		"'a.parquet' WHERE day < DATE '2020-01-26'": 500,
		"'a.csv'":   2000,
		"'a.jsonl'": 2000,
	} {
		statements, err := syntax.Parse("SELECT * FROM " + from)
		if err != nil {
			t.Fatal(err)
		}
		s := script.New()
		filetable.Connector()(s)
		got, known := logical.EstimateRows(s.Bind(statements[0].(*syntax.Query)).Node)
		if !known || math.Abs(got-want) > want/20 {
			t.Errorf("%s: %v rows, known %v; want %v", from, got, known, want)
		}
	}
}

func TestReorderedJoinsKeepTheOrderOfRows(t *testing.T) {
	inDirectory(t, files{"a.csv": "a,k\nq,2\np,1\nr,2\ns,1\n", "b.csv": "b,k,j\nz,1,7\ny,2,8\nx,2,7\nw,1,7\n", "c.csv": "c,j\nn,7\nm,7\n"})
	for from, want := range map[string]string{
		"'a.csv', 'b.csv', 'c.csv'": "qxn qxm pzn pzm pwn pwm rxn rxm szn szm swn swm",
		"'b.csv', 'a.csv', 'c.csv'": "pzn pzm szn szm qxn qxm rxn rxm pwn pwm swn swm",
	} {
		expect(t, "SELECT string_agg(a || b || c, ' ') AS s FROM "+from+" WHERE a.k = b.k AND b.j = c.j AND c > 'a'", "s / "+want)
	}
}

func TestOnlyTheUsedColumnsOfADeclaredTableAreRead(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,x,bad\n1,2,none\n"})
	const table = "CREATE TABLE t (k int, x int, bad int, twice AS 2 * x, worse AS bad + 1) WITH (connector = 'file', path = 'a.csv');"
	expect(t, table+"SELECT k FROM t; SELECT twice FROM t", "k / 1 /  / twice / 4")
	expectError(t, table+"SELECT worse FROM t", "none")

	const explain = table + "EXPLAIN SELECT k FROM t"
	if out, log, _ := run(explain); !strings.HasSuffix(out, "read t (k)\nexecutor: column batches\n") {
		t.Errorf("without stored state: %s%s", out, log)
	}
	if out, log, _ := run("-state-dir", "state", explain); !strings.HasSuffix(out, "read t (k) and its other columns\nexecutor: stream engine, plan version 4\n") {
		t.Errorf("with stored state: %s%s", out, log)
	}
}

// Comparing all pairs would take minutes.
func TestNotInWithSeveralColumnsAndManyNulls(t *testing.T) {
	expect(t, `WITH t AS (SELECT n, CASE WHEN n % 2 = 1 THEN n END AS odd FROM generate_series(1, 40000) s(n))
		SELECT count(*) FROM t WHERE (odd, n) NOT IN (SELECT nullif(n % 3, 0) * 100000, n FROM t)`, "count / 13333")
}

// Visiting all pairs would take minutes. The smaller side is loaded, so the sizes cover both algorithms.
func TestExistsWithAnInequalityOnLargeGroups(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	const query = `SELECT count(*) FROM generate_series(1, %d) a(k)
		WHERE %s (SELECT 1 FROM generate_series(1, %d) b(k) WHERE b.k %% 2 = a.k %% 2 AND b.k %s a.k)`
	size := thorough.Size(10_000, 150_000)
	for _, rows := range []int{size - 1, size + 1} {
		for operator, matches := range map[string]int{"<>": rows, "<": rows - 2, ">": size - 2} {
			expect(t, fmt.Sprintf(query, rows, "EXISTS", size, operator), fmt.Sprint("count / ", matches))
			expect(t, fmt.Sprintf(query, rows, "NOT EXISTS", size, operator), fmt.Sprint("count / ", rows-matches))
		}
	}
}
