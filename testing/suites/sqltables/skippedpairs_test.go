package sqltables_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// As on streams, a row with a failing pair is not known to be unmatched.
func TestBoundedJoinsSkipFailingPairs(t *testing.T) {
	t.Parallel()
	const rows = "(VALUES ('a', 1, 10), ('b', 1, 20), ('c', 1, 0), ('d', 2, 5)) v (shop, k, cents)"
	const condition = " t.k = u.k AND t.cents / u.cents = 2"
	const pairs = "SELECT coalesce(t.shop, '-') || coalesce(u.shop, '-') AS x FROM t "
	for query, want := range map[string]string{
		pairs + "JOIN t u ON" + condition:                                                     "ba",
		pairs + "LEFT JOIN t u ON" + condition:                                                "ba d-",
		pairs + "RIGHT JOIN t u ON" + condition:                                               "-b -d ba",
		pairs + "FULL JOIN t u ON" + condition:                                                "-b -d ba d-",
		"SELECT shop AS x FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE" + condition + ")":     "b",
		"SELECT shop AS x FROM t WHERE NOT EXISTS (SELECT 1 FROM t u WHERE" + condition + ")": "d",
	} {
		t.Run(query, func(t *testing.T) {
			c := newCluster(t)
			script := "SET on_error = 'skip'; CREATE VIEW t AS SELECT * FROM " + rows + ";"
			result := "SELECT 1, string_agg(x, ' ' ORDER BY x) AS found FROM (" + query + ") q"
			sqljob.Contains(t, sqljob.Run(t, script+result), "found\n1,"+want+"\n")

			// A job with stored state has other operators.
			const columns = "id int PRIMARY KEY, found text"
			sqljob.Run(t, script+c.table("o", columns, "")+"INSERT INTO o "+result, "-state-dir", t.TempDir())
			sqljob.Equal(t, c.rowsOf("out", columns)(), "1,"+want)
		})
	}
}

func TestALookupSkipsFailingPairs(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"k": 1, "cents": 10}`, `{"k": 1, "cents": 20}`, `{"k": 2, "cents": 30}`)
	const columns = "cents int PRIMARY KEY, divisor int"
	script := "SET on_error = 'skip';" + c.table("t", "k int, cents int", "") + c.table("o", columns, "") +
		"INSERT INTO o SELECT cents, divisor FROM t LEFT JOIN (VALUES (1, 0), (1, 10)) u (k, divisor) ON t.k = u.k AND cents / divisor = 2"
	sqljob.Serve(t, script, t.TempDir()).Await("20,10 30,", c.rowsOf("out", columns))
}
