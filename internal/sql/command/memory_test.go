package command

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql"
)

func TestALimitEndsALongStep(t *testing.T) {
	for _, from := range []string{
		"generate_series(1, 1000000000000) a",
		"generate_series(1, 200000) a, generate_series(1, 200000) b",
		"generate_series(1, 1000000000000) a JOIN (VALUES (1)) v (b) ON a > b",
	} {
		out, code := run("-format=json", "SELECT a FROM "+from+" LIMIT 3")
		if code != 0 || strings.Count(out, `{"a":`) != 3 || strings.Count(out, "\n") != 3 {
			t.Errorf("%s: exit code %d:\n%s", from, code, out)
		}
	}
}

func TestALongTableSpills(t *testing.T) {
	const rows = 30_000
	for _, order := range []string{"", " ORDER BY n"} {
		sql := fmt.Sprintf("SELECT n, repeat('x', (n / %d * 9)::int) AS s, E'a\\nb' AS t FROM generate_series(1, %[1]d) n%s", rows, order)
		var out, log strings.Builder
		e := Command{}.newExecution(scanArguments([]string{"-state-memory=1MB", "-progress=0", sql}), &out, &log)
		e.quiet = true
		if code := e.run(); code != 0 || log.Len() > 0 {
			t.Fatalf("exit code %d:\n%s", code, &log)
		}
		if e.memory.Spilled() == 0 {
			t.Error("all rows stayed in memory")
		}

		// The last row determines the widths of the first.
		const start = "    n | s         | t\n------+-----------+-------\n    1 |           | \"a\\nb\"\n"
		const end = "30000 | xxxxxxxxx | \"a\\nb\"\n"
		got := out.String()
		if !strings.HasPrefix(got, start) || !strings.HasSuffix(got, end) || strings.Count(got, "\n") != rows+2 {
			t.Errorf("%s:\n%.200s", sql, got)
		}
	}
}

func TestTheBudgetOfQueries(t *testing.T) {
	for _, c := range []struct{ requested, limit, want int64 }{
		{0, math.MaxInt64, spill.DefaultBudget},
		{0, 512 << 20, 256 << 20},
		{4 << 30, 512 << 20, 4 << 30},
		{256, math.MaxInt64, minBudget},
	} {
		if got := memoryBudget(c.requested, c.limit); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestErrorsShowTheFailingRowOfABatch(t *testing.T) {
	for sql, want := range map[string]string{
		"SELECT * FROM generate_series(1, 9) a LEFT JOIN generate_series(1, 3) b ON a = b AND 1 / (a + b - 4) > 0": "=2)",
		"SELECT 1 / lag(n) OVER () FROM generate_series(0, 3) n":                                                   "row: (lag=0)",
	} {
		if out, code := run(sql); code != 1 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d:\n%s", sql, code, out)
		}
	}
}

func TestAKeyOfAQueryCanBeTraced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trace.json")
	out, code := run("-trace-key=2", "-trace-file", file, "SELECT n % 3, count(*) FROM generate_series(1, 9) n GROUP BY 1")
	trace, err := os.ReadFile(file)
	if code != 0 || err != nil || !strings.Contains(string(trace), `"kind":"element"`) {
		t.Errorf("exit code %d, error %v:\n%s%s", code, err, out, trace)
	}
}

func TestProgressCountsRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n.csv")
	if err := os.WriteFile(path, []byte("n\n"+strings.Repeat("1\n", 5000)), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	c := Command{Options: []streamsql.Option{filetable.Connector()}}
	e := c.newExecution(scanArguments([]string{"SELECT n, count(*) FROM '" + path + "' GROUP BY 1"}), io.Discard, &log)
	code := e.run()
	if got := log.String(); code != 0 || !strings.Contains(got, "n.csv: 5000 elements") || strings.Contains(got, "partitions") {
		t.Errorf("exit code %d:\n%s", code, got)
	}
}
