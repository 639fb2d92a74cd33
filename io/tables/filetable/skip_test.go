package filetable_test

import (
	"strings"
	"testing"
)

func TestOnErrorSkipsInvalidRows(t *testing.T) {
	inDirectory(t, files{
		"a.csv":     "n\n1\nx\n3,3\n4\n",
		"a.jsonl":   `{"n":1}` + "\n" + `{"n":"x"}` + "\n{\n" + `{"n":4}` + "\n",
		"times.csv": "at\nx\n2024-01-01 00:00:00\ny\n2024-01-01 00:00:01\n",
		"large.csv": "n\n" + strings.Repeat(strings.Repeat("1000000\n", 999)+"x\n", 500),
	})
	expect(t, "COPY (SELECT * FROM (VALUES ('1'), ('x'), ('y'), ('4')) v(n)) TO 'a.parquet'", "")
	table := func(path string) string {
		return "CREATE TABLE t (n int) WITH (connector = 'file', on_error = 'skip', path = '" + path + "');"
	}
	for path, origins := range map[string]string{
		"a.csv":     "table t: a.csv:3 / table t: a.csv:4",
		"a.jsonl":   "table t: a.jsonl:2 / table t: a.jsonl:3",
		"a.parquet": "table t: a.parquet: row 2 / table t: a.parquet: row 3",
	} {
		expect(t, table(path)+"SELECT n, file_row_number AS i FROM t", "n,i / 1,1 / 4,4")
		expectError(t, strings.Replace(table(path), "skip", "fail", 1)+"SELECT n FROM t", path, "correct the value")
		expectError(t, table(path)+"SELECT 1 / (n - 4) FROM t", "division by zero", path)
		expect(t, table(path)+`CREATE TABLE rejected WITH (connector = 'rejected-rows');
			CREATE TABLE o (n int) WITH (connector = 'file', path = 'o.csv', overwrite = true);
			INSERT INTO o SELECT n FROM t UNION ALL SELECT n + 1 FROM t;
			SELECT origin FROM rejected ORDER BY 1`, "origin / "+origins)
	}
	expect(t, table("large.csv")+"SELECT count(*) AS n FROM t", "n / 499500")
	expect(t, "SELECT n FROM read_csv('a.csv', header => true, delimiter => ',', types => 'n text', on_error => 'skip')", "n / 1 / x / 4")
	expect(t, `CREATE TABLE t (at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'file', on_error = 'skip', path = 'times.csv');
		SELECT count(*) AS n FROM t`, "n / 2")
}

func TestErrorsKeepFileNamesThatResembleOptions(t *testing.T) {
	inDirectory(t, files{"set Comma.csv": "a,b\n1,2\n3\n"})
	expectError(t, "SELECT * FROM 'set Comma.csv'", "set Comma.csv:3", "set allow_short_rows")
}
